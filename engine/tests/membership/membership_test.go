package membership

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// settled waits until the running nodes among these have a committed membership with one config and
// these voters.
func settled(c *testbed.Cluster, ids []codec.NodeID, voters ...codec.NodeID) {
	c.T.Helper()
	for _, id := range ids {
		if c.Nodes[id] != nil {
			c.AwaitMembership(id, fmt.Sprint("voters ", voters), func(m engine.EffectiveMembership) bool {
				return m.Committed && !m.Transient && len(m.Configs) == 1 && slices.Equal(m.Configs[0].Voters, voters)
			})
		}
	}
}

// TestClusterGrowsAndShrinks changes a cluster of one node to three voters and a learner, and back
// to another single node, by each kind of edit, with entries in between.
func TestClusterGrowsAndShrinks(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Nodes, o.Adjust = 1, testbed.LongTimeouts
		c := testbed.Start(t, o)
		total := 0
		put := func() {
			c.Propose(fmt.Sprint(total))
			total++
		}
		put()
		second, third, fourth := c.Add(2), c.Add(3), c.Add(4)
		id := c.Change(engine.AddVoter(second))
		if m := c.Leader().Membership(); m.LogID != id || !m.Committed || !m.IsVoter(2) {
			t.Errorf("after AddVoter returned %v the leader goes by %+v", id, m)
		}
		put()
		c.Change(engine.AddLearner(third), engine.AddLearner(fourth))
		if err := c.Leader().WaitCaughtUp(t.Context(), 3, 4); err != nil {
			t.Fatal(err)
		}
		if same := c.Change(engine.AddLearner(third)); same != c.Leader().Membership().LogID {
			t.Errorf("a change that changes nothing returned %v, want the log id of what is there", same)
		}
		for _, p := range c.Leader().Metrics().Peers {
			if p.Voter != (p.Node == 2) || !p.CaughtUp || !p.Streaming || p.WindowBytes <= 0 {
				t.Errorf("the leader sees its peer as %+v, want node 2 as a voter and the others as learners that have caught up", p)
			}
		}
		put()
		c.Change(engine.Promote(3))
		settled(c, c.Others(), 1, 2, 3)
		put()
		c.Agree(total)
		c.Change(engine.Demote(2), engine.Promote(4))
		settled(c, c.Others(), 1, 3, 4)
		put()
		c.Change(engine.ReplaceVoters(2, 4), engine.Remove(3))
		settled(c, []codec.NodeID{2, 4}, 2, 4)
		c.Close(3)
		put()
		c.Agree(total)
		c.Change(engine.Remove(1), engine.Remove(2))
		settled(c, []codec.NodeID{4}, 4)
		c.Close(1)
		c.Close(2)
		put()
		c.Agree(total)
		if m := c.Nodes[4].Metrics(); !m.Voter || m.Leader != 4 || len(m.Membership.Nodes) != 1 || len(m.Peers) != 0 {
			t.Errorf("metrics of the last node: %+v", m)
		}
	})
}

// TestAllVotersAreReplacedUnderLoad replaces all three voters in one call, while clients write.
func TestAllVotersAreReplacedUnderLoad(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.LongTimeouts
		c := testbed.Start(t, o)
		fourth, fifth, sixth := c.Add(4), c.Add(5), c.Add(6)
		load := startLoad(c, 4)
		load.await(100)
		c.Change(engine.AddVoter(fourth), engine.AddVoter(fifth), engine.AddVoter(sixth), engine.Remove(1), engine.Remove(2), engine.Remove(3))
		settled(c, []codec.NodeID{4, 5, 6}, 4, 5, 6)
		load.await(load.count() + 100)
		for id := codec.NodeID(1); id <= 3; id++ {
			c.Close(id)
		}
		load.await(load.count() + 100)
		load.stop()
		load.check()
	})
}

// load is a number of clients that write numbers at the current leader.
type load struct {
	c       *testbed.Cluster
	cancel  context.CancelFunc
	running sync.WaitGroup
	mu      sync.Mutex
	nodes   []*engine.Raft // to try
	changed chan struct{}
	acked   map[string]bool
	unknown map[string]bool
	errs    []error // that a put must not end with
}

// startLoad starts clients that run until stop, and know the nodes that run now.
func startLoad(c *testbed.Cluster, clients int) *load {
	ctx, cancel := context.WithCancel(c.T.Context())
	l := &load{c: c, cancel: cancel, acked: map[string]bool{}, unknown: map[string]bool{}, changed: make(chan struct{})}
	for _, id := range c.Others() {
		l.nodes = append(l.nodes, c.Nodes[id])
	}
	for client := range clients {
		l.running.Go(func() {
			at := client % len(l.nodes)
			for n := 0; ctx.Err() == nil; n++ {
				at = l.put(ctx, at, fmt.Sprintf("%d/%d", client, n))
			}
		})
	}
	return l
}

