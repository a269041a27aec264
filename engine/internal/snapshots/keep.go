package snapshots

import (
	"cmp"
	"math"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/shipment"
	"github.com/millrace/millrace/pipeline"
)

// keptRecheck is how often a leader tries to purge the entries that it keeps for a member. Without
// further writes, no snapshot would do that.
const keptRecheck = 10 * time.Second

// Entries are kept only if applying them took at most replayTransfers times as long as sending the
// state would, or at most replayTimeMin. The factor allows for writing and loading the snapshot.
const (
	replayTransfers = 2
	replayTimeMin   = 30 * time.Second
)

// keeping bounds the entries that a leader keeps for a member that lacks them, so that a reboot
// needs no snapshot. The core decides for which members; see [consensus.Input].KeptFrom.
//
// The bound is the size of the state. Beyond it a snapshot is cheaper, and a transfer would need
// that much disk space anyway. If Apply is slow, a snapshot is cheaper sooner; see
// [keeping.firstReplayed].
//
// Owner: the member's rounds.
type keeping struct {
	g         *Group
	estimator contract.SizeEstimator // nil if the state machine does not implement it
	// estimate is the size of a state on disk at the newest snapshot, 0 if unknown.
	estimate int64
	// spaceBytes is the most that the disk allowed at that time.
	spaceBytes int64
	// bytes is the size of the log before the newest snapshot while that is kept for a member,
	// else 0.
	bytes int64
	// recheckAt is when to purge again, or [consensus.Never].
	recheckAt consensus.Instant
	// applyTimes counts microseconds in Apply, and applyTime is the applier's total that it
	// includes.
	applyTimes logTotals
	applyTime  time.Duration
}

func newKeeping(g *Group, sm contract.StateMachine) keeping {
	estimator, _ := sm.(contract.SizeEstimator)
	return keeping{
		g: g, estimator: estimator,
		spaceBytes: math.MaxInt64, recheckAt: consensus.Never, applyTimes: newLogTotals(),
	}
}

// diskUse is the size of a state on disk, 0 if unknown, and by how much the log can grow.
type diskUse struct{ stateBytes, roomBytes int64 }

// measure may wait for the disk, so it runs in the job that has written a snapshot.
func (k *keeping) measure(at codec.Index) (use diskUse) {
	g := k.g
	if !g.cfg.KeepsForMembers {
		return use
	}
	use.roomBytes, _ = g.cfg.LogRoom()
	if k.estimator == nil {
		return use
	}
	err := pipeline.Guard("EstimateStateBytes", at, at, func() error {
		use.stateBytes = max(0, k.estimator.EstimateStateBytes())
		return nil
	})
	if err != nil {
		g.env.Post(func() {
			g.log.Warn("could not estimate the size of the state; correct EstimateStateBytes", "error", err)
		})
	}
	return use
}

// noteMeasured is called before the purge that follows a snapshot.
func (k *keeping) noteMeasured(use diskUse) {
	g := k.g
	k.estimate = use.stateBytes
	// The log notices a full disk only in its last hundred megabytes. A database on the same disk
	// may need more at once, so the kept entries of all groups leave as much free as they take.
	logBytes := g.sizes.total - g.sizes.upTo(g.member.Status().Purged.Index)
	others := g.limits.keptBytes.Load() - k.bytes
	k.spaceBytes = use.roomBytes/2 + (logBytes-others)/2
}

// firstKept returns the first entry that may be kept for members, 0 for none.
func (k *keeping) firstKept(s Shortage) codec.Index {
	g := k.g
	stateBytes := cmp.Or(k.estimate, g.size())
	bytes := min(stateBytes, k.spaceBytes, s.ForPeers)
	if !g.cfg.KeepsForMembers || s.Urgent || bytes <= 0 {
		return 0
	}
	return max(g.sizes.behind(g.newest.Base.ID.Index, bytes)+1, k.firstReplayed(stateBytes))
}

// noteGiven is called with the last entry of each frame that the applier gets. It assigns the time
// of slightly earlier frames to this one, which is exact enough.
func (k *keeping) noteGiven(last codec.Index) {
	// A minute in microseconds fits a 32-bit int. Any excess is counted with the next frames.
	spent := min(k.g.applier.ApplyTime()-k.applyTime, time.Minute).Truncate(time.Microsecond)
	k.applyTime += spent
	k.applyTimes.add(last, int(spent.Microseconds()))
}

// firstReplayed returns the first entry from which a member would catch up sooner by the log than
// by a snapshot, if its state machine is as fast as this node's.
func (k *keeping) firstReplayed(stateBytes int64) codec.Index {
	g := k.g
	rate := shipment.RateLimited // processors and disks may not reach a higher setting
	if g.cfg.SnapshotBytesPerSecond > 0 {
		rate = min(rate, g.cfg.SnapshotBytesPerSecond)
	}
	seconds := max(replayTimeMin.Seconds(), replayTransfers*float64(stateBytes)/float64(rate))
	return k.applyTimes.behind(g.newest.Base.ID.Index, int64(min(seconds*1e6, 1<<62))) + 1
}

// notePurged plans another purge if entries up to target were kept for a member.
func (k *keeping) notePurged(target, keptFrom codec.Index) {
	m := k.g.member
	oldest, exists := m.Core().FrameAt(m.Status().Purged.Index + 1)
	// The oldest frame was kept for a member if the purge covered it, and the core was allowed to
	// keep it.
	covered := exists && oldest.Last() <= target
	mayBeKept := keptFrom > 0 && keptFrom <= oldest.First
	if covered && mayBeKept {
		k.recheckAt = m.Now().Add(keptRecheck)
		k.share(k.g.marked - k.g.sizes.upTo(oldest.First-1))
	} else {
		k.end()
	}
}

// share tells the other groups of a host how much this one keeps.
func (k *keeping) share(bytes int64) {
	k.g.limits.keptBytes.Add(bytes - k.bytes)
	k.bytes = bytes
}

func (k *keeping) end() {
	k.recheckAt = consensus.Never
	k.share(0)
}

// recheck is called at recheckAt.
func (k *keeping) recheck() {
	if k.g.send.isSending() {
		// The peer would lose the entries after its snapshot if it were briefly silent just now.
		k.recheckAt = k.g.member.Now().Add(keptRecheck)
		return
	}
	k.end()
	k.g.purge()
}
