package replica

import (
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/pipeline"
)

// submitEach proposes entries at a leader, each in a frame of its own.
func (g *group) submitEach(leader *member, lines ...string) {
	g.t.Helper()
	for _, line := range lines {
		if err := leader.Propose(&pipeline.Proposal{Data: []byte(line)}, func(contract.Result, error) {}); err != nil {
			g.t.Fatal(err)
		}
		g.pass(timeout / 10)
	}
}

// sameDigests checks that two members have the same digest for each entry that both hold, and
// returns how many those are.
func (g *group) sameDigests(a, b *member) (compared int) {
	g.t.Helper()
	for i := codec.Index(1); i <= min(a.Status().LastLog.Index, b.Status().LastLog.Index); i++ {
		pa, pb := a.DigestAt(i), b.DigestAt(i)
		if pa.Origin == 0 || pb.Origin == 0 {
			continue
		}
		if compared++; pa != pb {
			g.t.Errorf("entry %d: node %d says %+v, node %d %+v", i, a.id, pa, b.id, pb)
		}
	}
	return compared
}

// TestDigestsAgree: members have the same digests, also after entries of an old leader were
// truncated, and a member without digests adopts them.
func TestDigestsAgree(t *testing.T) {
	g, old, _ := led(t, 3)
	g.submitEach(old, "a", "b")
	g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == old.id || p.Node == old.id }
	g.submitEach(old, "lost", "too")
	var next *member
	g.until("another leader", func() bool {
		for _, m := range g.members {
			if m != old && m.Status().Established && m.Status().Leader == m.id {
				next = m
			}
		}
		return next != nil
	})
	g.submitEach(next, "c")
	g.lost = nil
	g.until("the old leader to follow", func() bool { return old.Status().LastLog == next.Status().LastLog })
	for _, m := range g.members {
		if m != next && g.sameDigests(next, m) < 6 {
			t.Errorf("node %d knows too few digests", m.id)
		}
	}
	old.restart(withoutDigests)
	g.submitEach(next, "d")
	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		return p.Node == old.id && p.Message.Kind == codec.MessageAppend
	}
	g.submitEach(next, "e")
	g.lost = nil
	next.inbox.Downs = []codec.NodeID{old.id}
	g.until("the old leader to be told", func() bool { return old.knowsDigest() })
	g.sameDigests(next, old)
}

// TestDigestIsCorrected: after an upgrade, a leader may lack the digest that one member knows. It
// picks a random one, learns the right one, and passes that on.
func TestDigestIsCorrected(t *testing.T) {
	g, leader, follower := led(t, 3)
	g.submitEach(leader, "a", "b")
	third := g.members[6-leader.id-follower.id]
	right := third.DigestAt(third.Status().LastLog.Index).Origin
	g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == third.id || p.Node == third.id }
	leader.restart(withoutDigests)
	follower.restart(withoutDigests)
	g.until("a leader that picks a digest", func() bool { return leader.knowsDigest() && follower.knowsDigest() })
	g.lost = nil
	g.until("one leader", func() bool {
		l := g.members[third.Status().Leader]
		return l != nil && l.Status().Established && leader.Status().Leader == l.id && follower.Status().Leader == l.id
	})
	g.submitEach(g.members[third.Status().Leader], "c", "d")
	for _, m := range g.members {
		if m.DigestAt(m.Status().LastLog.Index).Origin != right {
			t.Errorf("node %d still has the random digest", m.id)
		}
	}
	g.sameDigests(leader, follower)
}

// withoutDigests makes a log like one that was purged before an upgrade from version 0.1.
func withoutDigests(state *codec.LogState) { clear(state.Checksums) }

// knowsDigest reports whether a member knows the digest of its newest entry.
func (m *member) knowsDigest() bool { return m.DigestAt(m.Status().LastLog.Index).Origin != 0 }

// TestFollowerAsksForADigest: it has missed the one that began its stream, and the leader sends no
// other by itself.
func TestFollowerAsksForADigest(t *testing.T) {
	g, leader, follower := led(t, 3)
	g.submitEach(leader, "a")
	g.lost = func(_ codec.NodeID, p *codec.Packet) bool {
		return p.Node == follower.id && p.Message.Kind == codec.MessageAppend && control.Is(&p.Message)
	}
	follower.restart(withoutDigests)
	g.pass(timeout)
	g.submitEach(leader, "b", "c")
	if !follower.knowsDigest() || g.sameDigests(leader, follower) == 0 {
		t.Error("the follower has no digest, so it can't tell another log under the same log IDs")
	}
}