// put proposes until the answer is final, beginning with the node at a position, and returns the
// last position.
func (l *load) put(ctx context.Context, at int, data string) int {
	for ctx.Err() == nil {
		_, err := l.nodes[at].Propose(ctx, []byte(data))
		var unknown *engine.UnknownError
		var elsewhere *engine.NotLeaderError
		l.mu.Lock()
		switch {
		case err == nil:
			l.acked[data] = true
		case ctx.Err() != nil: // it was stopped
		case errors.As(err, &unknown):
			l.unknown[data] = true
		case !errors.As(err, &elsewhere) && !errors.Is(err, engine.ErrStopped):
			l.errs = append(l.errs, err)
		}
		close(l.changed)
		changed := make(chan struct{})
		l.changed = changed
		l.mu.Unlock()
		select { // virtual time passes only while all clients pause
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
		}
		if err == nil || unknown != nil {
			return at
		}
		named := -1
		if elsewhere != nil {
			named = slices.IndexFunc(l.nodes, func(n *engine.Raft) bool { return n.NodeID() == elsewhere.Leader.ID })
		}
		if at = named; named < 0 {
			// Nobody leads that this one knows of, and another one may name one that leads no more:
			// try any, once it knows of a leader or has had some time for it.
			at = rand.IntN(len(l.nodes))
			soon, cancel := context.WithTimeout(ctx, 5*time.Millisecond)
			_, _ = l.nodes[at].WaitLeader(soon)
			cancel()
		}
	}
	return at
}

func (l *load) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked)
}

// await waits until this many writes are acknowledged, as long as there is progress.
func (l *load) await(n int) {
	l.c.T.Helper()
	var timeout <-chan time.Time
	for before := -1; ; {
		l.mu.Lock()
		have, changed := len(l.acked), l.changed
		l.mu.Unlock()
		if have >= n {
			return
		}
		if have > before {
			before, timeout = have, time.After(20*time.Second)
		}
		select {
		case <-changed:
		case <-timeout:
			for id, node := range l.c.Nodes {
				l.c.T.Logf("node %d: %+v", id, node.Metrics())
			}
			l.c.T.Fatalf("%d of %d puts were acknowledged, and none for 20 s", have, n)
		}
	}
}

func (l *load) stop() {
	l.cancel()
	l.running.Wait()
}

// check proposes one more entry, then expects each acknowledged write once on every running node,
// and no write twice.
func (l *load) check() {
	t := l.c.T
	t.Helper()
	for _, err := range l.errs {
		t.Errorf("a put was answered with %v", err)
	}
	l.c.ProposeOnce("last")
	for _, id := range l.c.Others() {
		if l.c.Configs[id].Witness {
			continue
		}
		sm := l.c.Machines[id]
		testbed.Until(t, fmt.Sprintf("node %d to apply the last put", id), func() bool {
			sm.Mu.Lock()
			defer sm.Mu.Unlock()
			return len(sm.Datas) > 0 && sm.Datas[len(sm.Datas)-1] == "last"
		})
		seen := map[string]bool{}
		for _, data := range sm.Datas {
			if seen[data] {
				t.Errorf("node %d applied %q twice", id, data)
			}
			seen[data] = true
		}
		for data := range l.acked {
			if !seen[data] {
				t.Errorf("node %d lacks %q, which was acknowledged", id, data)
			}
		}
	}
}

// TestNewVoterAtACorrectedAddress: a call that added a voter at a wrong address succeeds with the
// right one.
func TestNewVoterAtACorrectedAddress(t *testing.T) {
	testbed.Virtually(t, testNewVoterAtACorrectedAddress)
}

func testNewVoterAtACorrectedAddress(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 1, TCP: true, Memory: true, Adjust: testbed.LongTimeouts})
	right := c.Add(2)
	wrong := right
	gone := c.Add(3)
	c.Close(3)
	wrong.Address = gone.Address
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- testbed.Err(c.Nodes[1].ChangeMembership(ctx, engine.AddVoter(wrong))) }()
	if _, err := c.Nodes[1].Wait(t.Context(), engine.MembershipHas(2)); err != nil {
		t.Fatal(err)
	}
	cancel()
	if err := <-done; !errors.As(err, new(*engine.StagedError)) {
		t.Fatalf("adding a voter at an address where nobody listens: %v", err)
	}
	c.Change(engine.AddVoter(right))
	settled(c, []codec.NodeID{1, 2}, 1, 2)
}

