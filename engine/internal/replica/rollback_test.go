package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/wal"
)

// TestRolledBackNodeGivesNoVoteAtOnce: a node learns that its disk was rolled back, and is asked
// for a vote in the same round. It may have forgotten an entry that the candidate lacks, also if
// that led when the disk was copied.
func TestRolledBackNodeGivesNoVoteAtOnce(t *testing.T) {
	t.Parallel()
	for _, again := range []bool{false, true} {
		givesNoVoteAtOnce(t, again)
	}
}

func givesNoVoteAtOnce(t *testing.T, again bool) {
	g, leader, back := led(t, 3)
	g.lost = func(codec.NodeID, *codec.Packet) bool { return true }
	g.pass(5 * timeout) // nobody relies on the leader any more
	back.restart(func(*codec.LogState) {})
	g.pass(timeout / 50)
	candidate, down := g.members[6-leader.id-back.id], leader
	if again {
		candidate, down = down, candidate
	}
	g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == down.id || p.Node == down.id }
	for _, m := range g.members {
		m.inbox.Packets = nil
	}
	candidate.inbox.Requests = []Request{Command{&answers{}, consensus.Input{Kind: consensus.InputElect}}}
	candidate.round()
	back.round() // answers the pre-vote, since it does not know yet
	last := back.Status().LastLog
	last.Index++
	back.receiveFrom(candidate.id, control.StaleDisk{Remembered: control.Epoch{Number: 10, Term: last.Leader.Term, Index: last.Index}, Committed: last})
	candidate.round()
	if len(back.inbox.Packets) < 2 {
		t.Fatalf("%d packets arrive, want the warning and a request for a vote", len(back.inbox.Packets))
	}
	for range 5 {
		back.round()
		candidate.round()
	}
	g.pass(timeout / 10) // it learns where the candidate's log ends
	candidate.inbox.Requests = []Request{Command{&answers{}, consensus.Input{Kind: consensus.InputElect}}}
	g.pass(timeout / 10)
	if len(linesOf(back, lineNodeRolledBack)) != 1 {
		t.Error("the node did not learn that it was rolled back")
	}
	if role := candidate.Status().Role; role == consensus.Leader {
		t.Errorf("a node was elected by one that had just learned of its rollback; it led before: %v", again)
	}
}

// TestLateWordOfAnOldRun: an answer to a greeting of a node's last run arrives before the next one
// has begun.
func TestLateWordOfAnOldRun(t *testing.T) {
	t.Parallel()
	_, leader, follower := led(t, 3)
	follower.restart(func(*codec.LogState) {})
	follower.receiveFrom(leader.id, control.StaleDisk{Remembered: control.Epoch{Number: 1, Nonce: 1}})
	follower.round()
	if told := linesOf(follower, lineNodeRolledBack); len(told) != 0 {
		t.Errorf("it believes that its disk was rolled back: %+v", told)
	}
}

// TestToldNodeRemembersAtRestart: a node that knows that it has lost entries votes for no shorter
// log after a restart either.
func TestToldNodeRemembersAtRestart(t *testing.T) {
	t.Parallel()
	g, leader, back := led(t, 3)
	other := g.members[6-leader.id-back.id]
	g.pass(timeout)
	g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == other.id || p.Node == other.id }
	kept := back.Status().LastLog
	write := &answers{}
	leader.inbox.Requests = []Request{Barrier{write}}
	g.until("the entry is committed", func() bool { return len(write.errs) > 0 })
	entry := leader.Status().LastLog

	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		return from == other.id || p.Node == other.id || !p.Frame.IsZero()
	}
	back.MemoryGroup.Submit(&codec.LogWrite{Seq: back.written + 1, HasTruncate: true, Truncate: kept.Index})
	forget := func(state *codec.LogState) { state.Commit = min(state.Commit, kept.Index) }
	back.restart(forget)
	leader.inbox.Downs = []codec.NodeID{back.id}
	g.until("the node is told", func() bool { return len(linesOf(back, lineNodeRolledBack)) > 0 })

	g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == leader.id || p.Node == leader.id }
	for range 2 {
		back.notices = nil
		back.restart(forget)
		g.pass(10 * timeout)
		if back.Status().Role == consensus.Leader || other.Status().Role == consensus.Leader {
			t.Fatalf("a node leads without %v", entry)
		}
		if !back.Status().WentBack || len(linesOf(back, lineNodeRolledBack)) == 0 {
			t.Fatal("after a restart, the node does not say why it gives no vote")
		}
	}

	g.lost = nil
	g.until("the node has caught up", func() bool { return back.Status().Commit > entry.Index })
	g.pass(timeout)
	if floor := back.metadata.Floor(&codec.LogState{}); !floor.RolledBack.IsZero() {
		t.Errorf("the floor is still %v", floor.RolledBack)
	}
}

