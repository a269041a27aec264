package snapshots

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// versioned is a register in one of two versions, which reach different states and answer
// differently.
type versioned struct {
	testbed.KeptRegister
	other bool
}

func (s *versioned) Apply(entries []engine.Entry, results []engine.Result) error {
	err := s.KeptRegister.Apply(entries, results)
	for i := range results {
		if s.other {
			results[i].Data = append(results[i].Data, '!')
		}
	}
	return err
}

// Digest implements [Digester].
func (s *versioned) Digest() uint64 {
	s.Register.Mu.Lock()
	defer s.Register.Mu.Unlock()
	digest := uint64(len(s.Hashes))
	if digest > 0 {
		digest += uint64(s.Hashes[digest-1]) << 32
	}
	if s.other {
		digest *= 3
	}
	return digest
}

// versions gives each node a register. Those in others run another version of it when they are
// opened.
func versions(o testbed.Options, by engine.Comparison, others *sync.Map) testbed.Options {
	before := o.Adjust
	o.Adjust = func(cfg *engine.Config) {
		if before != nil {
			before(cfg)
		}
		cfg.Compare = by
	}
	o.Machine = func(id codec.NodeID) (engine.StateMachine, *testbed.Register) {
		_, other := others.Load(id)
		sm := &versioned{KeptRegister: testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}}, other: other}
		return sm, &sm.Register
	}
	return o
}

// eachComparison runs a test with results and with digests.
func eachComparison(t *testing.T, test func(t *testing.T, by engine.Comparison)) {
	for _, by := range []engine.Comparison{engine.CompareResults, engine.CompareDigests} {
		t.Run(by.String(), func(t *testing.T) { test(t, by) })
	}
}

// withholds waits until a node withholds its state, and checks that it keeps running.
func withholds(c *testbed.Cluster, id codec.NodeID) *engine.DivergedError {
	c.T.Helper()
	n := c.Nodes[id]
	var diverged *engine.DivergedError
	testbed.Until(c.T, fmt.Sprint("node ", id, " to withhold its state"), func() bool {
		return n.Metrics().Withheld && errors.As(n.Ready(c.T.Context()), &diverged)
	})
	if diverged.Node != id || engine.ClassOf(diverged) != engine.ClassBroken || n.Err() != nil {
		c.T.Fatalf("node %d is not ready with %v, and has stopped with %v", id, diverged, n.Err())
	}
	return diverged
}

// compared writes, and waits until each node has agreed with another record.
func compared(c *testbed.Cluster) {
	c.T.Helper()
	before := map[codec.NodeID]uint64{}
	for id, n := range c.Nodes {
		before[id] = n.Metrics().Agreed
	}
	c.Propose("compared")
	for id, n := range c.Nodes {
		if _, err := n.Wait(c.T.Context(), engine.When("a comparison", func(m engine.Metrics) bool { return m.Agreed > before[id] })); err != nil {
			c.T.Fatalf("node %d: %v", id, err)
		}
	}
}

// TestNodeWithAnotherStateMachineWithholds, while the other two continue.
func TestNodeWithAnotherStateMachineWithholds(t *testing.T) {
	eachComparison(t, func(t *testing.T, by engine.Comparison) {
		testbed.Watched(t, func(t *testing.T) {
			const odd = codec.NodeID(2)
			others := &sync.Map{}
			others.Store(odd, true)
			c := testbed.Start(t, versions(testbed.Options{Nodes: 3, Memory: true}, by, others))
			told := testbed.Events(t, c.Leader(), engine.EventStatesDiverged)
			at := c.Propose("a").LogID.Index
			if e := withholds(c, odd); e.First > at || e.Last < at {
				t.Errorf("the states parted with entry %d; the node says %v", at, e)
			}
			if e := testbed.AwaitEvent(t, told, testbed.AnyEvent[engine.StatesDiverged]); e.Alone != odd {
				t.Errorf("the leader tells %+v, node %d is alone", e, odd)
			}
			c.Propose("b")
			c.Agree(2)
		})
	})
}

// TestLeaderIsNotOutvoted: clients have got its results. Its followers are not ready instead.
func TestLeaderIsNotOutvoted(t *testing.T) {
	eachComparison(t, func(t *testing.T, by engine.Comparison) {
		testbed.Watched(t, func(t *testing.T) {
			others := &sync.Map{}
			others.Store(codec.NodeID(1), true)
			c := testbed.Start(t, versions(testbed.Options{Nodes: 3, Memory: true}, by, others))
			c.Propose("a")
			time.Sleep(time.Minute)
			for id, n := range c.Nodes {
				if err := n.Ready(t.Context()); n.Err() != nil || errors.As(err, new(*engine.DivergedError)) == (id == 1) {
					t.Errorf("node %d has stopped with %v, and Ready returns %v", id, n.Err(), err)
				}
			}
		})
	})
}