// TestNewVoterIsStaged: a node that can't be reached becomes a learner, not a voter, and the error
// says so. Repeated once the node is there, the call succeeds.
func TestNewVoterIsStaged(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Cables, o.Adjust = true, testbed.LongTimeouts
		c := testbed.Start(t, o)
		fourth := c.Add(4)
		c.Cables.Part([]codec.NodeID{4}, []codec.NodeID{1, 2, 3})
		before := c.Leader().Membership().LogID
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() {
			done <- testbed.Err(c.Leader().ChangeMembership(ctx, engine.AddVoter(fourth), engine.IfMembership(before)))
		}()
		if _, err := c.Leader().Wait(t.Context(), engine.MembershipHas(4)); err != nil {
			t.Fatal(err)
		}
		cancel()
		err := <-done
		var staged *engine.StagedError
		if !errors.As(err, &staged) || !errors.Is(err, context.Canceled) || !slices.Equal(staged.Learners, []codec.NodeID{4}) {
			t.Fatalf("adding a voter that is away: %v", err)
		}
		m := c.Leader().Membership()
		if _, member := m.Node(4); !member || m.IsVoter(4) {
			t.Fatalf("the staged node: %+v", m)
		}
		for n := range 50 {
			c.Propose(fmt.Sprint(n)) // the cluster goes on without it
		}
		if err := c.Leader().WaitCaughtUp(ctx, 4); !errors.Is(err, context.Canceled) {
			t.Errorf("waiting with a context that has ended: %v", err)
		}
		c.Change(engine.Remove(4)) // the one way that the error names; the other is the same call
		ctx, cancel = context.WithCancel(t.Context())
		go func() { done <- testbed.Err(c.Leader().ChangeMembership(ctx, engine.AddVoter(fourth))) }()
		if _, err := c.Leader().Wait(t.Context(), engine.MembershipHas(4)); err != nil {
			t.Fatal(err)
		}
		cancel()
		if err := <-done; !errors.As(err, &staged) || !errors.As(err, new(*engine.BehindError)) {
			t.Errorf("adding it again: %v", err)
		}
		go func() {
			_, err := c.Leader().ChangeMembership(t.Context(), engine.AddVoter(fourth))
			done <- err
		}()
		c.Cables.Heal()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		settled(c, c.Others(), 1, 2, 3, 4)
		c.Agree(50)
	})
}

// TestLearnerIsPromotedByItself: a learner with Promote set becomes a voter without another call.
func TestLearnerIsPromotedByItself(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Nodes, o.Adjust = 1, testbed.LongTimeouts
		c := testbed.Start(t, o)
		for n := range 20 {
			c.Propose(fmt.Sprint(n))
		}
		second := c.Add(2)
		second.Promote = true
		c.Change(engine.AddLearner(second))
		settled(c, c.Others(), 1, 2)
		m := c.Leader().Membership()
		if n, _ := m.Node(2); n.Promote {
			t.Error("the voter is still marked to be promoted")
		}
		c.Agree(20)
	})
}

// TestChangeWhoseContextEnds: the leader is cut off, so the change is appended but can't be
// committed.
func TestChangeWhoseContextEnds(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Cables, o.Adjust = true, testbed.LongTimeouts
		c := testbed.Start(t, o)
		c.Propose("x")
		leader := c.Leader()
		c.Cables.Part([]codec.NodeID{leader.NodeID()}, c.Others(leader.NodeID()))
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := leader.ChangeMembership(ctx, engine.Demote(leader.NodeID())); !errors.Is(err, context.Canceled) || engine.FateOf(err) != engine.FateNotDone {
			t.Errorf("with a context that has ended before: %v, want its error alone", err)
		}
		ctx, cancel = context.WithCancel(t.Context())
		defer cancel()
		other := c.Others(leader.NodeID())[0]
		before := leader.Membership().LogID
		fate := make(chan error, 1)
		go func() {
			_, err := leader.ChangeMembership(ctx, engine.Demote(other))
			fate <- err
		}()
		c.AwaitMembership(leader.NodeID(), "the change", func(m engine.EffectiveMembership) bool { return m.LogID != before })
		cancel()
		err := <-fate
		var unknown *engine.UnknownError
		if !errors.As(err, &unknown) || unknown.LogID != leader.Membership().LogID || !errors.Is(err, context.Canceled) {
			t.Errorf("a change that is appended and not committed: %v, want an UnknownError with its log id", err)
		}
		if m := leader.Membership(); m.Committed {
			t.Errorf("the leader takes its change for committed: %+v", m)
		}
		next := c.Succeed(c.Others(leader.NodeID()))
		c.Cables.Heal()
		want := next.Membership().LogID
		c.AwaitMembership(leader.NodeID(), "the change taken back", func(m engine.EffectiveMembership) bool { return m.LogID == want })
	})
}