// TestLeaderStoresProgressInTime: what a member has acknowledged is stored before its disk can go
// back unnoticed.
func TestLeaderStoresProgressInTime(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(g *group, leader, follower *member){
		"the connection ends": func(_ *group, leader, follower *member) {
			leader.inbox.Downs = []codec.NodeID{follower.id}
			leader.round()
		},
		"the leadership ends": func(g *group, leader, _ *member) {
			g.lost = func(codec.NodeID, *codec.Packet) bool { return true }
			g.until("the leader steps down", func() bool { return leader.Status().Role != consensus.Leader })
		},
		"the leader is closed": func(_ *group, leader, _ *member) { leader.End(&leader.work) },
	} {
		g, leader, follower := led(t, 3)
		g.pass(timeout)
		leader.inbox.Requests = []Request{Barrier{&answers{}}}
		g.pass(timeout)
		end(g, leader, follower)
		if got, want := leader.metadata.Epoch(follower.id).Index, leader.Status().Commit; got != want {
			t.Errorf("%s: the leader has stored index %d for its follower, want %d", name, got, want)
		}
	}
}

// TestHelloBeforeTheMembership: a node that joins remembers the epoch of a peer that greeted it
// before it knew the members.
func TestHelloBeforeTheMembership(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == 3 && p.Node == 2 }
	g.pass(timeout / 10)
	joiner, epoch := g.members[2], control.Epoch{Number: 7, Nonce: 5}
	joiner.receiveFrom(3, control.Hello{Epoch: epoch})
	joiner.round()
	if got := joiner.metadata.Epoch(3); got != (control.Epoch{}) {
		t.Fatalf("it has stored the epoch %+v of a node that is no member", got)
	}
	g.lead()
	g.pass(timeout)
	if got := joiner.metadata.Epoch(3); got != epoch {
		t.Errorf("it remembers the epoch %+v, want %+v", got, epoch)
	}
}

// TestCommittedIsToldToAPeerThatDoesNotAsk: a restarted peer that learns this node's level from its
// request has none of its own.
func TestCommittedIsToldToAPeerThatDoesNotAsk(t *testing.T) {
	t.Parallel()
	g, leader, follower := led(t, 3)
	g.submit(leader, "x")
	g.pass(timeout)
	told := false
	g.lost = func(_ codec.NodeID, p *codec.Packet) bool {
		told = told || p.Node == follower.id && p.Message.Kind == codec.MessageCommitted
		return false
	}
	leader.receiveFrom(follower.id, control.Announce{Level: codec.LevelMin})
	leader.round()
	if !told {
		t.Error("the peer is not told the last committed entry")
	}
}

