package live

import (
	"context"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/pipeline"
)

// Measurement is what the loop knows at one moment. Package engine presents it as Metrics, and
// documents the fields.
type Measurement struct {
	Status    consensus.Status
	Gauges    replica.Gauges
	Snapshots snapshots.State

	Leader      codec.NodeID
	LeaderHeard bool
	Absent      []codec.NodeID
	Membership  contract.EffectiveMembership
	QuorumAge   time.Duration  // on a leader
	Peers       []MeasuredPeer // on a leader

	Applied                                codec.Index
	IntakeBytes, ReceiveBytes, QueuedBytes int
	Dropped, Rounds, Wakes                 uint64
	DiskWaits                              time.Duration

	Level, ClusterLevel         codec.Level
	Versions                    pipeline.Versions
	GroupVersion, NeededVersion codec.RuleVersion
	Diverged                    *contract.DivergedError
	Withheld                    bool
}

// MeasuredPeer is a leader's view of a peer.
type MeasuredPeer struct {
	consensus.PeerStatus
	SilentFor time.Duration
	Level     codec.Level
}

// Measure may be called only while the loop waits: by a [Handle], after a round, or in [Server.Pause].
func (srv *Server) Measure() Measurement {
	l := srv.loop
	core, now := l.Member.Core(), l.Now()
	m := Measurement{
		Status: core.Status(), Gauges: l.Member.Gauges(now), Snapshots: l.Snapshots.State(),
		Leader: l.Member.Leader().ID, Membership: l.SharedMembership(),
		Applied: l.Applier.Applied(), IntakeBytes: srv.Intake.Bytes(), QueuedBytes: l.Applier.QueuedBytes(),
		Rounds: l.Rounds, Wakes: l.Wakes, DiskWaits: l.Member.DiskWaits(now),
		Level: l.Member.Level(l.cfg.Node), Versions: l.Member.Versions(),
		Diverged: l.Member.Difference(), Withheld: l.Applier.Verdict() != nil,
	}
	m.ReceiveBytes, m.Dropped = srv.Box.Packets()
	m.LeaderHeard = m.Leader != 0 && core.HearsLeader(now)
	if !m.LeaderHeard {
		m.Absent = l.Member.Absent()
	}
	if !l.cfg.Witness {
		m.NeededVersion = core.NeededVersion()
	}
	if members := core.Membership(); members != nil {
		m.ClusterLevel, m.GroupVersion = members.RequiredLevel(), members.RequiredVersion()
	}
	if m.Status.Role == consensus.Leader {
		m.QuorumAge = max(0, time.Duration(now-core.QuorumAnswered()))
		for _, p := range core.Peers(nil) {
			m.Peers = append(m.Peers, MeasuredPeer{p, p.Silent(now), l.Member.Level(p.Node)})
		}
	}
	return m
}

// RoundWhenApplied is for calls that wait for newer metrics. It is called like [Server.Measure].
func (srv *Server) RoundWhenApplied() {
	l := srv.loop
	// If the state machine still has work, ask the applier to wake the loop when it advances.
	// Otherwise the waiting calls would not see that change.
	if l.Applier.Applied() < l.Member.Given() {
		l.Applier.AwaitRoom()
	}
}

// Pause runs fn on the caller's goroutine, while the loop waits between two rounds.
func (srv *Server) Pause(ctx context.Context, fn func(*consensus.Core)) error {
	if ctx.Err() != nil {
		return pipeline.EndedWaiting(ctx, "the node to finish a step")
	}
	// The loop pauses while this goroutine runs fn. Deferred calls release it, so that neither a
	// panic in fn nor a caller that gives up can block the loop forever.
	handoff := make(chan struct{})
	callerGone := make(chan struct{})
	fnReturned := make(chan struct{})
	defer close(callerGone)
	pause := func(*loop) {
		select {
		case handoff <- struct{}{}:
			<-fnReturned
		case <-callerGone:
		}
	}
	if !srv.afterRound(pause) {
		return srv.StoppedErr()
	}
	select {
	case <-handoff:
		defer close(fnReturned)
		began := time.Now()
		defer func() {
			if took := time.Since(began); took > srv.Config.HeartbeatInterval {
				srv.Config.Logs.API.Warn("an Inspect callback blocked the node; move the slow work out of the callback", "waited", took)
			}
		}()
		fn(srv.loop.Member.Core())
		return nil
	case <-ctx.Done():
		return pipeline.EndedWaiting(ctx, "the node to finish a step")
	case <-srv.Stopped:
		return srv.StoppedErr()
	}
}
