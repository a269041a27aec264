package engine

import (
	"cmp"
	"context"
	"errors"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/optional"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/engine/internal/space"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/internal/logging"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// FreeSpace frees disk space for the next snapshot now, if necessary. It reports whether there is
// enough.
//
// A node does the same automatically before it refuses a snapshot or stops on a full disk. It
// deletes as little as it can, in this order: spare files; snapshots that the log no longer
// continues; damaged data that it has set aside, such as after a repair; and then what
// [Config].SnapshotsKept and [Config].Keep ask it to keep, and the entries that slow peers need. It
// never deletes the snapshot that it would start from.
//
// Errors: the context's error, if the context ended before the call; one that wraps [ErrStopped];
// an [UnknownError] if it ended later.
func (t Trigger) FreeSpace(ctx context.Context) (enough bool, err error) {
	r, reply := t.r, make(chan bool, 1)
	enough, err = await(ctx, r, "space to be freed", reply, func() bool {
		return r.box.RunInRound(func() { r.loop.snapshots.MakeRoom(func(enough bool) { reply <- enough }) })
	})
	return enough, r.logCall("Trigger.FreeSpace", err)
}

var (
	_ optional.DiskSharer = fileLog{}
	_ optional.Reclaimer  = fileLog{}
)

// connectLog lets a node's own log ask its snapshots for help when the disk is full or damaged. A
// host does that for its groups. r.loop must have its snapshots.
func (r *Raft) connectLog() {
	if r.hosted != nil {
		r.healKnown()
		return
	}
	if log, ok := r.log.(optional.DiskSharer); ok {
		log.OnFullDisk(r.spaceOrder().ForLog)
		log.AskSnapshots(math.MaxInt64, func(_ GroupID, urgent bool) bool { // only while the disk is nearly full
			if !urgent {
				return false
			}
			s := snapshots.Shortage{Keep: r.cfg.keptUrgently(math.MaxInt64), ForPeers: r.cfg.keptForPeers(), Urgent: true}
			return r.box.RunInRound(func() { r.loop.snapshots.Shrink(s) })
		})
	}
	if log, ok := r.log.(optional.Reclaimer); ok {
		log.OnDamage(func(_ GroupID, upTo Index, cause error) { r.heal(upTo, cause) })
	}
}

// connectLog is [Raft.connectLog] for the log that all groups share.
func (h *Host) connectLog(c *Config, logBytesMax int64) {
	logBytesMax = cmp.Or(logBytesMax, logBytesMaxDefault)
	if logBytesMax < 0 {
		logBytesMax = math.MaxInt64
	}
	if log, ok := h.log.(optional.DiskSharer); ok {
		log.OnFullDisk(func() bool { return h.spaceOrder(c).ForLog() })
		log.AskSnapshots(logBytesMax, func(id GroupID, urgent bool) bool {
			s := snapshots.Shortage{Keep: int64(c.SegmentBytes / keptOfFile), ForPeers: math.MaxInt64, Urgent: urgent}
			if urgent {
				s.Keep, s.ForPeers = c.keptUrgently(logBytesMax), c.keptForPeers()
			}
			return h.shrink(id, s)
		})
	}
	if log, ok := h.log.(optional.Reclaimer); ok {
		log.OnDamage(h.damageHandler(c))
	}
}

// forSnapshot frees space when a snapshot finds too little.
type forSnapshot struct{ order func() *space.Order }

// FreeSpares is called by the store of snapshots.
func (f forSnapshot) FreeSpares() bool { return f.order().ForSnapshot() }

// spaceOrder returns what gives way on the disks of this node, or of its host.
func (r *Raft) spaceOrder() *space.Order {
	if r.hosted == nil {
		return newSpaceOrder(&r.cfg, &r.storage, r.log, []*Raft{r})
	}
	return r.hosted.host.spaceOrder(&r.cfg)
}

// spaceOrder returns what gives way on the host's disks, for all groups, whether they are open or not.
func (h *Host) spaceOrder(c *Config) *space.Order {
	o := newSpaceOrder(c, &h.storage, h.log, h.open())
	o.Closed = &space.Closed{Cluster: c.ClusterID, Base: unknownBase, WhileClosed: h.whileClosed}
	if log, ok := h.log.(optional.PurgeReporter); ok {
		o.Closed.Base = log.Purged
	}
	return o
}

func unknownBase(GroupID) Index { return 0 }

// whileClosed implements [space.Closed].WhileClosed. free deletes one file.
func (h *Host) whileClosed(id GroupID, free func() bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, taken := h.groups[id]
	return !taken && free()
}

// freeSpaceClosed frees one thing after a start or a repair has failed on a full disk, and returns
// false if nothing is left. The directories must not be locked, by this process either.
func (c *Config) freeSpaceClosed() bool {
	cfg := *c // it need not have its defaults
	cfg.Logger = logging.Plain(cfg.Logger)
	s := cfg.places()
	o := newSpaceOrder(&cfg, &s, nil, nil)
	for _, root := range o.Roots {
		lock, err := root.FS.Lock(filepath.Join(root.Dir, datadir.Lock), 0o600)
		if errors.Is(err, vfs.ErrLocked) {
			return false
		}
		if err == nil { // a full disk may have no room for the file, and then nobody has locked it
			defer lock.Close()
		}
	}
	o.FreeSpares = o.DeleteLogTemp
	o.Closed = &space.Closed{
		Cluster: c.ClusterID, Base: unknownBase,
		WhileClosed: func(_ GroupID, free func() bool) bool { return free() },
	}
	return o.ForOpen()
}

// batchSpace is the space that a batch of the log may need, besides that of a new segment.
const batchSpace = 8 << 20

func newSpaceOrder(c *Config, s *storage, log Log, members []*Raft) *space.Order {
	slices.SortFunc(members, func(a, b *Raft) int { return cmp.Compare(a.group, b.group) })
	o := &space.Order{
		Log: s.log, Snapshots: s.snapshots,
		LogWriteBytes: int64(cmp.Or(c.SegmentBytes, wal.SegmentBytesDefault)) + batchSpace,
		FreeSpares:    func() bool { return false },
		PurgeKept:     func() bool { return false },
		Logger:        c.logger(ComponentSnapshots),
	}
	if c.Dir != "" {
		o.Data = space.Place{FS: s.log.FS, Dir: c.Dir}
		o.Roots = append(o.Roots, o.Data)
	}
	if c.SnapshotDir != "" {
		o.Roots = append(o.Roots, o.Snapshots)
	}
	for _, r := range members {
		o.Groups = append(o.Groups, r.loop.snapshots)
	}
	if disk, ok := log.(optional.DiskSharer); ok {
		o.FreeSpares = disk.FreeSpares
	}
	if disk, ok := log.(optional.Reclaimer); ok {
		o.PurgeKept = func() bool { return purgeKept(members, disk) }
	}
	return o
}

// purgeWait bounds how long a snapshot waits for the space of purged entries. A log that takes
// longer is stuck itself.
const purgeWait = 10 * time.Second

// purgeKept purges all entries that the groups' snapshots contain, even those that peers need, and
// waits for their space. It reports whether there were any.
func purgeKept(members []*Raft, log optional.Reclaimer) (purged bool) {
	ctx, cancel := context.WithTimeout(context.Background(), purgeWait)
	defer cancel()
	callers := map[*Raft]*caller{}
	for _, r := range members {
		upTo, c := r.loop.snapshots.KeptUpTo(), newCaller("the log to be purged")
		if upTo != 0 && r.box.Ask(replica.Purge{Caller: c, Index: upTo, KeptAfter: upTo}) {
			callers[r] = c
		}
	}
	for r, c := range callers {
		select {
		case outcome := <-c.reply:
			purged = purged || outcome.err == nil
		case <-r.loop.snapshots.Ending().Done():
		case <-ctx.Done():
			return false
		}
	}
	if purged {
		log.AwaitReclaim(ctx)
	}
	return purged
}

// keptUrgently returns how much of a log that takes up too much may remain behind snapshots: a part
// of what it may take up, and of the free space.
func (c *Config) keptUrgently(logBytesMax int64) int64 {
	return min(logBytesMax, c.freeForLog()) / keptOfLog
}

// keptForPeers returns how much may remain behind snapshots for peers that catch up. That yields
// only to a nearly full disk: under a host's limit, a large group could never fill a new member.
func (c *Config) keptForPeers() int64 {
	if free := c.freeForLog(); free < c.nearlyFullBytes() {
		return free / keptOfLog
	}
	return math.MaxInt64
}

// logRoom implements [snapshots.Config].LogRoom. A custom Log may be anywhere, but often shares the
// volume of the snapshots.
func (c *Config) logRoom() (bytes int64, known bool) {
	free := c.freeForLog()
	known = free != math.MaxInt64
	if fsys, dir := c.snapshotPlace(); !known && dir != "" {
		if beside, ok := vfs.FreeBytes(fsys, dir); ok {
			free = beside
		}
	}
	return free - c.nearlyFullBytes(), known
}

// nearlyFullBytes returns the free space below which the log's disk counts as nearly full.
func (c *Config) nearlyFullBytes() int64 {
	return int64(cmp.Or(c.SegmentBytes, wal.SegmentBytesDefault)) + nearlyFullBatches*batchSpace
}

// nearlyFullBatches is one more than the batches that the log wants room for before it asks for help.
const nearlyFullBatches = 4

// freeForLog returns the free bytes of the log's volume, or [math.MaxInt64] if they are unknown.
func (c *Config) freeForLog() int64 {
	free, known := vfs.FreeBytes(c.plainFS(), filepath.Join(c.Dir, datadir.LogFolder))
	if !known || c.Dir == "" {
		return math.MaxInt64
	}
	return free
}

const (
	logBytesMaxDefault = 1 << 30
	// A group that frees space in the log keeps a little behind its snapshot, so that a peer which
	// is slightly behind needs only that: this part of a file, or, if the log is too large, of all
	// that it may keep, shared by all groups.
	keptOfFile, keptOfLog = 64, 4
	keptMin               = 64 << 10 // for one group of a log that is too large
)

// shrink makes a group free space in the log, and returns false if it can't. If that is urgent,
// the limits are for all groups together.
func (h *Host) shrink(id GroupID, s snapshots.Shortage) bool {
	h.mu.Lock()
	r, groups := h.groups[id], len(h.groups)
	h.mu.Unlock()
	if r == nil || r.loop.snapshots.Store() == nil {
		return false
	}
	if s.Urgent {
		s.Keep, s.ForPeers = max(s.Keep/int64(groups), keptMin), s.ForPeers/int64(groups)
	}
	return r.box.RunInRound(func() { r.loop.snapshots.Shrink(s) })
}