// toldByNode3 restarts members 1 and 2 of a group, and has member 3 tell them that they were rolled
// back and where its log ends, given their last entry. Member 3 reports that end, and says nothing
// else.
func toldByNode3(t *testing.T, end func(last codec.LogID) codec.LogID, lost func(*codec.Packet) bool) *group {
	g, leader, _ := led(t, 3)
	g.submit(leader, "x")
	g.pass(timeout)
	last := leader.Status().LastLog
	g.lost = func(codec.NodeID, *codec.Packet) bool { return true }
	g.pass(5 * timeout)
	for _, id := range []codec.NodeID{1, 2} {
		m := g.members[id]
		m.restart(func(state *codec.LogState) { state.Commit = last.Index })
		g.pass(timeout / 50)
		m.receiveFrom(3, control.Announce{Level: codec.LevelMin})
		m.receiveFrom(3, control.StaleDisk{Remembered: control.Epoch{Number: 10}, Committed: end(last)})
		m.round()
	}
	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		if p.Node == 3 && p.Message.Kind == codec.MessageVote {
			reply := p.Message
			reply.Kind, reply.Status = codec.MessageVoteReply, codec.StatusRefused
			reply.Vote, reply.Log = codec.Vote{Leader: end(last).Leader}, end(last)
			asker := g.members[from]
			asker.inbox.Packets = append(asker.inbox.Packets, codec.Packet{Node: 3, Message: reply})
		}
		return from == 3 || p.Node == 3 || lost(p)
	}
	g.pass(10 * timeout)
	return g
}

func otherEntryAt(last codec.LogID) codec.LogID {
	return codec.LogID{Leader: codec.LeaderID{Term: 50, Node: 3}, Index: last.Index}
}

func otherEntryAfter(last codec.LogID) codec.LogID {
	last.Index++
	return otherEntryAt(last)
}

func nothingLost(*codec.Packet) bool { return false }

func digestsLost(p *codec.Packet) bool {
	if !control.Is(&p.Message) {
		return false
	}
	_, is := control.Decode(p).(control.Digest)
	return is
}

func (g *group) firstTwoLed() bool {
	return g.members[1].Status().Role == consensus.Leader || g.members[2].Status().Role == consensus.Leader
}

// The proof must not depend on digests, since a witness has none.
func TestAbandonedLogSetsNoFloor(t *testing.T) {
	t.Parallel()
	g := toldByNode3(t, otherEntryAt, digestsLost)
	if !g.firstTwoLed() {
		t.Fatalf("no leader: %s", g.members[1].PublishedStatus().Why())
	}
	for _, id := range []codec.NodeID{1, 2} {
		if floor := g.members[id].metadata.Floor(&codec.LogState{}).RolledBack; !floor.IsZero() {
			t.Errorf("node %d keeps the floor %v", id, floor)
		}
	}
}

// The other groups of a host may have lost entries, whatever the peer's log is worth in this one.
func TestAbandonedLogStillTellsAHost(t *testing.T) {
	t.Parallel()
	g := toldByNode3(t, otherEntryAt, digestsLost)
	m := g.members[1]
	m.metadata.Registry().SetGroups([]codec.GroupID{1, 2})
	before, _ := m.metadata.Rollbacks()
	m.receiveFrom(3, control.StaleDisk{Remembered: control.Epoch{Number: 20}})
	m.round()
	if after, _ := m.metadata.Rollbacks(); before != 0 || after != 1 {
		t.Errorf("the count of rollbacks went from %d to %d, want from 0 to 1", before, after)
	}
}

// A node with an abandoned log answers each Hello with the same report, since it will always
// remember more entries.
func TestRepeatedReportBeginsNoEpoch(t *testing.T) {
	t.Parallel()
	g := toldByNode3(t, otherEntryAt, nothingLost)
	m := g.members[1]
	epoch := m.metadata.Epoch(m.id)
	for range 3 {
		m.receiveFrom(3, control.StaleDisk{Remembered: control.Epoch{Number: 10, Index: 1000}})
		g.pass(timeout)
	}
	if now := m.metadata.Epoch(m.id); now != epoch || len(linesOf(m, lineNodeRolledBack)) != 1 {
		t.Errorf("the epoch went from %+v to %+v, with the notices %+v", epoch, now, linesOf(m, lineNodeRolledBack))
	}
}

func TestRollbackOfAPeerIsReportedOnce(t *testing.T) {
	t.Parallel()
	_, leader, follower := led(t, 3)
	for range 3 {
		leader.receiveFrom(follower.id, control.RolledBack{Epoch: control.Epoch{Number: 11, Nonce: 1}})
		leader.round()
	}
	if notices := eventsOf[contract.DiskWentBack](leader); len(notices) != 1 {
		t.Errorf("got the notices %+v, want one", notices)
	}
}

