package replica

import (
	"errors"
	"slices"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/engine/internal/peers"
)

// divergedFrom reports whether a member knows that another one's log diverged from its own.
func (m *member) divergedFrom(o *member) bool { return m.table.Conflict(o.id) == peers.Diverged }

// tell sends a member the digest of another one for an entry, as if its log were different if
// wrong.
func (m *member) tell(o *member, id codec.LogID, wrong bool) {
	past := o.DigestAt(id.Index)
	if wrong {
		past.Digest++
	}
	m.receiveFrom(o.id, control.Digest{Entry: id, Sum: past})
}

// TestFollowerRejectsSnapshotOfDivergedLeader: the snapshot ends after the follower's log, but with
// an entry of an earlier leadership than one that is committed here.
func TestFollowerRejectsSnapshotOfDivergedLeader(t *testing.T) {
	g, leader, follower := led(t, 3)
	g.submit(leader, "x")
	g.pass(timeout / 5)
	third := g.members[6-leader.id-follower.id]
	follower.inbox.Packets = append(follower.inbox.Packets, codec.Packet{Node: third.id, Message: codec.Message{
		Kind: codec.MessageSnapshot, Group: 1, Vote: codec.Vote{Leader: codec.LeaderID{Term: 9, Node: third.id}, Committed: true},
		Log: codec.LogID{Leader: codec.LeaderID{Node: third.id}, Index: follower.Status().Commit + 9}, Stream: 1,
	}})
	follower.round()
	if err := follower.Failure(); err != nil || !follower.divergedFrom(third) {
		t.Fatalf("it stops with %v, diverged: %v, want it to reject that leader", err, follower.divergedFrom(third))
	}
}

// TestFollowerRejectsSnapshotOfAnotherCluster: it ends after the follower's log, so there is no
// digest to compare, but its membership has other disks.
func TestFollowerRejectsSnapshotOfAnotherCluster(t *testing.T) {
	g, leader, follower := led(t, 3)
	g.submit(leader, "x")
	g.pass(timeout / 5)
	membership := follower.Core().Membership().Clone()
	base := codec.LogBase{ID: codec.LogID{Leader: codec.LeaderID{Term: 9, Node: leader.id}, Index: 99}}
	for i := range membership.Nodes {
		n := &membership.Nodes[i]
		if n.Incarnation.IsZero() {
			t.Fatalf("the disk of node %d is unknown", n.ID)
		}
		base.Membership.Membership = membership.Clone()
		base.Membership.Membership.Nodes[i].Incarnation[0]++
		if n.ID != follower.id && follower.AdmitSnapshot(leader.id, &base) {
			t.Errorf("a snapshot with another disk of node %d is accepted", n.ID)
		}
	}
	base.Membership.Membership = membership
	if !follower.AdmitSnapshot(leader.id, &base) || !follower.divergedFrom(leader) {
		t.Errorf("a snapshot with the same disks is refused, or its leader diverged: %v", follower.divergedFrom(leader))
	}
}

// TestFollowerRejectsDivergedLeader: it says so if the others can't elect another one.
func TestFollowerRejectsDivergedLeader(t *testing.T) {
	g, leader, follower := led(t, 3)
	third := g.members[6-leader.id-follower.id]
	g.submit(leader, "x")
	g.pass(timeout / 5)
	contradict := func(by codec.NodeID) {
		as := codec.LeaderID{Term: 9, Node: by}
		follower.inbox.Packets = append(follower.inbox.Packets, codec.Packet{Node: by, Message: codec.Message{
			Kind: codec.MessageAppend, Group: 1, Vote: codec.Vote{Leader: as, Committed: true}, Log: codec.LogID{Leader: as, Index: follower.Status().Commit}, Stream: 1,
		}})
		follower.round()
	}
	contradict(third.id)
	if err := follower.table.Excluded(); err != nil || !follower.divergedFrom(third) {
		t.Fatalf("excluded by %v, diverged: %v, want it to reject that leader alone", err, follower.divergedFrom(third))
	}
	g.lost = func(codec.NodeID, *codec.Packet) bool { return true }
	g.pass(5 * timeout)
	contradict(leader.id)
	contradict(third.id)
	if err := follower.table.Excluded(); !errors.As(err, new(*contract.OtherClusterError)) || follower.Failure() != nil {
		t.Fatalf("with no other candidate it is excluded by %v, and stops with %v", err, follower.Failure())
	}
}