// TestDigestOfANewLeaderIsAdoptedBeforeItsAppend: it came before the follower knew of it. One
// that is asked for later could be of a later entry, and hide a difference before that.
func TestDigestOfANewLeaderIsAdoptedBeforeItsAppend(t *testing.T) {
	g, leader, follower := led(t, 3)
	g.submitEach(leader, "a")
	shared := leader.Status().LastLog
	g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == follower.id || p.Node == follower.id }
	follower.restart(withoutDigests)
	g.pass(5 * timeout)
	next := g.members[6-leader.id-follower.id]
	vote := codec.Vote{Leader: codec.LeaderID{Term: follower.Status().Vote.Leader.Term + 9, Node: next.id}, Committed: true}
	follower.tell(next, shared, false)
	if follower.round(); follower.knowsDigest() {
		t.Fatal("the follower takes a digest from a node that it doesn't follow")
	}
	follower.inbox.Packets = append(follower.inbox.Packets, codec.Packet{Node: next.id, Message: codec.Message{
		Kind: codec.MessageAppend, Group: 1, Vote: vote, Log: shared, Stream: 1,
	}})
	if follower.round(); follower.DigestAt(shared.Index) != leader.DigestAt(shared.Index) {
		t.Error("the follower has not adopted its leader's digest")
	}
}

// TestDigestOfARefusedLeaderIsNotAdopted: its vote is above the follower's, but a later leader has
// committed. With the digest of its other log, the follower would reject that leader.
func TestDigestOfARefusedLeaderIsNotAdopted(t *testing.T) {
	t.Run("a new one", func(t *testing.T) { testDigestOfARefusedLeader(t, false) })
	t.Run("one that was followed", func(t *testing.T) { testDigestOfARefusedLeader(t, true) })
}

func testDigestOfARefusedLeader(t *testing.T, wasFollowed bool) {
	g, sound, follower := led(t, 3)
	stale := g.members[6-sound.id-follower.id]
	g.submitEach(sound, "a")
	shared, term := sound.Status().LastLog, sound.Status().Vote.Leader.Term
	g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == follower.id || p.Node == follower.id }
	follower.restart(withoutDigests)
	g.pass(5 * timeout)
	if wasFollowed {
		vote := codec.Vote{Leader: codec.LeaderID{Term: term + 1, Node: stale.id}, Committed: true}
		follower.inbox.Packets = append(follower.inbox.Packets, codec.Packet{Node: stale.id, Message: codec.Message{
			Kind: codec.MessageHeartbeat, Group: 1, Vote: vote,
		}})
		follower.round()
	}
	newest := codec.LeaderID{Term: term + 2, Node: sound.id}
	follower.receiveFrom(sound.id, control.Committed{Entry: codec.LogID{Leader: newest, Index: shared.Index + 1}})
	follower.round()
	beginStream := func(from *member, term codec.Term, differs bool) {
		follower.tell(from, shared, differs)
		vote := codec.Vote{Leader: codec.LeaderID{Term: term, Node: from.id}, Committed: true}
		follower.inbox.Packets = append(follower.inbox.Packets, codec.Packet{Node: from.id, Message: codec.Message{
			Kind: codec.MessageAppend, Group: 1, Vote: vote, Log: shared, Stream: 9,
		}})
		follower.round()
	}
	if beginStream(stale, term+1, true); follower.knowsDigest() {
		t.Error("the follower takes a digest from a leader that it refuses")
	}
	if beginStream(sound, newest.Term, false); follower.divergedFrom(sound) || follower.Status().Leader != sound.id {
		t.Error("the follower rejects the sound leader")
	}
}

// TestDigestOfAnOlderOriginIsCorrected: a snapshot keeps the digest with which it was taken, and the
// stream of entries may go on after it.
func TestDigestOfAnOlderOriginIsCorrected(t *testing.T) {
	g, leader, follower := led(t, 3)
	g.submitEach(leader, "a")
	var origins []uint64
	g.lost = func(_ codec.NodeID, p *codec.Packet) bool {
		if p.Node == follower.id && control.Is(&p.Message) {
			if m, is := control.Decode(p).(control.Digest); is && m.WithAppends {
				origins = append(origins, m.Sum.Origin)
			}
		}
		return false
	}
	last := leader.Status().LastLog
	leader.SendSnapshotDigest(follower.id, last, control.LogDigest{Origin: 42, Digest: 7})
	leader.Send()
	g.submitEach(leader, "b")
	if want := leader.DigestAt(last.Index).Origin; len(origins) < 2 || origins[len(origins)-1] != want {
		t.Errorf("the follower gets digests of the origins %v, want %d last", origins, want)
	}
}
