package observability

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestEventsOfATransfer: every node reports its side of a transfer of leadership.
func TestEventsOfATransfer(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.LongTimeouts
		c := testbed.Start(t, o)
		c.AwaitConnections()
		c.Propose("x")
		leader := c.Leader()
		target := c.Nodes[leader.NodeID()%3+1]
		there, here := testbed.Events(t, target), testbed.Events(t, leader)
		members := testbed.Events(t, target, engine.EventMembershipChanged)
		if err := leader.TransferLeadership(t.Context(), target.NodeID()); err != nil {
			t.Fatal(err)
		}
		if e := testbed.AwaitEvent(t, here, testbed.AnyEvent[engine.TransferStarted]); e.Target != target.NodeID() {
			t.Errorf("%+v", e)
		}
		if e := testbed.AwaitEvent(t, here, testbed.AnyEvent[engine.RoleChanged]); e.Before != engine.RoleLeader || e.Now != engine.RoleFollower || e.Cause != nil {
			t.Errorf("%+v", e)
		}
		if e := testbed.AwaitEvent(t, here, testbed.AnyEvent[engine.TransferEnded]); e.Target != target.NodeID() || e.Leading {
			t.Errorf("%+v", e)
		}
		testbed.AwaitEvent(t, here, func(e engine.LeaderChanged) bool {
			return e.Leader.ID == target.NodeID() && e.Vote.Leader.Node == target.NodeID()
		})
		vote := testbed.AwaitEvent(t, there, testbed.AnyEvent[engine.ElectionStarted]).Vote
		won := testbed.AwaitEvent(t, there, testbed.AnyEvent[engine.ElectionWon])
		if won.Vote.Leader != vote.Leader || !won.Vote.Committed {
			t.Errorf("won with %v what was begun with %v", won.Vote, vote)
		}
		testbed.AwaitEvent(t, there, func(e engine.RoleChanged) bool { return e.Now == engine.RoleLeader && e.Before == engine.RoleCandidate })
		testbed.AwaitEvent(t, there, func(e engine.LeaderChanged) bool { return e.Leader.ID == target.NodeID() })
		c.Change(engine.Demote(leader.NodeID()))
		// The commit of an earlier membership may have been news to this node when it began to
		// listen.
		testbed.AwaitEvent(t, members, func(e engine.MembershipChanged) bool {
			return e.Membership.Committed && !e.Membership.Transient && !e.Membership.IsVoter(leader.NodeID())
		})
	})
}

// TestEventsOfALeaderThatIsCutOff: it steps down without a quorum and reports that, also to
// callers; its peers fail and return.
func TestEventsOfALeaderThatIsCutOff(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Cables, o.Adjust = true, testbed.LongTimeouts
		c := testbed.Start(t, o)
		c.Propose("x")
		c.Agree(1)
		leader := c.Leader()
		s := testbed.Events(t, leader)
		other := c.Others(leader.NodeID())
		c.Cables.Part([]codec.NodeID{leader.NodeID()}, other)
		_, err := leader.Propose(t.Context(), []byte("y"))
		var unknown *engine.UnknownError
		var quorum *engine.QuorumError
		if !errors.As(err, &unknown) || !errors.As(err, &quorum) || quorum.Node != leader.NodeID() || quorum.Cause != nil {
			t.Errorf("a proposal whose leader steps down for want of a quorum: %v", err)
		}
		testbed.AwaitEvent(t, s, testbed.AnyEvent[engine.PeerFailed])
		e := testbed.AwaitEvent(t, s, func(e engine.RoleChanged) bool { return e.Before == engine.RoleLeader })
		if !errors.As(e.Cause, &quorum) || quorum.Waited != c.Configs[leader.NodeID()].ElectionTimeoutMin {
			t.Errorf("it stepped down because of %v, want a QuorumError", e.Cause)
		}
		testbed.AwaitEvent(t, s, func(e engine.LeaderChanged) bool { return e.Leader.ID == 0 })
		c.Cables.Heal()
		back := testbed.AwaitEvent(t, s, testbed.AnyEvent[engine.PeerConnected])
		if !slices.Contains(other, back.Peer) {
			t.Errorf("%+v", back)
		}
		testbed.AwaitEvent(t, s, func(e engine.LeaderChanged) bool { return e.Leader.ID != 0 })
	})
}