// TestRejectedPeerIsAskedForNoVote: the peer may be unable to compare the logs, and would then
// support a candidate that ignores it.
func TestRejectedPeerIsAskedForNoVote(t *testing.T) {
	g, leader, follower := led(t, 3)
	third := g.members[6-leader.id-follower.id]
	g.submit(leader, "x")
	g.pass(timeout / 5)
	asked := map[codec.NodeID]bool{}
	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		if from == follower.id && p.Message.Kind == codec.MessageVote {
			asked[p.Node] = true
		}
		return true
	}
	follower.tell(third, follower.Status().LastLog, true)
	g.pass(5 * timeout)
	follower.Step(consensus.Input{Kind: consensus.InputElect}) // without a pre-vote
	g.pass(timeout)
	if !follower.divergedFrom(third) || !asked[leader.id] || asked[third.id] {
		t.Errorf("it asks %v, want only node %d", asked, leader.id)
	}
}

// TestDivergenceIsTakenBack: a member that rejects another one shows why, and learns that their
// logs match.
func TestDivergenceIsTakenBack(t *testing.T) {
	g, leader, follower := led(t, 3)
	third := g.members[6-leader.id-follower.id]
	g.pass(2 * timeout)
	g.submit(leader, "x")
	g.pass(timeout / 5)
	leader.tell(third, leader.Status().LastLog, true)
	if leader.round(); !leader.divergedFrom(third) {
		t.Fatal("it ignores another digest")
	}
	g.until("they work together", func() bool {
		return !third.divergedFrom(leader) && !leader.divergedFrom(third) && third.Status().Leader != 0 && third.Status().Leader == leader.Status().Leader
	})
}

// TestDivergenceEndsWithReplacedLog: the logs of two members have diverged. A leader that does not
// know it replaces one of them by a snapshot, and is lost. The two then share no entry whose digest
// they could compare, but need each other.
func TestDivergenceEndsWithReplacedLog(t *testing.T) {
	for _, found := range []string{"by both", "by the member behind", "by the replaced one"} {
		t.Run(found, func(t *testing.T) {
			g, leader, replaced := led(t, 3)
			behind := g.members[6-leader.id-replaced.id]
			cut := func(away *member) {
				g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == away.id || p.Node == away.id }
			}
			g.submit(leader, "1")
			g.pass(2 * timeout)
			cut(replaced)
			g.submit(leader, "2")
			g.pass(timeout / 5)
			at, common := behind.Status().LastLog, replaced.Status().LastLog
			if found != "by the member behind" {
				replaced.tell(behind, common, true)
			}
			if found != "by the replaced one" {
				behind.tell(replaced, common, true)
			}
			g.pass(timeout / 50)
			if replaced.divergedFrom(behind) == (found == "by the member behind") || behind.divergedFrom(replaced) == (found == "by the replaced one") {
				t.Fatal("the wrong member knows it")
			}

			cut(behind)
			replaced.Step(consensus.Input{
				Kind: consensus.InputInstall, Peer: leader.id,
				Message: codec.Message{Kind: codec.MessageSnapshot, Group: 1, Mode: codec.SeveralLeadersPerTerm, Vote: leader.Status().Vote, Log: at},
				Base:    &codec.LogBase{ID: at, Membership: codec.MembershipRecord{ID: leader.Status().MemberAt, Membership: *leader.Core().Membership()}},
			})
			g.submit(leader, "3")
			g.pass(timeout)
			last := replaced.Status().LastLog
			replaced.Step(consensus.Input{Kind: consensus.InputSnapshot, Log: last})
			replaced.Step(consensus.Input{Kind: consensus.InputPurge, Index: last.Index})
			if purged := replaced.Status().Purged; purged != last || behind.Status().LastLog != at {
				t.Fatalf("one log begins after %v, the other ends with %v, want %v and %v", purged, behind.Status().LastLog, last, at)
			}

			g.lost = func(codec.NodeID, *codec.Packet) bool { return true }
			g.pass(20 * timeout) // greetings have been given up
			cut(leader)
			replaced.inbox.Requests = []Request{Command{&answers{}, consensus.Input{Kind: consensus.InputElect}}} // the member behind answers before it asks
			g.until("the others have a leader", func() bool {
				return replaced.Status().Role == consensus.Leader && behind.Status().Leader == replaced.id
			})
		})
	}
}

// ledWithWitness returns two ordinary members and a witness that have committed a write.
func ledWithWitness(t *testing.T) (g *group, leader, other, witness *member) {
	t.Helper()
	g = newGroup(t, 3)
	witness = g.members[3]
	witness.witness = true
	witness.restart(func(*codec.LogState) {})
	_, leader, _ = g.lead()
	g.submit(leader, "x")
	g.pass(timeout / 5)
	return g, leader, g.members[3-leader.id], witness
}