func TestFloorOfALongerLogStaysUntilLifted(t *testing.T) {
	t.Parallel()
	g := toldByNode3(t, otherEntryAfter, nothingLost)
	first := g.members[1]
	floor := otherEntryAfter(first.Status().LastLog)
	if why := first.PublishedStatus().Why(); g.firstTwoLed() || !strings.Contains(why, floor.String()) {
		t.Fatalf("a node leads without %v, or the reason lacks it: %s", floor, why)
	}
	for _, id := range []codec.NodeID{1, 2} {
		m := g.members[id]
		m.inbox.Requests = []Request{LiftFloor{&answers{}}}
		m.round()
		m.restart(func(*codec.LogState) {})
	}
	g.until("a leader", g.firstTwoLed)
}

// TestLongerAbandonedLogIsFoundOut: its node answers a committed entry with its own entry there.
// Versions up to 0.9 answer only a digest, and a witness has none to send.
func TestLongerAbandonedLogIsFoundOut(t *testing.T) {
	t.Parallel()
	for _, asks := range []func(*codec.Packet) bool{digestsLost, isCommitted} {
		g := toldByNode3(t, otherEntryAfter, nothingLost)
		ours := g.members[1].Status().LastLog
		g.lost = func(from codec.NodeID, p *codec.Packet) bool {
			if p.Node == 3 && asks(p) {
				g.members[from].receiveFrom(3, control.Committed{Entry: otherEntryAt(ours)})
			}
			return from == 3 || p.Node == 3
		}
		g.until("a leader", g.firstTwoLed)
	}
}

func isCommitted(p *codec.Packet) bool { return p.Message.Kind == codec.MessageCommitted }

func TestOtherCommittedEntryIsAnswered(t *testing.T) {
	t.Parallel()
	g, leader, follower := led(t, 3)
	g.submit(leader, "x")
	g.pass(timeout)
	committed, answers := leader.Status().LastLog, 0
	g.lost = func(_ codec.NodeID, p *codec.Packet) bool {
		if isCommitted(p) && control.Decode(p) == (control.Committed{Entry: committed}) {
			answers++
		}
		return false
	}
	other := control.Committed{Entry: otherEntryAt(committed)}
	for i, c := range []struct {
		message control.Message
		answers int
	}{
		{control.Digest{Entry: other.Entry, Sum: leader.DigestAt(committed.Index), WithAppends: true}, 1},
		{other, 1},
		{other, 0}, // it may be the answer to that answer
		{control.Hello{Epoch: leader.metadata.Epoch(follower.id)}, 0},
		{other, 1},
	} {
		answers = 0
		leader.receiveFrom(follower.id, c.message)
		leader.round()
		if answers != c.answers {
			t.Errorf("message %d, %+v, has %d answers, want %d", i, c.message, answers, c.answers)
		}
	}
}

// TestRestoredLeaderIsNotElectedByALaggard: the leader loses an entry that it committed with one
// follower, which tells it so. The other follower never had the entry, and would vote for it.
func TestRestoredLeaderIsNotElectedByALaggard(t *testing.T) {
	t.Parallel()
	g, leader, holder := led(t, 3)
	laggard := g.members[6-leader.id-holder.id]
	g.submit(leader, "x")
	g.pass(timeout)
	kept := leader.Status().LastLog
	g.lost = without(laggard)
	g.submit(leader, "y")
	g.until("the follower knows of the commit", func() bool { return holder.Status().Commit > kept.Index })

	leader.MemoryGroup.Submit(&codec.LogWrite{Seq: leader.written + 1, HasTruncate: true, Truncate: kept.Index})
	leader.restart(func(state *codec.LogState) { state.Commit = kept.Index })
	g.until("the node is told", func() bool { return leader.PublishedStatus().BelowFloor })
	g.lost = without(holder)
	for _, when := range []string{"at once", "after a restart"} {
		g.pass(10 * timeout)
		if leader.Status().Role == consensus.Leader || laggard.Status().Role == consensus.Leader {
			t.Fatalf("%s, a node leads without %v", when, holder.Status().LastLog)
		}
		leader.restart(func(state *codec.LogState) { state.Commit = kept.Index })
	}

	leader.inbox.Requests = []Request{LiftFloor{&answers{}}}
	g.until("a leader after the floor was lifted", func() bool { return laggard.PublishedStatus().Leader.ID != 0 })
}