// TestChangeWhoseLeaderIsDeposed: the caller gets an unknown outcome.
func TestChangeWhoseLeaderIsDeposed(t *testing.T) { testbed.Watched(t, testChangeWhoseLeaderIsDeposed) }

func testChangeWhoseLeaderIsDeposed(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Cables: true})
	c.Propose("x")
	leader := c.Leader()
	c.Cables.Part([]codec.NodeID{leader.NodeID()}, c.Others(leader.NodeID()))
	_, err := leader.ChangeMembership(t.Context(), engine.Demote(c.Others(leader.NodeID())[0]))
	var unknown *engine.UnknownError
	if !errors.As(err, &unknown) || !errors.Is(err, replica.ErrLostLeadership) {
		t.Fatalf("a deposed leader's change: %v, want an UnknownError", err)
	}
}

func TestChangeRefusals(t *testing.T) { testbed.Watched(t, testChangeRefusals) }

func testChangeRefusals(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	c.Propose("x")
	leader := c.Leader()
	at := leader.Membership().LogID
	weights := codec.QuorumSystem{Kind: codec.QuorumWeighted, Election: 3, Write: 3, Weights: []uint32{2, 2, 1}}
	for _, tt := range []struct {
		name    string
		changes []engine.Change
		is      error
		says    string
	}{
		{"promote a stranger", []engine.Change{engine.Promote(9)}, engine.ErrNotMember, "promote node 9"},
		{"demote a stranger", []engine.Change{engine.Demote(9)}, engine.ErrNotMember, "demote node 9"},
		{"remove a stranger", []engine.Change{engine.Remove(9)}, engine.ErrNotMember, "remove node 9"},
		{"move a stranger", []engine.Change{engine.SetNode(codec.Node{ID: 9})}, engine.ErrNotMember, "set node 9"},
		{"strangers as voters", []engine.Change{engine.ReplaceVoters(1, 9)}, engine.ErrNotMember, "voter 9"},
		{"a voter as a learner", []engine.Change{engine.AddLearner(codec.Node{ID: 2})}, engine.ErrMembership, "node 2 is a voter, want Demote"},
		{"nobody left", []engine.Change{engine.Remove(1), engine.Remove(2), engine.Remove(3)}, engine.ErrMembership, "no voters"},
		{"node 0", []engine.Change{engine.AddLearner(codec.Node{})}, engine.ErrMembership, "node 0 after node 0"},
		{"a long address", []engine.Change{engine.AddLearner(codec.Node{ID: 4, Address: strings.Repeat("x", 256)})}, engine.ErrMembership, "address of node 4 has 256 bytes"},
		{"a voter to promote", []engine.Change{engine.SetNode(codec.Node{ID: 2, Promote: true})}, engine.ErrMembership, "node 2 is marked for promotion"},
		{"a member that becomes a witness", []engine.Change{engine.SetNode(codec.Node{ID: 2, Witness: true})}, engine.ErrMembership, "node 2 has witness true, want false"},
		{"no thresholds", []engine.Change{engine.SetQuorum(codec.QuorumSystem{Kind: codec.QuorumFlexible})}, engine.ErrMembership, "thresholds 0 for elections"},
		{"quorums that miss each other", []engine.Change{engine.SetQuorum(codec.QuorumSystem{Kind: codec.QuorumFlexible, Election: 1, Write: 2})}, engine.ErrMembership, "have no voter in common"},
		{"weights of others", []engine.Change{engine.SetQuorum(weights), engine.Demote(3)}, engine.ErrMembership, "want a SetQuorum after this change in the same call"},
		{"no configs, then a quorum system", []engine.Change{engine.SetConfigs(), engine.SetQuorum(weights)}, engine.ErrMembership, "no voter configs"},
		{"no configs, then a voter", []engine.Change{engine.SetConfigs(), engine.AddVoter(codec.Node{ID: 4})}, engine.ErrMembership, "no voter configs"},
		{"no configs, then voters", []engine.Change{engine.SetConfigs(), engine.ReplaceVoters(1, 2)}, engine.ErrMembership, "no voter configs"},
		{"nil for a change", []engine.Change{engine.Demote(3), nil}, engine.ErrMembership, "change 2 of 2 is nil"},
		{"configs without their voters", []engine.Change{engine.SetConfigs(codec.MajorityConfig(1, 9))}, engine.ErrMembership, "voter 9 is not among the nodes"},
		{"another membership", []engine.Change{engine.Demote(3), engine.IfMembership(codec.LogID{Index: 77})}, nil, "the change expected T0-N0-77"},
		{"another membership, and no change", []engine.Change{engine.IfMembership(codec.LogID{Index: 77})}, nil, "the change expected T0-N0-77"},
	} {
		_, err := leader.ChangeMembership(t.Context(), tt.changes...)
		if err == nil || tt.is != nil && !errors.Is(err, tt.is) || !strings.Contains(err.Error(), tt.says) {
			t.Errorf("%s: %v, want one that says %q", tt.name, err, tt.says)
		}
		var changed *engine.ChangedError
		if tt.is == nil && !errors.As(err, &changed) {
			t.Errorf("%s: %v, want a ChangedError", tt.name, err)
		}
	}
	if m := leader.Membership(); m.LogID != at {
		t.Errorf("refused changes left %+v", m)
	}
	follower := c.Nodes[c.Others(leader.NodeID())[0]]
	var elsewhere *engine.NotLeaderError
	if _, err := follower.ChangeMembership(t.Context(), engine.Demote(1)); !errors.As(err, &elsewhere) {
		t.Errorf("on a follower: %v, want a NotLeaderError", err)
	}
	if err := follower.WaitCaughtUp(t.Context(), 1); !errors.As(err, &elsewhere) {
		t.Errorf("waiting on a follower: %v, want a NotLeaderError", err)
	}
	if err := leader.WaitCaughtUp(t.Context(), leader.NodeID(), 9); !errors.Is(err, engine.ErrNotMember) {
		t.Errorf("waiting for a stranger: %v", err)
	}
	c.Close(leader.NodeID())
	if _, err := leader.ChangeMembership(t.Context(), engine.Demote(1)); !errors.Is(err, engine.ErrStopped) {
		t.Errorf("on a closed node: %v", err)
	}
}

