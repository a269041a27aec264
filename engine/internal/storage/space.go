package storage

import (
	"cmp"
	"context"
	"errors"
	"math"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/optional"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/engine/internal/space"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// Space runs out in three places, and each asks the same [space.Order]: a start or a repair
// (freeWhileClosed), a write of the log (offerSpace), and a snapshot (forSnapshot).

var (
	_ optional.DiskSharer = FileLog{}
	_ optional.Reclaimer  = FileLog{}
)

const (
	// batchSpace is the space that a batch of the log may need, besides that of a new segment.
	batchSpace = 8 << 20
	// nearlyFullBatches is one more than the batches that the log wants room for before it asks for
	// help.
	nearlyFullBatches = 4
	// A group that frees space in the log keeps some entries behind its snapshot, so that a peer
	// that is slightly behind needs no snapshot. On a host it keeps 1/keptOfFile of a segment. If
	// the log is too large, all groups share 1/keptOfLog of its limit or of the free space instead.
	keptOfFile, keptOfLog = 64, 4
	// keptMin is the least that a host's group keeps if the log is too large or its disk nearly
	// full.
	keptMin = 64 << 10
	// purgeWait bounds how long a snapshot waits for the space of purged entries. A log that takes
	// longer is stuck itself.
	purgeWait = 10 * time.Second
)

func (c *Config) segmentBytes() int64 {
	return int64(cmp.Or(c.WAL.SegmentBytes, wal.SegmentBytesDefault))
}

// order returns the directories in which space may be freed. The caller adds the log and groups.
func (c *Config) order(log, snapshots space.Place) *space.Order {
	none := func() bool { return false }
	o := &space.Order{
		Log: log, Snapshots: snapshots, LogWriteBytes: c.segmentBytes() + batchSpace,
		FreeSpares: none, PurgeKept: none, Logger: c.SnapshotLogger,
	}
	if c.WAL.Dir != "" {
		o.Data = space.Place{FS: log.FS, Dir: c.WAL.Dir}
		o.Roots = append(o.Roots, o.Data)
	}
	if c.SnapshotDir != "" {
		o.Roots = append(o.Roots, o.Snapshots)
	}
	return o
}

func unknownBase(codec.GroupID) codec.Index { return 0 }

// freeWhileClosed frees one thing after a start or a repair has failed on a full disk, and returns
// false if nothing is left. The directories must not be locked, by this process either.
func (c *Config) freeWhileClosed() bool {
	o := c.order(c.logPlace(), c.SnapshotPlace())
	for _, root := range o.Roots {
		lock, err := root.FS.Lock(filepath.Join(root.Dir, datadir.Lock), 0o600)
		if errors.Is(err, vfs.ErrLocked) {
			// Another process may be writing the files that look like leftovers.
			return false
		}
		// Go on after any other error. A full disk may have no room for the lock file, and then no
		// process has locked it.
		if err == nil {
			defer lock.Close()
		}
	}
	o.FreeSpares = o.DeleteLogTemp
	o.Closed = &space.Closed{
		Cluster: c.WAL.ClusterID, Base: unknownBase,
		WhileClosed: func(_ codec.GroupID, free func() bool) bool { return free() },
	}
	return o.ForOpen()
}

// order returns the current sources of space. Groups come and go, so it is built for each use.
func (s *Storage) order() *space.Order {
	o := s.cfg.order(s.logPlace, s.snapshotPlace)
	members := s.registered()
	for _, m := range members {
		if m.starting {
			o.Starting = append(o.Starting, m.Snapshots)
		} else {
			o.Groups = append(o.Groups, m.Snapshots)
		}
	}
	if log, ok := s.log.(optional.DiskSharer); ok {
		o.FreeSpares = log.FreeSpares
	}
	if log, ok := s.log.(optional.Reclaimer); ok {
		o.PurgeKept = func() bool { return s.purgeKept(members, log) }
	}
	// A host may need space before the program has opened all groups, so it also deletes files of
	// closed ones.
	if s.cfg.OnlyGroup == 0 {
		o.Closed = &space.Closed{Cluster: s.cfg.WAL.ClusterID, Base: unknownBase, WhileClosed: s.whileClosed}
		if log, ok := s.log.(optional.PurgeReporter); ok {
			o.Closed.Base = log.Purged
		}
	}
	return o
}

// forSnapshot frees space when a snapshot finds too little.
type forSnapshot struct{ storage *Storage }

// FreeSpares is called by the store of snapshots.
func (f forSnapshot) FreeSpares() bool { return f.storage.order().ForSnapshot() }

// offerSpace lets the log ask for space. The log asks for files to be deleted when a write has
// failed. It asks for purges before the disk is full, since a purge must itself be written.
func (s *Storage) offerSpace() {
	if log, ok := s.log.(optional.DiskSharer); ok {
		log.OnFullDisk(func() bool { return s.order().ForLog() })
		log.AskSnapshots(s.cfg.LogBytesMax, s.shrink)
	}
}

// shrink makes a group free space in the log, and returns false if it can't. That is urgent if the
// log is too large or its disk is nearly full. Otherwise it only spares the log a copy.
func (s *Storage) shrink(id codec.GroupID, urgent bool) bool {
	m, groups := s.member(id)
	if m == nil || m.Snapshots.Store() == nil {
		return false
	}
	shortage := snapshots.Shortage{Urgent: urgent}
	alone := s.cfg.OnlyGroup != 0
	switch {
	case alone && !urgent:
		// The program's own policy decides, since no other group's old entries pin the segments.
		return false
	case alone:
		shortage.Keep, shortage.ForPeers = s.keptUrgently(), s.keptForPeers()
	case urgent:
		shortage.Keep = max(s.keptUrgently()/int64(groups), cmp.Or(s.cfg.KeptBytesMin, keptMin))
		shortage.ForPeers = s.keptForPeers() / int64(groups)
	default:
		shortage.Keep, shortage.ForPeers = s.cfg.segmentBytes()/keptOfFile, math.MaxInt64
	}
	return m.InRound(func() { m.Snapshots.Shrink(shortage) })
}

// errPurged ends a [purge] that has succeeded.
var errPurged = errors.New("the entries are purged")

// purge is a request to purge, which ends with its first answer.
type purge struct {
	ended context.Context
	end   context.CancelCauseFunc
}

// Answer implements [replica.Caller].
func (p *purge) Answer(_ contract.Result, err error) { p.end(cmp.Or(err, errPurged)) }

// Waiter waits for the members and the log on behalf of a snapshot that needs space. All its calls
// share one time limit.
type Waiter interface {
	// Await reports whether done was closed in time.
	Await(done <-chan struct{}) bool
	// AwaitReclaim returns once the log has deleted the files that it can, or the time is up.
	AwaitReclaim()
}

// blocking is the [Waiter] that blocks its goroutine.
type blocking struct {
	limit context.Context
	log   optional.Reclaimer
}

func (b blocking) Await(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-b.limit.Done():
		return false
	}
}

