package peers

import (
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/internal/origin"
)

// probingMember counts the probes that its table sends.
type probingMember struct {
	Member
	status consensus.Status
	probes int
}

func (m *probingMember) Status() *consensus.Status { return &m.status }
func (m *probingMember) Now() consensus.Instant    { return 0 }

func (m *probingMember) SendControl(_ codec.NodeID, c control.Message) {
	if _, is := c.(control.ClusterProbe); is {
		m.probes++
	}
}

// TestAppendAfterImportWithEqualLogID: a leader may have verified this node while it was empty,
// before it got another import with the same index from an earlier leader. If the leader's digest
// is lost, only the fingerprint tells them apart.
func TestAppendAfterImportWithEqualLogID(t *testing.T) {
	t.Parallel()
	m := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1}, codec.Node{ID: 2}, codec.Node{ID: 3})
	own, other := origin.FirstOfImport(&m, 1), origin.FirstOfImport(&m, 2)
	base := codec.LogBase{ID: origin.Import(9), Membership: codec.MembershipRecord{ID: own, Membership: m}}
	vote := codec.Vote{Leader: codec.LeaderID{Term: 2, Node: 2}, Committed: true}
	state := codec.LogState{Vote: vote, Base: base, Snapshot: base}
	core, err := consensus.New(consensus.Config{
		Node: 1, Group: 1, ElectionTimeoutMin: 2, ElectionTimeoutMax: 3, HeartbeatInterval: 1, WindowBytesMax: 1, WindowFramesMax: 1,
	}, state, 0)
	if err != nil {
		t.Fatal(err)
	}
	for name, reported := range map[string]codec.NodeID{"the same": own.Leader.Node, "another": other.Leader.Node, "no": 0} {
		member := &probingMember{status: core.Status()}
		table := Table{cfg: consensus.Config{Node: 1, Group: 1}, member: member, core: core, history: newHistory(core, false, &state)}
		table.noteFirstMembership(&base.Membership)
		leader := table.add(2)
		leader.trust.trusted, leader.level.phase, leader.cluster.fingerprint = true, levelAnnounced, uint64(reported)
		in := codec.Packet{Node: 2, Message: codec.Message{Kind: codec.MessageAppend, Group: 1, Vote: vote, Log: base.ID}}
		want := reported == own.Leader.Node
		if got := table.Admit(&in, &codec.FrameMeta{}); got != want || (member.probes == 0) != want {
			t.Errorf("a leader with %s fingerprint: admitted %v, with %d probes", name, got, member.probes)
		}
	}
}

// importedTable returns the table of node 1, which follows node 2 and holds only an import at an
// index. It has lost its digests.
func importedTable(t *testing.T, at codec.Index) *Table {
	t.Helper()
	m := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1}, codec.Node{ID: 2}, codec.Node{ID: 3})
	base := codec.LogBase{ID: origin.Import(at), Membership: codec.MembershipRecord{ID: origin.FirstOfImport(&m, 1), Membership: m}}
	state := codec.LogState{Vote: codec.Vote{Leader: codec.LeaderID{Term: 2, Node: 2}, Committed: true}, Base: base, Snapshot: base}
	cfg := consensus.Config{Node: 1, Group: 1, ElectionTimeoutMin: 2, ElectionTimeoutMax: 3, HeartbeatInterval: 1, WindowBytesMax: 1, WindowFramesMax: 1}
	core, err := consensus.New(cfg, state, 0)
	if err != nil {
		t.Fatal(err)
	}
	member := &probingMember{status: core.Status()}
	member.status.Leader = 2
	table := &Table{cfg: cfg, member: member, core: core, history: newHistory(core, false, &state)}
	table.noteFirstMembership(&base.Membership)
	return table
}

// TestDigestOfAnotherImportIsNotAdopted: with it, a node would take all logs of its own cluster for
// diverged.
func TestDigestOfAnotherImportIsNotAdopted(t *testing.T) {
	t.Parallel()
	for _, same := range []bool{true, false} {
		table := importedTable(t, 9)
		p := table.add(2)
		if p.cluster.fingerprint = table.fingerprint; !same {
			p.cluster.fingerprint++
		}
		table.compareDigest(p, control.Digest{Entry: origin.Import(9), Sum: RandomDigest(7)})
		if adopted := table.history.hasDigests(); adopted != same {
			t.Errorf("same fingerprint: %v; digest adopted: %v", same, adopted)
		}
	}
}