// without loses all packets from and to a member.
func without(m *member) func(codec.NodeID, *codec.Packet) bool {
	return func(from codec.NodeID, p *codec.Packet) bool { return from == m.id || p.Node == m.id }
}

// restoredBesideLeader returns three members. back was restored to before an entry that it had
// committed with the leader, and has been told so. It does not hear the third member.
func restoredBesideLeader(t *testing.T) (g *group, leader, back, third *member) {
	g, leader, back = led(t, 3)
	third = g.members[6-leader.id-back.id]
	g.pass(timeout)
	kept := back.Status().LastLog
	g.lost = without(third)
	g.submit(leader, "x")
	back.MemoryGroup.Submit(&codec.LogWrite{Seq: back.written + 1, HasTruncate: true, Truncate: kept.Index})
	back.restart(func(state *codec.LogState) { state.Commit = kept.Index })
	leader.inbox.Downs = []codec.NodeID{back.id}
	g.until("the node is told", func() bool { return len(linesOf(back, lineNodeRolledBack)) > 0 })
	return g, leader, back, third
}

// TestLeadersWordIsNotEnough: the silent voter may have elected a later leader with the restored
// one.
func TestLeadersWordIsNotEnough(t *testing.T) {
	t.Parallel()
	for name, remedy := range map[string]func(g *group, back *member){
		"the voter returns":   func(g *group, _ *member) { g.lost = nil },
		"the floor is lifted": func(_ *group, back *member) { back.inbox.Requests = []Request{LiftFloor{&answers{}}} },
	} {
		g, leader, back, third := restoredBesideLeader(t)
		commit := leader.Status().Commit
		leader.inbox.Requests = []Request{Barrier{&answers{}}}
		g.pass(10 * timeout)
		if s := leader.Status(); s.Commit != commit || s.Role == consensus.Leader {
			t.Fatalf("the leader went on with a node that does not know its own votes: %+v", s)
		}
		if why := back.PublishedStatus().Why(); !strings.Contains(why, fmt.Sprintf("voters [%d] have not", third.id)) {
			t.Errorf("the reason does not name the silent voter: %s", why)
		}
		remedy(g, back)
		g.until("a commit after "+name, func() bool { return back.Status().Commit > commit })
	}
}

// TestRemovalOfTheSilentVoterEndsNoWait: the leader that proposes it may be a deposed one.
func TestRemovalOfTheSilentVoterEndsNoWait(t *testing.T) {
	t.Parallel()
	g, leader, back, _ := restoredBesideLeader(t)
	commit := leader.Status().Commit
	pair := codec.NewMembership(codec.SeveralLeadersPerTerm,
		codec.Node{ID: leader.id, Address: fmt.Sprint("node ", leader.id)}, codec.Node{ID: back.id, Address: fmt.Sprint("node ", back.id)})
	if err := leader.metadata.Complete(&pair); err != nil {
		t.Fatal(err)
	}
	leader.inbox.Requests = []Request{Command{&answers{}, consensus.Input{Kind: consensus.InputChange, Membership: &pair}}}
	g.until("the node has the change", func() bool { return back.Status().MemberAt.Index > commit })
	g.pass(10 * timeout)
	if leader.Status().Commit != commit || !back.table.AwaitsReports() {
		t.Errorf("the commit index went from %d to %d", commit, leader.Status().Commit)
	}
}

// TestLiftedFloorKeepsReportedVotes: an operator gives up entries, not the promises to later
// leaders.
func TestLiftedFloorKeepsReportedVotes(t *testing.T) {
	t.Parallel()
	g, leader, back, _ := restoredBesideLeader(t)
	later := codec.Vote{Leader: codec.LeaderID{Term: 40, Node: leader.id}}
	leader.restart(func(state *codec.LogState) { state.Vote = later })
	back.restart(func(*codec.LogState) {})
	g.pass(timeout / 5)
	back.inbox.Requests = []Request{LiftFloor{&answers{}}}
	back.round()
	if vote := back.Status().Vote; vote != later {
		t.Errorf("the vote is %v, want %v", vote, later)
	}
}

