package snapshots

import (
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// A follower can purge only entries that it has applied, so a state machine that is slower than
// the writes fills the disk. The follower then asks its leader for a snapshot, and skips its
// backlog. Apply never sees those entries, which matters to a program that passes them on, so this
// is the last resort. A follower skips only if all of this is true:
//
//   - No Restore is running. Its backlog says nothing about the speed of Apply, and a snapshot
//     that arrived during each Restore would keep the follower restoring forever.
//   - It has been behind for ElectionTimeoutMax since the last Restore, and the backlog grows.
//   - Skipping is the faster way: the backlog is larger than the state, and applying it would take
//     longer than the last Restore did.
//   - The disk needs the space; see [skipping.needsSpace].
//
// A log that is over its limit, or whose disk is nearly full, needs the space now, so the follower
// waits less; see [skipping.skipUrgently].
//
// A follower that withholds its state takes no snapshot, so all entries after its newest one count as
// its backlog. The leader's snapshot then also ends its verdict. That too is the last resort, since it
// would hide a forgotten version from a rolling upgrade.

const (
	// keptBacklogRatio is how many times larger than the remaining room a backlog within [Keep]
	// may grow. That room must last until the snapshot has arrived.
	keptBacklogRatio = 4
	// blindBacklogBytesMax bounds a backlog beyond [Keep] if the log's free space is unknown.
	blindBacklogBytesMax = 256 << 20
)

// skipping tracks the backlog of a follower whose state machine is behind.
//
// Owner: the member's rounds.
type skipping struct {
	g *Group
	// since is when the state machine fell behind, or ended its last Restore; 0 while it keeps up.
	// appliedThen is the last entry that it had applied at that time.
	since       consensus.Instant
	appliedThen codec.Index
	// bytes is the backlog: the size of the committed frames up to counted that the applier was
	// not given.
	counted codec.Index
	bytes   int64
	// shared is how much of the backlog [Limits] counts.
	shared int64
	// checkAt is the time of the next check, and before the backlog at the previous one.
	checkAt consensus.Instant
	before  int64
	// measuring is set while a job reads the free space.
	measuring bool
	warned    bool
	// purges says that a snapshot was installed whose entries are still in the log.
	purges bool
}

func (k *skipping) hasWork() bool {
	return k.purges || k.since != 0 || k.g.member.Status().Apply != consensus.ApplyCurrent
}

func (k *skipping) round() {
	g := k.g
	now := g.member.Now()
	if k.purges {
		k.purges = false
		g.purge()
	}
	if !k.maySkip() {
		if k.since != 0 {
			k.shareBacklog(0)
			// A job that reads the free space may still run. A restore does not mean that the state
			// machine has caught up, so the warning is not repeated after it.
			*k = skipping{g: g, measuring: k.measuring, warned: k.warned && g.load.installing}
			g.member.SkipTo(0)
		}
		return
	}
	if k.since == 0 {
		// A since of 0 would mean that the state machine keeps up.
		k.since, k.appliedThen = max(1, now), g.applier.Applied()
	}
	k.countBacklog()
	k.shareBacklog(k.backlog())
	if now < k.checkAt {
		return
	}
	behindForLong := now >= k.since.Add(g.cfg.ElectionTimeoutMax)
	grows := k.backlog() > k.before
	if grows && behindForLong && k.gainsBySkipping() {
		k.skipIfSpaceIsNeeded()
	}
	k.before, k.checkAt = k.backlog(), now.Add(g.cfg.ElectionTimeoutMax/4)
}

// maySkip reports whether this is a follower whose state machine is behind, and not restoring.
func (k *skipping) maySkip() bool {
	g := k.g
	s := g.member.Status()
	behind := s.Apply != consensus.ApplyCurrent
	mayAskLeader := s.Role != consensus.Leader && !s.WantsSnapshot && g.store != nil
	if !behind || !mayAskLeader {
		return false
	}
	return !g.load.timer.running.Load()
}

// backlog returns the size of the committed entries that only a peer's snapshot lets the log purge now.
func (k *skipping) backlog() int64 {
	if g := k.g; g.member.Withheld() != nil {
		return k.bytes + g.sizes.total - g.marked
	}
	return k.bytes
}

// countBacklog adds the frames that were committed since the last round.
func (k *skipping) countBacklog() {
	g := k.g
	if given := g.member.Given(); k.counted <= given {
		k.counted, k.bytes = given, 0
	}
	for {
		f, ok := g.member.Core().FrameAt(k.counted + 1)
		if !ok || f.Last() > g.member.Commit() {
			return
		}
		k.counted, k.bytes = f.Last(), k.bytes+int64(f.Size)
	}
}

// shareBacklog tells the other groups of a host how large the backlog of this one is.
func (k *skipping) shareBacklog(bytes int64) {
	g := k.g
	switch {
	case bytes == k.shared:
		return
	case k.shared == 0:
		g.limits.backlogs.Add(1)
	case bytes == 0:
		g.limits.backlogs.Add(-1)
	}
	g.limits.backlogBytes.Add(bytes - k.shared)
	k.shared = bytes
}

// backlogOnDisk returns the size that is compared with the room on the disk. The groups of a host
// fill that together, so it is the sum of their backlogs. A group with less than the mean counts as
// if all had as little, so that the large ones skip first.
func (k *skipping) backlogOnDisk() int64 {
	return min(k.g.limits.backlogBytes.Load(), k.backlog()*k.g.limits.backlogs.Load())
}

// noteGiven removes a frame from the backlog.
func (k *skipping) noteGiven(f *codec.FrameMeta) {
	if f.Last() <= k.counted {
		k.bytes -= int64(f.Size)
	}
}

// gainsBySkipping reports whether a snapshot is a faster way than Apply. It uses the mean speed
// since the state machine fell behind, because a single call of Apply may outlast several checks.
func (k *skipping) gainsBySkipping() bool {
	g := k.g
	applied := float64(g.applier.Applied())
	perSecond := (applied - float64(k.appliedThen)) / time.Duration(g.member.Now()-k.since).Seconds()
	restore := time.Duration(g.load.timer.took.Load())
	slowerThanRestore := float64(k.counted)-applied > perSecond*restore.Seconds()
	return k.backlog() > g.size() && (slowerThanRestore || g.member.Withheld() != nil)
}

// skipIfSpaceIsNeeded reads the free space in a job, since a round must not wait for a disk.
func (k *skipping) skipIfSpaceIsNeeded() {
	g := k.g
	if k.measuring || g.member.Skips() {
		return
	}
	k.measuring = true
	g.env.Run(func() {
		room, known := g.cfg.LogRoom()
		g.env.Post(func() {
			k.measuring = false
			blind := !known && k.backlogOnDisk() >= blindBacklogBytesMax && !k.keepsBacklog()
			// Ask maySkip again: the state machine may have caught up while the job ran.
			if k.maySkip() && (blind || k.needsSpace(room)) {
				k.skipAhead()
			}
		})
	})
}

// skipUrgently skips a backlog of more than keep bytes, for a log that has run out of space.
func (k *skipping) skipUrgently(keep int64) {
	g := k.g
	if k.since == 0 || !k.maySkip() {
		return
	}
	shrinks := k.backlog() < k.before
	if k.backlog() <= keep || shrinks {
		return
	}
	// A slow Restore leaves a backlog that may exceed the limit by itself. Apply gets time to show
	// its speed, or one Restore would follow another. A fast Restore is not worth that wait.
	trial := min(time.Duration(g.load.timer.took.Load()), g.cfg.ElectionTimeoutMax)
	if g.member.Now() > k.since.Add(trial) && k.gainsBySkipping() {
		k.skipAhead()
	}
}

// needsSpace reports whether the backlog has taken half of the room that the disk had for it, or
// four fifths while [Keep] covers it. Waiting for a full disk would be too late: the snapshot needs
// space too, and the log grows until it has arrived.
func (k *skipping) needsSpace(room int64) bool {
	room -= k.g.size()
	if k.keepsBacklog() {
		return k.backlogOnDisk()/keptBacklogRatio > room
	}
	return k.backlogOnDisk() > room
}

// keepsBacklog reports whether [Keep] allows for as much log as the backlog. Its ratio is left out,
// since that says when a snapshot is faster, and not what the disk can hold.
func (k *skipping) keepsBacklog() bool {
	g := k.g
	entries := int64(k.counted) - int64(g.member.Given())
	return entries <= g.cfg.Keep.Entries && k.backlog() <= g.cfg.Keep.Bytes
}

// skipAhead asks for a snapshot of at least half of the backlog. The leader usually has one
// already.
func (k *skipping) skipAhead() {
	g := k.g
	given := g.member.Given()
	if !g.member.Skips() && g.member.Withheld() != nil {
		g.log.Warn("this node withholds its state and its log needs space, so it gets the leader's state", "bytes", k.backlog())
		g.member.SkipTo(given)
	}
	if g.member.Skips() || k.counted <= given {
		return
	}
	if !k.warned {
		k.warned = true
		g.log.Warn("state machine is slower than the writes; skipping ahead by snapshots from the leader until it keeps up; "+
			"check its processors and database, or reduce the writes",
			"entries", uint64(k.counted-given), "bytes", k.bytes)
	}
	g.member.SkipTo(k.counted - (k.counted-given)/2)
}

// measureUpTo begins the log's sizes anew after a snapshot was installed. If the log has its
// entries, they can be purged now.
func (g *Group) measureUpTo(last codec.Index) {
	core := g.member.Core()
	g.sizes, g.keep.applyTimes = newLogTotals(), newLogTotals()
	for next := core.Status().Purged.Index + 1; next <= last; {
		f, ok := core.FrameAt(next)
		if !ok || f.Last() > last {
			break
		}
		g.sizes.add(f.Last(), f.Size)
		next = f.Last() + 1
	}
	g.marked = g.sizes.total
	g.skip.counted, g.skip.purges = 0, g.marked > 0
}