// TestVotesBetweenImports: a node with only an import refuses just those peers that could not
// replace it.
func TestVotesBetweenImports(t *testing.T) {
	t.Parallel()
	leader := codec.LeaderID{Term: 2, Node: 2}
	for name, c := range map[string]struct {
		kind     codec.MessageKind
		last     codec.LogID
		ifStored bool
	}{
		"an older import asks":        {codec.MessageVote, origin.Import(8), true},
		"one of the same age asks":    {codec.MessageVote, origin.Import(9), false},
		"one of the same age answers": {codec.MessageVoteReply, origin.Import(9), true},
		"a newer one asks":            {codec.MessageVote, origin.Import(10), true},
		"a short log asks":            {codec.MessageVote, codec.LogID{Leader: leader, Index: 9}, false},
		"a long log answers":          {codec.MessageVoteReply, codec.LogID{Leader: leader, Index: 10}, true},
	} {
		table := importedTable(t, 9)
		accepts := func(fingerprint uint64) bool {
			m := codec.Message{Kind: c.kind, Log: c.last}
			control.VoteInfo{Fingerprint: fingerprint}.AddTo(&m)
			return table.sameCluster(table.add(2), &m)
		}
		if !accepts(table.fingerprint ^ 1) {
			t.Errorf("%s: refused", name)
		}
		if accepts(^table.fingerprint) {
			t.Errorf("%s: accepted with another first membership", name)
		}
		table.baseStored = true
		if got := accepts(table.fingerprint ^ 1); got != c.ifStored {
			t.Errorf("%s: accepted %v by a log that begins at its import", name, got)
		}
	}
}

// allMembers is a store in which every node is a member.
type allMembers struct{ Store }

func (allMembers) IsMember(codec.NodeID) bool { return true }

// TestOtherImportIsNoLoss: the advice to lift a floor is only for nodes that may need it.
func TestOtherImportIsNoLoss(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		adjust func(*Table, *peer)
		want   codec.NodeID
	}{
		"another import":       {func(*Table, *peer) {}, 2},
		"the same import":      {func(t *Table, p *peer) { p.cluster.fingerprint = t.fingerprint }, 0},
		"the peer is gone":     {func(_ *Table, p *peer) { p.hello.disconnected = true }, 0},
		"the disk went back":   {func(t *Table, _ *peer) { t.disk.rolledBack = true }, 0},
		"the node has entries": {func(t *Table, _ *peer) { t.member.Status().LastLog.Leader = t.core.Vote().Leader }, 0},
	} {
		table := importedTable(t, 9)
		table.store = allMembers{}
		p := table.add(2)
		p.cluster.fingerprint = table.fingerprint ^ 1
		c.adjust(table, p)
		if got := table.OtherImport(); got != c.want {
			t.Errorf("%s: node %d, want %d", name, got, c.want)
		}
	}
}

// TestEntriesOnDifferentImportsStayApart: a candidate with only an import may ask a node that has
// entries on another one. Once it leads it has an entry too, and must not replace that node's log.
func TestEntriesOnDifferentImportsStayApart(t *testing.T) {
	t.Parallel()
	entry := codec.LogID{Leader: codec.LeaderID{Term: 2, Node: 2}, Index: 10}
	vote := codec.Vote{Leader: codec.LeaderID{Term: 3, Node: 3}, Committed: true}
	for _, kind := range []codec.MessageKind{codec.MessageAppend, codec.MessageHeartbeat, codec.MessageSnapshot} {
		for _, theirs := range []codec.LogID{origin.Import(5), origin.Import(20)} {
			table := importedTable(t, 9)
			member := table.member.(*probingMember)
			member.status.LastLog = entry
			p := table.add(3)
			p.trust.trusted = true
			p.level.phase, p.level.last = levelAnnounced, codec.LevelMin
			p.cluster = clusterState{fingerprint: table.fingerprint ^ 1, lastLog: theirs}
			in := codec.Packet{Node: 3, Message: codec.Message{Kind: kind, Group: 1, Vote: vote, Log: theirs}}
			if table.Admit(&in, &codec.FrameMeta{}) || member.probes != 1 {
				t.Errorf("%v at %v: want a refusal and a probe, got %d probes", kind, theirs, member.probes)
			}

			// A follower of an older version would accept it, so the leader holds it back as well.
			p.cluster.lastLog = entry
			if table.Outgoing(&consensus.Send{To: 3, Message: in.Message}) {
				t.Errorf("%v is sent to a node with entries on another import", kind)
			}

			p.cluster = clusterState{} // as after a restart
			if kind == codec.MessageAppend && table.Admit(&in, &codec.FrameMeta{}) {
				t.Errorf("an append after %v is admitted without a fingerprint", theirs)
			}
		}
	}
}