// TestSilentVotersMustNotElectEither: they can't commit with the restored node, but may have won a
// term with its vote.
func TestSilentVotersMustNotElectEither(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 4)
	first := g.firstMembership()
	first.Configs[0].Quorum = codec.QuorumSystem{Kind: codec.QuorumFlexible, Election: 2, Write: 3}
	g.members[1].inbox.Requests = []Request{Initialize{Caller: &answers{}, Membership: first}, Command{&answers{}, consensus.Input{Kind: consensus.InputElect}}}
	g.pass(2 * timeout)
	g.lost = without(g.members[4])
	back := g.members[2]
	back.restart(func(*codec.LogState) {})
	g.pass(timeout / 50)
	back.receiveFrom(1, control.StaleDisk{Remembered: control.Epoch{Number: 10}})
	g.pass(timeout / 2)
	if silent := back.table.Unreported(); !back.table.AwaitsReports() || !slices.Equal(silent, []codec.NodeID{4}) {
		t.Errorf("the node waits: %v, for %v; want it to wait for node 4", back.table.AwaitsReports(), silent)
	}
}

// TestVoterThatWasNeverMetIsAsked: followers need no connection to each other before that.
func TestVoterThatWasNeverMetIsAsked(t *testing.T) {
	t.Parallel()
	g, leader, back, third := restoredBesideLeader(t)
	back.log = wal.NewMemory()
	back.restart(func(*codec.LogState) {})
	if err := back.metadata.Registry().Verify(leader.id, leader.log.Incarnation()); err != nil {
		t.Fatal(err)
	}
	asked := false
	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		asked = asked || (from == back.id && p.Node == third.id && p.Message.Stamp >= 1<<62)
		return without(third)(from, p)
	}
	back.inbox.Requests = []Request{Initialize{Caller: &answers{}, Membership: g.firstMembership()}}
	g.pass(timeout / 50)
	back.receiveFrom(leader.id, control.StaleDisk{Remembered: control.Epoch{Number: 10}})
	g.until("the voter is asked", func() bool { return asked })
}

// A leader may stay, or be elected again and again, by voters that are too few to commit.
func TestFloorIsReportedBesideALeader(t *testing.T) {
	t.Parallel()
	_, _, back, _ := restoredBesideLeader(t)
	if s := back.PublishedStatus(); s.Leader.ID == 0 || !s.BelowFloor {
		t.Errorf("the leader is %d, and the node is below a floor: %v; want both", s.Leader.ID, s.BelowFloor)
	}
}

// TestRestoredNodeRecallsItsVote: the node may have voted for the candidate, which can still win.
func TestRestoredNodeRecallsItsVote(t *testing.T) {
	t.Parallel()
	g, leader, back, third := restoredBesideLeader(t)
	g.pass(timeout / 5)
	forgotten := codec.Vote{Leader: codec.LeaderID{Term: leader.Status().Vote.Leader.Term + 5, Node: third.id}}
	third.restart(func(state *codec.LogState) { state.Vote = forgotten })
	back.syncing = true
	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		return without(third)(from, p) && without(leader)(from, p)
	}
	g.pass(timeout / 5)
	if vote := back.Status().Vote; vote != forgotten {
		t.Fatalf("the vote is %v, want %v", vote, forgotten)
	}
	stored := func() codec.LogID { return back.metadata.Floor(&codec.LogState{}).RolledBack }
	if stored() != consensus.MoreThanAny {
		t.Errorf("the stored floor is %v before the vote is durable", stored())
	}
	back.syncing, back.flushed = false, back.written
	g.until("the floor is gone", func() bool { return stored().IsZero() })
}

