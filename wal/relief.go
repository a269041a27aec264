package wal

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/internal/retryfs"
	"github.com/millrace/millrace/wal/vfs"
)

// AskSnapshots makes the log request snapshots, so that groups purge entries that it would
// otherwise have to keep. It calls ask for the group with the most live entries in each segment
// from which it moves live records. With urgent set, it calls ask for the groups with the most live
// entries of all while live records take up more than liveBytesMax, and for all groups while the
// disk is nearly full: a purge must be written too. It moves records in any case, and does not wait
// for the snapshots.
//
// ask returns false if the group can't free anything. It is called from the reader goroutine and
// must not block. AskSnapshots may be called once.
func (l *Log) AskSnapshots(liveBytesMax int64, ask func(id codec.GroupID, urgent bool) bool) {
	l.reclaimer.relief.from.Store(&asker{liveBytesMax, ask})
	l.reader.signal()
}

// OnFullDisk sets a function that the log calls when its disk is full and it has no spare files
// left. The function deletes less important data, such as an unfinished snapshot, and returns false
// if there is none. The log waits for it. OnFullDisk may be called once.
func (l *Log) OnFullDisk(giveWay func() bool) { l.giveWay.Store(&giveWay) }

// FreeSpares deletes the files that the log keeps for reuse, and reports whether there were any.
func (l *Log) FreeSpares() bool {
	if l.spares.free() {
		return true
	}
	return l.deleteLeftovers()
}

// Purged returns the last entry that a group has durably purged, or 0. The group need not be open.
func (l *Log) Purged(id codec.GroupID) codec.Index {
	l.catalog.mu.Lock()
	defer l.catalog.mu.Unlock()
	if g := l.catalog.groups[id]; g != nil {
		return g.base.ID.Index
	}
	return 0
}

// reclaimPoll is how often AwaitReclaim looks. It is called only when a disk is full, so commits
// should pay nothing for it.
const reclaimPoll = 5 * time.Millisecond

// AwaitReclaim waits until the log has deleted the files that it can, after the purges that are
// durable. It also returns when ctx or the log ends.
func (l *Log) AwaitReclaim(ctx context.Context) {
	poll := time.NewTicker(reclaimPoll)
	defer poll.Stop()
	for !l.queue.isEnding() {
		l.catalog.mu.Lock()
		wants := l.catalog.wants(l.cfg.ReclaimPercent) || l.reclaimer.salvage.newest.Load() != 0
		l.catalog.mu.Unlock()
		if !wants || l.reclaimer.paused.Load() {
			return
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return
		}
	}
}

// makeRoom frees space if err means a full disk, and reports whether it did. What failed can then
// be tried again.
func (l *Log) makeRoom(err error) bool {
	if !retryfs.DiskFull(err) {
		return false
	}
	giveWay := l.giveWay.Load()
	// Spares go first: they only save time, while others may have to give up an unfinished
	// snapshot.
	if l.FreeSpares() {
		return true
	}
	if giveWay == nil {
		return false
	}
	return (*giveWay)()
}

type asker struct {
	liveBytesMax int64
	ask          func(codec.GroupID, bool) bool
}

// relief finds the groups whose snapshots would free the most space.
//
// Owner: the reader goroutine, like the [reclaimer], except for from and next.
type relief struct {
	from atomic.Pointer[asker]
	next atomic.Int64            // live bytes at which groups are asked again; 0 for at the limit
	sums map[codec.GroupID]int64 // bytes of the frames moved from the oldest segment
	seen uint64                  // newest segment when the free space was last read
}

// probeNearlyFull reports whether the disk has less room than the log may fill before it looks
// again, one segment later, and until groups have then purged it: a few batches. It looks once for
// each newest segment, and returns false on further calls.
func (r *relief) probeNearlyFull(l *Log, newest uint64) bool {
	if r.seen == newest || r.from.Load() == nil {
		return false
	}
	r.seen = newest
	free, known := vfs.FreeBytes(l.fsys, segmentFolderOf(&l.cfg))
	return known && free < int64(l.cfg.SegmentBytes)+3*batchBytesMax
}

// due reports whether live records take up too much, and more than when groups were last asked.
func (r *relief) due(live int64) bool {
	a := r.from.Load()
	return a != nil && live > max(a.liveBytesMax, r.next.Load())
}

type groupBytes struct {
	id    codec.GroupID
	bytes int64
}

// surplus returns by how much live records exceed the limit, or 0 unless groups have to be asked.
// The catalog must be locked.
func (r *relief) surplus(c *catalog) int64 {
	a := r.from.Load()
	if a == nil {
		return 0
	}
	if c.live <= a.liveBytesMax {
		r.next.Store(0)
	}
	// Growth counts from the lowest point. Otherwise a log that purges, but stays above the limit,
	// would have to exceed its last peak before each request, and so grow without bound.
	r.next.Store(min(r.next.Load(), c.live+a.liveBytesMax/16))
	if !r.due(c.live) {
		return 0
	}
	r.next.Store(c.live + a.liveBytesMax/16)
	return c.live - a.liveBytesMax
}

// largestFirst returns the groups that have frames, by their size.
func (c *catalog) largestFirst() (most []groupBytes) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, g := range c.groups {
		if g.index.bytes > 0 {
			most = append(most, groupBytes{id, g.index.bytes})
		}
	}
	slices.SortFunc(most, func(x, y groupBytes) int { return cmp.Or(cmp.Compare(y.bytes, x.bytes), cmp.Compare(x.id, y.id)) })
	return most
}

// askMost asks the largest groups until those that can free something hold the surplus.
func (r *relief) askMost(surplus int64, c *catalog) {
	if surplus <= 0 {
		return
	}
	for _, g := range c.largestFirst() {
		if r.from.Load().ask(g.id, true) {
			surplus -= g.bytes
		}
		if surplus <= 0 {
			return
		}
	}
}

// noteMove notes a record that has to be moved.
func (r *relief) noteMove(m *move) {
	if m.kind != kindMovedFrame || r.from.Load() == nil {
		return
	}
	if r.sums == nil {
		r.sums = map[codec.GroupID]int64{}
	}
	r.sums[m.group] += int64(m.bytes)
}

// askMostMoved asks the group that had the most to move from a segment. Often the next segments
// have records of that group too.
func (r *relief) askMostMoved() {
	for len(r.sums) > 0 {
		var most groupBytes
		for id, bytes := range r.sums {
			if bytes > most.bytes || (bytes == most.bytes && id < most.id) {
				most = groupBytes{id, bytes}
			}
		}
		if r.from.Load().ask(most.id, false) {
			break
		}
		delete(r.sums, most.id)
	}
	clear(r.sums)
}
