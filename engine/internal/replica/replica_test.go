package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/pipeline"
)

// TestWrite follows a write through a group: proposed, committed, applied everywhere, answered
// once.
func TestWrite(t *testing.T) {
	g, leader, follower := led(t, 3)
	var committed []codec.LogID
	a := &answers{}
	p := pipeline.Proposal{Data: []byte("x"), Kind: codec.EntryNormal, Committed: func(id codec.LogID) { committed = append(committed, id) }}
	if err := leader.proposed.SubmitAsync(context.Background(), &p, a.Answer); err != nil {
		t.Fatal(err)
	}
	g.until("the put to be applied everywhere", func() bool { return len(follower.applied) == 1 && len(a.errs) == 1 })
	if a.errs[0] != nil || string(a.results[0].Data) != "1" || !slices.Equal(committed, []codec.LogID{a.results[0].LogID}) {
		t.Errorf("answered %v, %v, committed %v", a.results, a.errs, committed)
	}
	if leader.proposals.bytes != 0 || len(leader.proposals.open) != 0 || len(leader.proposals.watched) != 0 {
		t.Errorf("%+v remains", leader.proposals)
	}
}

// TestLostLeadershipLeavesNothing: callers of an isolated leader get an unknown outcome, and those
// that wait for the commit are forgotten.
func TestLostLeadershipLeavesNothing(t *testing.T) {
	g, leader, _ := led(t, 3)
	g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == leader.id || p.Node == leader.id }
	a := &answers{}
	p := pipeline.Proposal{Data: []byte("x"), Kind: codec.EntryNormal, Committed: func(id codec.LogID) { t.Errorf("%v is said to be committed", id) }}
	if err := leader.proposed.SubmitAsync(context.Background(), &p, a.Answer); err != nil {
		t.Fatal(err)
	}
	g.until("an answer", func() bool { return len(a.errs) == 1 })
	if lost, ok := a.errs[0].(*contract.UnknownError); !ok || lost.LogID.IsZero() {
		t.Errorf("answered %v", a.errs[0])
	}
	if len(leader.proposals.watched) != 0 || leader.proposals.bytes != 0 {
		t.Errorf("%+v remains", leader.proposals)
	}
}

// TestPausedFollowerWaitsForItsLeader: a follower that runs long after its deadline waits one more
// heartbeat interval; one that runs in time does not.
func TestPausedFollowerWaitsForItsLeader(t *testing.T) {
	for _, late := range []time.Duration{0, 10 * timeout} {
		g, _, follower := led(t, 3)
		g.now = follower.work.Deadline.Add(late)
		follower.inbox = Inbox{}
		follower.round()
		campaigns := len(eventsOf[contract.ElectionStarted](follower)) > 0 || follower.Status().Role != consensus.Follower
		for _, m := range g.members {
			campaigns = campaigns || slices.ContainsFunc(m.inbox.Packets, func(p codec.Packet) bool { return p.Node == follower.id && p.Message.Kind == codec.MessageVote })
		}
		if campaigns != (late == 0) {
			t.Errorf("%v late: campaigns %v", late, campaigns)
		}
		if still := linesOf(follower, "node was paused"); (len(still) == 1) != (late > 0) {
			t.Errorf("%v late: %v", late, still)
		}
	}
}

// TestLearnersDontConnectToEachOther: a learner connects to the voters only, unless it leads;
// voters connect to all. Earlier peers stay until a change is committed.
func TestLearnersDontConnectToEachOther(t *testing.T) {
	var nodes []codec.Node
	for id := codec.NodeID(1); id <= 300; id++ {
		nodes = append(nodes, codec.Node{ID: id, Address: fmt.Sprint("before ", id)})
	}
	m := codec.NewMembership(codec.SeveralLeadersPerTerm, nodes...)
	m.Configs[0].Voters = []codec.NodeID{1, 2, 3}
	r := newIdleReplica()
	reach := func(m *codec.Membership) []codec.Node {
		r.members.setPeers(m)
		return r.work.Peers
	}
	for _, c := range []struct {
		node codec.NodeID
		role consensus.Role
		want int
	}{{1, consensus.Follower, 299}, {4, consensus.Learner, 3}, {4, consensus.Leader, 299}} {
		r.cfg.Node, r.status.Role = c.node, c.role
		if got := reach(&m); len(got) != c.want || slices.Contains(idsOf(got), c.node) {
			t.Errorf("node %d as %v is to reach %d nodes, want %d and not itself", c.node, c.role, len(got), c.want)
		}
	}
	r.status.Role = consensus.Learner
	reach(&m)
	next := m.Clone()
	next.Configs[0].Voters = []codec.NodeID{1, 2, 5}
	next.Nodes[2].Address = "after"
	r.members.uncommitted = true
	if got := reach(&next); len(got) != 4 || got[3].Address != "after" {
		t.Errorf("while node 3 may still lead, %v are to be reached", got)
	}
	r.members.uncommitted = false
	if got := reach(&next); len(got) != 3 {
		t.Errorf("once node 3 is no voter for sure, %v are to be reached", got)
	}
}