// TestTwoNodesThatDifferGoOn: it is unknown which of them is right, and each logs that once.
func TestTwoNodesThatDifferGoOn(t *testing.T) {
	eachComparison(t, func(t *testing.T, by engine.Comparison) {
		testbed.Watched(t, func(t *testing.T) {
			others := &sync.Map{}
			others.Store(codec.NodeID(2), true)
			c := testbed.Start(t, versions(testbed.Options{Nodes: 2, Memory: true}, by, others))
			told := map[codec.NodeID]*engine.EventStream{1: testbed.Events(t, c.Nodes[1], engine.EventStatesDiverged), 2: testbed.Events(t, c.Nodes[2], engine.EventStatesDiverged)}
			c.Propose("a")
			for id, s := range told {
				if e := testbed.AwaitEvent(t, s, testbed.AnyEvent[engine.StatesDiverged]); e.Alone != 0 {
					t.Errorf("node %d tells %+v", id, e)
				}
				soon, cancel := context.WithTimeout(t.Context(), time.Minute)
				if e, err := s.Next(soon); err == nil {
					t.Errorf("node %d tells it again: %+v", id, e)
				}
				cancel()
			}
			c.Propose("b")
			c.Agree(2)
		})
	})
}

// brisk makes nodes elect quickly, and take no snapshots by themselves.
func brisk(cfg *engine.Config) {
	testbed.ManualSnapshots(cfg)
	cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = 200*time.Millisecond, 240*time.Millisecond
}

// TestRestartWithAnotherStateMachine: a node restarts with another version, from a snapshot and a
// few later entries. It notices that although there are no more writes.
func TestRestartWithAnotherStateMachine(t *testing.T) {
	t.Parallel()
	eachComparison(t, func(t *testing.T, by engine.Comparison) {
		testbed.Virtually(t, func(t *testing.T) {
			others := &sync.Map{}
			c := testbed.Start(t, versions(testbed.Options{Nodes: 3, Adjust: brisk}, by, others))
			for n := range 20 {
				c.Propose(fmt.Sprint(n))
			}
			c.Agree(20)
			for id := range c.Nodes {
				c.Snapshot(id)
			}
			c.Propose("behind")
			last := c.Propose("the snapshot").LogID.Index
			c.Agree(22)
			compared(c)
			odd := c.Others(c.Leader().NodeID())[0]
			c.Close(odd)
			others.Store(odd, true)
			c.Open(odd)
			if e := withholds(c, odd); e.First > last {
				t.Errorf("the node says %v, its states parted up to entry %d", e, last)
			}
			c.Close(odd)
			others.Delete(odd)
			c.Open(odd) // by its own snapshot, which the right version wrote
			compared(c)
			c.Propose("all go on")
			c.Agree(25)
		})
	})
}

// TestSameStateMachinesAgree, whatever their history: repeated commands in sessions, snapshots
// taken or installed, restored states, restarts, changes of leader.
func TestSameStateMachinesAgree(t *testing.T) {
	t.Parallel()
	eachComparison(t, func(t *testing.T, by engine.Comparison) {
		testbed.Virtually(t, func(t *testing.T) {
			o := versions(testbed.Options{Nodes: 3, Adjust: brisk}, by, &sync.Map{})
			c := testbed.Start(t, o)
			var told []*engine.EventStream
			listen := func(id codec.NodeID) { told = append(told, testbed.Events(t, c.Nodes[id], engine.EventStatesDiverged)) }
			for id := range c.Nodes {
				listen(id)
			}
			for round := range 3 {
				session := c.OpenSession()
				for n := range 5 {
					c.Propose(fmt.Sprint("round ", round, ", entry ", n))
				}
				for range 2 {
					c.Retry(engine.SessionState{ID: session, Next: 2, Open: []uint64{1}}, 1, "once")
				}
				away := c.Others(c.Leader().NodeID())[round%2]
				c.Close(away)
				c.Propose("while one is away")
				for id := range c.Nodes {
					c.Snapshot(id) // behind which its log is purged: who was away gets one
				}
				c.Propose("behind the snapshot")
				c.Open(away)
				listen(away)
				compared(c)
				if _, err := c.Leader().Restore(t.Context(), bytes.NewReader(testbed.ForeignState(t, "another", "state"))); err != nil {
					t.Logf("restore: %v", err) // where the leader has changed
				}
				c.Propose("behind the restore")
				if err := c.Leader().TransferLeadership(t.Context(), 0); err != nil {
					t.Logf("transfer: %v", err)
				}
				c.Propose("with another leader")
				compared(c)
			}
			for _, s := range told {
				s.Close()
				for {
					e, err := s.Next(t.Context())
					if err != nil {
						break
					}
					t.Errorf("the same state machines differ: %+v", e)
				}
			}
			for id, n := range c.Nodes {
				if err := n.Err(); err != nil {
					t.Errorf("node %d stopped: %v", id, err)
				}
			}
		})
	})
}

// TestDigestsNeedADigester: Open rejects CompareDigests for a state machine without digests.
func TestDigestsNeedADigester(t *testing.T) {
	t.Parallel()
	_, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "test", Log: engine.MemoryLog(), Listen: "127.0.0.1:0", Compare: engine.CompareDigests}, testbed.NewRegister())
	const want = "config: Compare is digests, want a state machine that is a Digester, which *testbed.Register is not, or CompareResults"
	if _, is := err.(*engine.ConfigError); !is || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
}