// TestWitnessElectsNoDivergedNode: it has no entries to compare, and the log of the node that
// diverged is longer than its own.
func TestWitnessElectsNoDivergedNode(t *testing.T) {
	for _, diverged := range []bool{false, true} {
		g, leader, other, _ := ledWithWitness(t)
		other.restart(func(state *codec.LogState) {
			if diverged {
				state.Checksums[len(state.Checksums)-1]++
			}
		})
		leader.inbox.Downs = append(leader.inbox.Downs, other.id)
		g.until("it is compared", func() bool {
			return leader.divergedFrom(other) == diverged && (diverged || other.Status().Leader == leader.id)
		})
		g.pass(timeout / 5)
		g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == leader.id || p.Node == leader.id }
		for range 20 {
			g.pass(timeout)
			if leads := other.Status().Role == consensus.Leader; leads && diverged {
				t.Fatal("a node whose log diverged was elected by a witness")
			} else if leads {
				break
			}
		}
		if leads := other.Status().Role == consensus.Leader; leads == diverged {
			t.Errorf("diverged: %v, and elected by the witness: %v", diverged, leads)
		}
	}
}

// TestSnapshotHasTheLeadersDigest: a member gets a snapshot up to an entry of which a node with
// another log has told its digest, too.
func TestSnapshotHasTheLeadersDigest(t *testing.T) {
	for _, last := range []bool{false, true} {
		g, leader, behind := led(t, 3)
		other := g.members[6-leader.id-behind.id]
		g.pass(2 * timeout)
		g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == behind.id || p.Node == behind.id }
		g.submitEach(leader, "1", "2")
		at := leader.Status().LastLog
		if last {
			behind.tell(leader, at, false)
		}
		behind.tell(other, at, true)
		if !last {
			behind.tell(leader, at, false)
		}
		behind.round()
		behind.Step(consensus.Input{
			Kind: consensus.InputInstall, Peer: leader.id,
			Message: codec.Message{Kind: codec.MessageSnapshot, Group: 1, Mode: codec.SeveralLeadersPerTerm, Vote: leader.Status().Vote, Log: at},
			Base:    &codec.LogBase{ID: at, Membership: codec.MembershipRecord{ID: leader.Status().MemberAt, Membership: *leader.Core().Membership()}},
		})
		if got, want := behind.DigestAt(at.Index), leader.DigestAt(at.Index); got != want {
			t.Errorf("the other node told its digest last: %v; the member has %+v, want %+v", last, got, want)
		}
	}
}

// TestMemberAddedAgainIsChecked: an ordinary member is removed, and added again as a witness by
// mistake. It must not hear of that, since it would stop.
func TestMemberAddedAgainIsChecked(t *testing.T) {
	g, leader, again := led(t, 3)
	g.pass(2 * timeout)
	change := func(edit func(*codec.Membership)) {
		caller := &answers{}
		leader.inbox.Requests = append(leader.inbox.Requests, Change{Caller: caller, Edit: func(now *codec.Membership) (Wanted, error) {
			next := now.Clone()
			edit(&next)
			return Wanted{Membership: next}, nil
		}})
		g.until("the change", func() bool { return len(caller.errs) > 0 })
	}
	change(func(m *codec.Membership) {
		m.Nodes = slices.DeleteFunc(m.Nodes, func(n codec.Node) bool { return n.ID == again.id })
		m.Configs = []codec.VoterConfig{codec.MajorityConfig(idsOf(m.Nodes)...)}
	})
	change(func(m *codec.Membership) { SetNode(m, codec.Node{ID: again.id, Address: "again", Witness: true}) })
	g.until("the leader to notice it", func() bool { return len(linesOf(leader, "peer's Config.Witness")) > 0 })
	if err := again.Failure(); err != nil {
		t.Errorf("the member has stopped: %v", err)
	}
}

// TestDigestAheadOfTheLeaderIsComparedLater: a restored leader writes an entry between a peer's
// digest of another one with that log ID and the peer's acknowledgement.
func TestDigestAheadOfTheLeaderIsComparedLater(t *testing.T) {
	g, leader, follower := led(t, 3)
	g.pass(timeout)
	var reply codec.Packet
	next := leader.Status().LastLog
	other := leader.DigestAt(next.Index)
	next.Index++
	other.Digest++
	leader.receiveFrom(follower.id, control.Digest{Entry: next, Sum: other, WithAppends: true})
	leader.round()

	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		if from == follower.id && p.Message.Kind == codec.MessageAppendReply && p.Message.Log == next {
			reply = *p
		}
		return from != leader.id
	}
	leader.inbox.Requests = []Request{Barrier{&answers{}}}
	g.until("the follower acknowledges the entry", func() bool { return reply.Message.Log == next })
	reply.Node = follower.id
	leader.inbox.Packets = append(leader.inbox.Packets, reply)
	leader.round()
	if commit := leader.Status().Commit; commit >= next.Index || !leader.divergedFrom(follower) {
		t.Errorf("committed up to %d, diverged: %v; want entry %d not counted", commit, leader.divergedFrom(follower), next.Index)
	}
}