// TestUnknownPeersAreEvicted: anyone who reaches a node's port can invent IDs.
func TestUnknownPeersAreEvicted(t *testing.T) {
	g, _, follower := led(t, 3)
	ask := codec.Message{Kind: codec.MessageVote, Group: follower.cfg.Group, Mode: codec.SeveralLeadersPerTerm, Stream: 1} // of another cluster
	for id := codec.NodeID(1000); id < 1000+3*identity.UnknownPeersMax; id++ {
		if err := follower.metadata.Registry().Verify(id, codec.Incarnation{1}); err != nil {
			t.Fatal(err)
		}
		follower.inbox.Packets = append(follower.inbox.Packets, codec.Packet{Node: id, Message: ask})
		follower.round()
		if follower.table.Conflict(id) != peers.OtherCluster {
			t.Fatalf("node %d of another cluster is not rejected", id)
		}
	}
	g.pass(timeout)
	if follower.table.Conflict(1000) == peers.OtherCluster {
		t.Error("the first one is still remembered")
	}
}

// TestSilentLeaderIsForgotten: callers no longer see it if no other can be elected, and see it
// again once it is heard. A pause shorter than an election changes nothing.
func TestSilentLeaderIsForgotten(t *testing.T) {
	t.Parallel()
	g, leader, follower := led(t, 3)
	isolated := false
	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		return isolated && (from == follower.id || p.Node == follower.id)
	}
	known := func() codec.NodeID { return follower.Leader().ID }
	changes := func() (told []codec.NodeID) {
		for _, n := range eventsOf[contract.LeaderChanged](follower) {
			told = append(told, n.Leader.ID)
		}
		follower.notices = nil
		return told
	}
	changes()
	for range 5 { // pauses
		isolated = true
		for range 2 * timeout / time.Millisecond {
			if g.pass(time.Millisecond); known() != leader.id {
				t.Fatalf("it was forgotten within the time that an election may take to begin")
			}
		}
		isolated = false
		g.pass(timeout / 5)
	}
	if told := changes(); len(told) != 0 {
		t.Errorf("pauses were told as %v", told)
	}
	isolated = true
	g.pass(5 * timeout)
	if known() != 0 || follower.silentLeader() != leader.id || follower.Status().Leader != leader.id {
		t.Errorf("after a long silence its leader is node %d, and the silent one is node %d", known(), follower.silentLeader())
	}
	var refused *contract.NotLeaderError
	others := slices.DeleteFunc([]codec.NodeID{1, 2, 3}, func(id codec.NodeID) bool { return id == follower.id })
	why := fmt.Sprintf("node %d, the last leader, does not respond; ", leader.id) + QuorumLacks(others)
	if err := follower.RefuseAsNonLeader(); !errors.As(err, &refused) || refused.Leader.ID != 0 || refused.Why != why {
		t.Errorf("it refuses proposals with %v, want %s", err, why)
	}
	isolated = false
	g.until("the leader to be known again", func() bool { return known() == leader.id })
	if told := changes(); !slices.Equal(told, []codec.NodeID{0, leader.id}) {
		t.Errorf("told of were the leaders %v", told)
	}
}

// newIdleReplica returns a member with all its parts, and without a core or a log.
func newIdleReplica() *Replica {
	r := &Replica{}
	r.work = &Work{}
	r.connect(nil, &codec.LogState{})
	return r
}
