package main

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// trio is three nodes without goroutines or clocks; the test runs each node's turns.
type trio struct {
	t     *testing.T
	nodes []*node
}

// link connects the nodes, except for one that is partitioned from the others.
func (c *trio) link(cut *node) {
	for _, from := range c.nodes {
		from.links = nil
		for _, to := range c.nodes {
			link := &to.queue
			if from == cut || to == cut {
				nowhere := newQueue()
				link = &nowhere
			}
			from.links = append(from.links, link)
		}
	}
}

// newTrio returns three nodes, with the first as leader.
func newTrio(t *testing.T, reading raft.ReadOnlyOption) *trio {
	c := &trio{t: t}
	for i := range 3 {
		log, err := openStorage(3, keepEntriesMax, "", func() uint64 { return 0 })
		if err != nil {
			t.Fatal(err)
		}
		n, err := newNode(peers.NodeConfig{ID: codec.NodeID(i + 1), Machine: peers.NewMachine(setting.Scenario{Clients: 1}, 0)}, log, reading)
		if err != nil {
			t.Fatal(err)
		}
		c.nodes = append(c.nodes, n)
	}
	c.link(nil)
	if err := c.nodes[0].raw.Campaign(); err != nil {
		t.Fatal(err)
	}
	c.settle()
	if !c.nodes[0].leading.Load() {
		t.Fatal("node 1 does not lead")
	}
	return c
}

func (c *trio) turn(n *node) {
	c.t.Helper()
	select {
	case <-n.ready:
	default:
	}
	if err := n.turn(); err != nil {
		c.t.Fatal(err)
	}
}

// settle runs turns until no node has work left.
func (c *trio) settle() {
	c.t.Helper()
	for again := true; again; {
		again = false
		for _, n := range c.nodes {
			c.turn(n)
		}
		for _, n := range c.nodes {
			again = again || len(n.ready) > 0
		}
	}
}

// put proposes an empty write to a node. The returned index is set once the write is answered.
func (c *trio) put(n *node) *codec.Index {
	c.t.Helper()
	index := new(codec.Index)
	err := n.ProposeAsync(nil, func(r contract.Result, err error) {
		if err != nil {
			c.t.Error(err)
		}
		*index = r.LogID.Index
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return index
}

func answered(r *round) bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// TestReadsAreConfirmedTogether checks that waiting reads share one request, confirmed by a quorum
// (by index) or by the leader alone (by lease), and that a later read is not served by an earlier
// request's response.
func TestReadsAreConfirmedTogether(t *testing.T) {
	for _, reading := range []raft.ReadOnlyOption{raft.ReadOnlySafe, raft.ReadOnlyLeaseBased} {
		c := newTrio(t, reading)
		leader := c.nodes[0]
		first, second := leader.join(), leader.join()
		c.turn(leader)
		byLease := reading == raft.ReadOnlyLeaseBased
		if first != second || answered(first) != byLease {
			t.Errorf("reads share a question: %v; answered without the others: %v, want %v", first == second, answered(first), byLease)
		}
		late := leader.join()
		for _, n := range c.nodes[1:] {
			c.turn(n)
		}
		if late == first || answered(late) {
			t.Error("a read is answered that nobody has asked for")
		}
		c.settle()
		if !answered(first) || !answered(late) || first.err != nil || late.err != nil {
			t.Errorf("answered: %v %v, %v %v", answered(first), first.err, answered(late), late.err)
		}
	}
}

// TestReadWaitsForItsIndex checks that a confirmed read is not answered until the entry at its
// index is applied.
func TestReadWaitsForItsIndex(t *testing.T) {
	c := newTrio(t, raft.ReadOnlySafe)
	leader := c.nodes[0]
	r := leader.join()
	c.turn(leader)
	next := leader.applied.Load() + 1
	leader.confirm([]raft.ReadState{{Index: next, RequestCtx: r.question()}})
	leader.answerReads()
	if answered(r) {
		t.Fatalf("answered at index %d, want %d", leader.applied.Load(), next)
	}
	index := c.put(leader)
	c.settle()
	if !answered(r) || r.err != nil || uint64(*index) != next || leader.Last() != *index {
		t.Errorf("answered: %v, %v; put at %d, applied up to %d, want %d", answered(r), r.err, *index, leader.Last(), next)
	}
}

// TestReadSeesWhatWasCommitted checks that a read sees a write that was committed but not yet
// applied when the read began.
func TestReadSeesWhatWasCommitted(t *testing.T) {
	for _, reading := range []raft.ReadOnlyOption{raft.ReadOnlySafe, raft.ReadOnlyLeaseBased} {
		c := newTrio(t, reading)
		leader := c.nodes[0]
		index := c.put(leader)
		c.turn(leader)
		c.turn(c.nodes[1]) // its response makes a quorum, and waits in the leader's inbox
		r := leader.join()
		seen := codec.Index(0)
		for !answered(r) {
			for _, n := range c.nodes {
				if c.turn(n); answered(r) {
					break
				}
			}
			seen = leader.Last()
		}
		if *index == 0 || seen < *index {
			t.Errorf("read index %d, want %d or more", seen, *index)
		}
	}
}

// TestDeposedLeaderIsNotRead checks that a partitioned leader, unaware that another node accepts
// writes, never answers reads from its stale state.
func TestDeposedLeaderIsNotRead(t *testing.T) {
	c := newTrio(t, raft.ReadOnlySafe)
	old := c.nodes[0]
	c.link(old)
	for !c.nodes[1].leading.Load() && !c.nodes[2].leading.Load() {
		c.nodes[1].raw.Tick()
		c.nodes[2].raw.Tick()
		c.settle()
	}
	leader := c.nodes[1]
	if !leader.leading.Load() {
		leader = c.nodes[2]
	}
	index := c.put(leader)
	c.settle()
	r := old.join()
	c.settle()
	if *index == 0 || !old.leading.Load() || answered(r) {
		t.Fatalf("put at %d; the old leader leads: %v, answers: %v", *index, old.leading.Load(), answered(r))
	}
	c.link(nil)
	leader.raw.Tick() // a heartbeat
	c.settle()
	if !answered(r) || !errors.Is(r.err, errNotLeading) {
		t.Errorf("answered: %v, %v, want %v", answered(r), r.err, errNotLeading)
	}
	later := old.join()
	c.settle()
	if !answered(later) || !errors.Is(later.err, errNotLeading) {
		t.Errorf("a follower was read: %v, %v", answered(later), later.err)
	}
}

// TestReadsNotOffered checks that the error names the requested read mode and the supported ones.
func TestReadsNotOffered(t *testing.T) {
	s := setting.Scenario{Nodes: 3, Clients: 1, Store: setting.StoreMemory, Net: setting.NetInproc, ReadRatio: 0.5, Read: setting.ReadFollower}
	_, err := open(t.Context(), s, target.Site{Dir: t.TempDir()})
	if want := "not supported: 50 % follower reads: this program reads on the leader, linearizable or by lease"; !errors.Is(err, measure.ErrUnsupported) || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
}