// TestSecondChangeIsRefusedWhileOneIsOpen: there can be only one at a time.
func TestSecondChangeIsRefusedWhileOneIsOpen(t *testing.T) {
	testbed.Watched(t, testSecondChangeIsRefusedWhileOneIsOpen)
}

func testSecondChangeIsRefusedWhileOneIsOpen(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true})
	c.Propose("x")
	leader := c.Leader()
	others := c.Others(leader.NodeID())
	c.Cables.Part([]codec.NodeID{leader.NodeID()}, others)
	first := make(chan error, 1)
	at := leader.Membership().LogID
	go func() {
		_, err := leader.ChangeMembership(t.Context(), engine.Demote(others[0]))
		first <- err
	}()
	c.AwaitMembership(leader.NodeID(), "the change", func(m engine.EffectiveMembership) bool { return m.LogID != at })
	if _, err := leader.ChangeMembership(t.Context(), engine.Demote(others[1])); !errors.Is(err, engine.ErrChangeInProgress) {
		t.Errorf("a second change: %v, want ErrChangeInProgress", err)
	}
	c.Cables.Heal()
	if err := <-first; err != nil {
		t.Error(err)
	}
	c.Change(engine.Promote(others[0]))
	settled(c, c.Others(), 1, 2, 3)
}

// TestSeveralConfigsAreNamedAsAWhole: with two configs, an edit of the voters is ambiguous.
func TestSeveralConfigsAreNamedAsAWhole(t *testing.T) {
	testbed.Watched(t, testSeveralConfigsAreNamedAsAWhole)
}

func testSeveralConfigsAreNamedAsAWhole(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	leader := c.Leader()
	all := leader.Membership().Configs[0]
	some := all
	some.Voters = []codec.NodeID{1, 2}
	c.Change(engine.SetConfigs(all, some))
	before := c.Leader().Membership()
	for name, change := range map[string]engine.Change{
		"SetQuorum": engine.SetQuorum(all.Quorum), "a new voter": engine.AddVoter(codec.Node{ID: 4, Address: "4"}), "ReplaceVoters": engine.ReplaceVoters(1, 2),
	} {
		_, err := c.Leader().ChangeMembership(t.Context(), change)
		if !errors.Is(err, engine.ErrMembership) || !strings.Contains(err.Error(), name+" is ambiguous with 2 voter configs, want SetConfigs") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if now := c.Leader().Membership(); now.LogID != before.LogID {
		t.Errorf("the membership is that of %v, want %v", now.LogID, before.LogID)
	}
}

// has reports whether a node is a member.
func has(m engine.EffectiveMembership, id engine.NodeID) bool {
	_, member := m.Node(id)
	return member
}
