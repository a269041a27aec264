package replica

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
)

// submit proposes an entry at a member and returns its caller.
func (m *member) submit(t *testing.T) *answers {
	t.Helper()
	caller := &answers{}
	if err := m.Propose(&pipeline.Proposal{Data: []byte("x")}, caller.Answer); err != nil {
		t.Fatal(err)
	}
	return caller
}

// newLeader returns the member that leads under the greatest vote, nil if that is old.
func (g *group) newLeader(old *member) *member {
	for _, m := range g.members {
		if m != old && m.Status().Role == consensus.Leader && m.Status().Vote.Compare(old.Status().Vote) >= 0 {
			return m
		}
	}
	return nil
}

// A leader whose state machine hangs transfers its leadership to a node that can answer, and
// reports why.
func TestLeaderWithAHungStateMachineTransfers(t *testing.T) {
	g, leader, _ := led(t, 3)
	for _, m := range g.members {
		m.cfg.DiskStallTimeout = 3 * timeout
	}
	leader.slow = true
	leader.submit(t)
	g.pass(2 * timeout)
	if leader.Status().Role != consensus.Leader {
		t.Fatal("the leader transfers before its state machine has hung for DiskStallTimeout")
	}
	g.until("another member leads", func() bool { return g.newLeader(leader) != nil })
	var stall *contract.ApplyStallError
	for _, n := range eventsOf[contract.RoleChanged](leader) {
		errors.As(n.Cause, &stall)
	}
	if stall == nil || stall.Node != leader.id || stall.Waits < 3*timeout {
		t.Errorf("the leader steps down because of %v, want an ApplyStallError of %v or more", stall, 3*timeout)
	}
	successor := g.newLeader(leader)
	caller := successor.submit(t)
	g.until("the successor answers", func() bool { return len(caller.results) > 0 && caller.errs[0] == nil })
	g.pass(20 * timeout)
	if g.newLeader(leader) != successor {
		t.Error("the leadership moved although the leader answers")
	}
}

// A leader keeps its leadership if its state machine is slow but makes progress, or if all members
// hang.
func TestLeaderStaysIfNoOtherStateMachineIsFaster(t *testing.T) {
	for _, hangs := range []bool{true, false} {
		t.Run(fmt.Sprint("hangs ", hangs), func(t *testing.T) {
			g, leader, _ := led(t, 3)
			for _, m := range g.members {
				m.cfg.DiskStallTimeout, m.slow = 3*timeout, hangs || m == leader
			}
			for range 20 {
				leader.submit(t)
				g.pass(timeout)
				if !hangs {
					for leader.machine.Pump() {
					}
				}
			}
			if leader.Status().Role != consensus.Leader {
				t.Errorf("node %d no longer leads", leader.id)
			}
		})
	}
}

// A leader knows which followers are behind, and when they have caught up.
func TestLeaderKnowsWhoIsBehind(t *testing.T) {
	g, leader, follower := led(t, 3)
	says := func(want consensus.ApplyState) func() bool {
		return func() bool { return leader.peer(follower.id).Apply == want }
	}
	follower.slow = true
	leader.submit(t)
	g.until("the follower is known to be behind", says(consensus.ApplyBehind))
	follower.slow = false
	g.until("the follower is known to have caught up", says(consensus.ApplyCurrent))
	if to := leader.Core().Successors(); to == nil {
		t.Error("no successor among members that are current")
	}
}

// commitPartOfLastFrame does what the response to a forwarded write in that frame would.
func commitPartOfLastFrame(leader, follower *member) {
	last := follower.Status().LastLog
	follower.Step(consensus.Input{
		Kind: consensus.InputAnswered, Peer: leader.id, Message: codec.Message{Vote: leader.Status().Vote},
		Log: codec.LogID{Leader: last.Leader, Index: last.Index - 1},
	})
}

// The leader falls silent. The follower has applied all that it can, so it must not count as
// behind, and campaign late.
func TestPartlyCommittedFrameDoesNotDelayTheElection(t *testing.T) {
	g, leader, follower := led(t, 3)
	propose(t, leader, "a", "b")
	follower.round()
	commitPartOfLastFrame(leader, follower)
	for range 20 { // only the follower runs
		g.now = g.now.Add(timeout / 10)
		follower.round()
		if s := follower.Status(); s.Apply != consensus.ApplyCurrent {
			t.Fatalf("the state machine is %v with commit %d and last entry %v", s.Apply, s.Commit, s.LastLog)
		}
	}
}

func TestPartlyCommittedFrameDoesNotDelayATransfer(t *testing.T) {
	transferTime := func(commit func(leader, follower *member)) time.Duration {
		g, leader, follower := led(t, 3)
		replicate := func(commands ...string) {
			propose(t, leader, commands...)
			follower.round()
			g.members[3].round()
			leader.round()
		}
		for range 400 { // a busy leader announces a commit only with its next entries
			replicate("x")
			g.now = g.now.Add(100 * time.Microsecond)
		}
		replicate("a", "b")
		commit(leader, follower)
		leader.inbox.Requests = append(leader.inbox.Requests, Transfer{Caller: &answers{}, Target: follower.id})
		start := g.now
		for g.newLeader(leader) == nil {
			if g.now > start.Add(5*timeout) {
				t.Fatal("the transfer did not end")
			}
			g.pass(time.Millisecond)
		}
		return time.Duration(g.now - start)
	}
	usual := transferTime(func(_, _ *member) {})
	if got := transferTime(commitPartOfLastFrame); got > usual {
		t.Errorf("the transfer took %v, want %v as without a partly committed frame", got, usual)
	}
}