// TestElectionLost: a candidate gets no votes.
func TestElectionLost(t *testing.T) { testbed.Watched(t, testElectionLost) }

func testElectionLost(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true})
	c.Propose("x")
	c.Agree(1)
	alone := c.Nodes[c.Others(c.Leader().NodeID())[0]]
	if err := alone.SetSwitches(engine.Switches{NoPreVote: true}); err != nil {
		t.Fatal(err)
	}
	s := testbed.Events(t, alone, engine.EventElectionStarted, engine.EventElectionLost)
	c.Cables.Part([]codec.NodeID{alone.NodeID()}, c.Others(alone.NodeID()))
	first := testbed.AwaitEvent(t, s, testbed.AnyEvent[engine.ElectionStarted])
	if lost := testbed.AwaitEvent(t, s, testbed.AnyEvent[engine.ElectionLost]); lost.Vote != first.Vote {
		t.Errorf("lost %v, had begun %v", lost.Vote, first.Vote)
	}
}

// TestEventsOfADisk: a disk hangs, recovers, hangs until the leader steps down, and fails.
func TestEventsOfADisk(t *testing.T) { testbed.Watched(t, testEventsOfADisk) }

func testEventsOfADisk(t *testing.T) {
	o, logs := testbed.StallingLogs(testbed.Options{Nodes: 3, Adjust: func(cfg *engine.Config) { cfg.DiskStallTimeout = 500 * time.Millisecond }})
	c := testbed.Start(t, o)
	c.Propose("x")
	leader := c.Leader()
	s := testbed.Events(t, leader, engine.EventDiskStalled, engine.EventDiskRecovered, engine.EventRoleChanged, engine.EventNodeFailed)
	log := logs[leader.NodeID()]
	log.Stall(true)
	if _, err := leader.Propose(t.Context(), []byte("a")); err != nil {
		t.Fatal(err)
	}
	if e := testbed.AwaitEvent(t, s, testbed.AnyEvent[engine.DiskStalled]); e.Waits < 250*time.Millisecond {
		t.Errorf("%+v, want what it waits for to be an election timeout old", e)
	}
	if m := leader.Metrics(); m.DiskWaits < 250*time.Millisecond || m.UnflushedBytes == 0 || m.UnflushedEntries == 0 {
		t.Errorf("%+v %+v, want both to show a disk that is behind", m.Lags, m.Queues)
	}
	log.Stall(false)
	if e := testbed.AwaitEvent(t, s, testbed.AnyEvent[engine.DiskRecovered]); e.Stalled < 250*time.Millisecond {
		t.Errorf("%+v", e)
	}
	leader = c.Leader()
	log, s = logs[leader.NodeID()], testbed.Events(t, leader, engine.EventRoleChanged, engine.EventNodeFailed)
	log.Stall(true)
	if _, err := leader.Propose(t.Context(), []byte("b")); err != nil {
		t.Fatal(err)
	}
	e := testbed.AwaitEvent(t, s, func(e engine.RoleChanged) bool { return e.Before == engine.RoleLeader })
	var stall *engine.DiskStallError
	if !errors.As(e.Cause, &stall) || stall.Node != leader.NodeID() || stall.Waits < 500*time.Millisecond {
		t.Errorf("stepped down because of %v, want a DiskStallError", e.Cause)
	}
	failure := errors.New("no disk any more")
	log.Report(0, failure)
	if e := testbed.AwaitEvent(t, s, testbed.AnyEvent[engine.NodeFailed]); !errors.Is(e.Cause, failure) {
		t.Errorf("%+v", e)
	}
	if _, err := s.Next(t.Context()); !errors.Is(err, engine.ErrStopped) {
		t.Errorf("behind the last event: %v", err)
	}
	delete(c.Nodes, leader.NodeID())
	if err := leader.Close(); !errors.Is(err, failure) {
		t.Errorf("closing: %v", err)
	}
}