// TestReportOfAnEarlierProcessDoesNotCount: it may be older than the votes that were lost.
func TestReportOfAnEarlierProcessDoesNotCount(t *testing.T) {
	t.Parallel()
	g, _, back, third := restoredBesideLeader(t)
	var reports []codec.Packet
	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		late := from == third.id && p.Node == back.id
		if late && p.Message.Kind == codec.MessageVoteReply {
			reports = append(reports, codec.Packet{Node: from, Message: p.Message})
		}
		return late
	}
	g.until("the voter reports", func() bool { return len(reports) > 0 })
	back.restartWith(func(c *Config) { c.Life++ })
	g.pass(timeout / 50)
	back.inbox.Packets = append(back.inbox.Packets, reports[0])
	g.pass(timeout)
	if got := back.table.Unreported(); !slices.Equal(got, []codec.NodeID{third.id}) {
		t.Errorf("the node waits for %v, want %d", got, third.id)
	}
}

// TestStrayLogDoesNotBarANodesElection: a node of an earlier cluster reports an entry that
// contradicts the committed ones, and no digest can settle the matter. The node that hears this
// can never get that entry, and is the only one that can be elected.
func TestStrayLogDoesNotBarANodesElection(t *testing.T) {
	t.Parallel()
	for _, longer := range []bool{false, true} {
		g, stray, m := led(t, 3)
		g.submit(stray, "x")
		g.pass(timeout)
		last := m.Status().LastLog
		g.lost = func(from codec.NodeID, p *codec.Packet) bool { return without(stray)(from, p) || digestsLost(p) }
		m.restart(func(state *codec.LogState) { state.Commit = last.Index })
		if longer {
			m.receiveFrom(stray.id, control.Committed{Entry: otherEntryAfter(last)})
		}
		m.receiveFrom(stray.id, control.Committed{Entry: otherEntryAt(last)})
		g.until("the node leads", func() bool { return m.Status().Role == consensus.Leader })
	}
}

// A longer log can't be told from a real loss if its node falls silent after its report.
func TestUnconfirmedReportBarsElectionUntilFloorIsLifted(t *testing.T) {
	t.Parallel()
	g, stray, m := led(t, 3)
	g.submit(stray, "x")
	g.pass(timeout)
	last := m.Status().LastLog
	g.lost = without(stray)
	m.restart(func(state *codec.LogState) { state.Commit = last.Index })
	m.receiveFrom(stray.id, control.Committed{Entry: otherEntryAfter(last)})
	hasLeader := func() bool { return m.Status().Leader != 0 && m.Status().Leader != stray.id }
	g.pass(20 * timeout)
	if floor, _ := m.table.Floor(); hasLeader() || floor.Entry != otherEntryAfter(last) {
		t.Fatalf("got leader %d and floor %v, want no leader and the reported entry", m.Status().Leader, floor.Entry)
	}
	m.inbox.Requests = []Request{LiftFloor{&answers{}}}
	g.until("a leader is elected", hasLeader)
}

// TestCopyFromBeforeTheFirstLeaderHeedsALongerLog, although nobody can prove the restore (rule 13
// of package peers).
func TestCopyFromBeforeTheFirstLeaderHeedsALongerLog(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	g.lost = func(_ codec.NodeID, p *codec.Packet) bool {
		return p.Message.Kind == codec.MessageVote && !p.Message.Log.IsZero()
	}
	for _, m := range g.members {
		m.inbox.Requests = []Request{Initialize{Caller: &answers{}, Membership: g.firstMembership()}}
	}
	g.pass(2 * timeout)
	g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == 3 || p.Node == 3 }
	longer := codec.LogID{Leader: codec.LeaderID{Term: 5, Node: 3}, Index: 4}
	for _, id := range []codec.NodeID{1, 2} {
		m := g.members[id]
		m.restart(func(*codec.LogState) {})
		m.receiveFrom(3, control.Hello{Epoch: m.metadata.Epoch(3), LastLog: longer})
	}
	for range 40 {
		if g.pass(timeout / 10); g.firstTwoLed() {
			t.Fatalf("a node leads without %v", longer)
		}
	}
	g.until("a leader, once node 3 is out of reach", g.firstTwoLed)
}