func (b blocking) AwaitReclaim() { b.log.AwaitReclaim(b.limit) }

// purgeKept purges all entries that the groups' snapshots contain, even those that peers need, and
// waits for their space. It reports whether there were any.
func (s *Storage) purgeKept(members []*Member, log optional.Reclaimer) (purged bool) {
	// Ask all groups before waiting for any, so that one sync covers their purges.
	var asked []*purge
	for _, m := range members {
		upTo := m.Snapshots.KeptUpTo()
		// The request also ends with the member. One that closes never answers: it waits for this
		// caller, which may be writing its snapshot.
		p := new(purge)
		p.ended, p.end = context.WithCancelCause(m.Snapshots.Ending())
		defer p.end(nil)
		if upTo == 0 {
			continue
		}
		if m.Request(replica.Purge{Caller: p, Index: upTo, KeptAfter: upTo}) {
			asked = append(asked, p)
		}
	}
	limit, cancel := context.WithTimeout(context.Background(), purgeWait)
	defer cancel()
	var waiter Waiter = blocking{limit, log}
	if s.cfg.NewWaiter != nil {
		waiter = s.cfg.NewWaiter(purgeWait)
	}
	for _, p := range asked {
		if !waiter.Await(p.ended.Done()) {
			return false
		}
		purged = purged || errors.Is(context.Cause(p.ended), errPurged)
	}
	if purged {
		waiter.AwaitReclaim()
	}
	return purged
}

// keptUrgently returns how many bytes may remain behind snapshots if the log is too large: a
// fraction of its limit or of the free space, whichever is less.
func (s *Storage) keptUrgently() int64 { return min(s.cfg.LogBytesMax, s.freeForLog()) / keptOfLog }

// keptForPeers returns how many bytes may remain behind snapshots for peers that catch up. Only a
// nearly full disk limits that. If a host's limit applied, a new member of a large group could
// never catch up.
func (s *Storage) keptForPeers() int64 {
	if free := s.freeForLog(); free < s.nearlyFullBytes() {
		return free / keptOfLog
	}
	return math.MaxInt64
}

// logRoom implements [snapshots.Config].LogRoom. A custom Log may be anywhere, but often shares the
// volume of the snapshots.
func (s *Storage) logRoom() (bytes int64, known bool) {
	free := s.freeForLog()
	known = free != math.MaxInt64
	if p := s.snapshotPlace; !known && p.Dir != "" {
		if beside, ok := vfs.FreeBytes(p.FS, p.Dir); ok {
			free = beside
		}
	}
	return free - s.nearlyFullBytes(), known
}

// nearlyFullBytes returns the free space below which the log's disk counts as nearly full.
func (s *Storage) nearlyFullBytes() int64 { return s.cfg.segmentBytes() + nearlyFullBatches*batchSpace }

// freeForLog returns the free bytes of the log's volume, or [math.MaxInt64] if they are unknown.
func (s *Storage) freeForLog() int64 {
	if s.logPlace.Dir == "" {
		return math.MaxInt64
	}
	free, known := vfs.FreeBytes(s.logPlace.FS, s.logPlace.Dir)
	if !known {
		return math.MaxInt64
	}
	return free
}
