package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestWitnessStandsInForALostNode: two nodes and a witness continue after the loss of either node,
// and the witness stores no entry data.
func TestWitnessStandsInForALostNode(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		c := testbed.Start(t, testbed.WithWitness(o))
		const secret = "which only ordinary members keep"
		for n := range 20 {
			c.Propose(fmt.Sprint(n, secret))
		}
		c.Agree(20)
		first := c.Leader()
		if first.NodeID() == 3 {
			t.Fatal("the witness leads")
		}
		second := 3 - first.NodeID()
		c.Close(second)
		for n := range 20 {
			if _, err := first.Propose(t.Context(), fmt.Append(nil, n, secret)); err != nil {
				t.Fatalf("put %d with a witness for the second node: %v", n, err)
			}
		}
		witness := c.Nodes[3]
		testbed.Until(t, "the witness to follow", func() bool {
			m := witness.Metrics()
			return m.Applied == first.Metrics().Applied
		})
		if err := witness.Trigger().Elect(); !errors.Is(err, engine.ErrMayNotCampaign) {
			t.Errorf("a witness told to campaign: %v", err)
		}
		if err := first.TransferLeadership(t.Context(), 3); !errors.Is(err, engine.ErrTransferTarget) {
			t.Errorf("a transfer to the witness: %v", err)
		}
		if o.Memory {
			return // a node that comes back needs its log
		}
		c.Open(second)
		c.Agree(40)
		c.Close(3)
		c.Open(3)
		c.Close(first.NodeID())
		c.Succeed([]codec.NodeID{second})
		c.Propose("the other one leads" + secret)
		if leader := c.Leader().NodeID(); leader != second {
			t.Errorf("node %d leads, want node %d", leader, second)
		}
		c.Close(3)
		holdsNothingOf(c, 3, secret)
	})
}

// holdsNothingOf fails if a closed node's directory contains the text.
func holdsNothingOf(c *testbed.Cluster, id codec.NodeID, text string) {
	c.T.Helper()
	holds := func(dir string) (found bool) {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			data, err := os.ReadFile(path)
			found = found || bytes.Contains(data, []byte(text))
			return err
		})
		if err != nil {
			c.T.Fatal(err)
		}
		return found
	}
	if holds(c.Configs[id].Dir) {
		c.T.Errorf("the directory of node %d holds entries", id)
	}
	if !holds(c.Configs[1].Dir) {
		c.T.Error("the text is in no directory: the test does not test what it is for")
	}
}

// TestWitnessIsAddedAndRemoved like any other node, and a quorum of witnesses is rejected.
func TestWitnessIsAddedAndRemoved(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Nodes = 1
		o = testbed.WithWitness(o)
		c := testbed.Start(t, o)
		c.Propose("0")
		second, third := c.Add(2), c.Add(3)
		c.Change(engine.AddVoter(second), engine.AddVoter(third))
		settled(c, c.Others(), 1, 2, 3)
		c.Propose("1")
		_, err := c.Leader().ChangeMembership(t.Context(), engine.SetQuorum(codec.QuorumSystem{
			Kind: codec.QuorumWeighted, Election: 3, Write: 2, Weights: []uint32{1, 1, 2},
		}))
		var alone *engine.WitnessQuorumError
		if !errors.As(err, &alone) || !errors.Is(err, engine.ErrMembership) {
			t.Errorf("a witness that could commit alone: %v", err)
		}
		c.Change(engine.Remove(3))
		c.Close(3)
		c.Propose("2")
		c.Agree(3)
	})
}

// TestNodeMustBeOpenedAsWhatItIs: an ordinary member needs a state machine, a witness must not have
// one, and the membership says which it is.
func TestNodeMustBeOpenedAsWhatItIs(t *testing.T) {
	t.Parallel()
	c := testbed.Start(t, testbed.Options{Nodes: 1, TCP: true, Cables: true, Adjust: func(cfg *engine.Config) { cfg.Witness = cfg.NodeID == 2 }})
	c.Cables.Disguised.Store(true) // else the leader finds out first
	second := c.Add(2)
	second.Witness = false
	if _, err := c.Leader().ChangeMembership(t.Context(), engine.AddLearner(second)); err != nil {
		t.Fatal(err)
	}
	node := c.Nodes[2]
	testbed.Within(t, "a witness that was made an ordinary member", node.Done())
	var as *engine.WitnessError
	if err := node.Err(); !errors.As(err, &as) || as.Member || !as.Opened || as.Node != 2 {
		t.Errorf("it stopped with %v, want a WitnessError", err)
	}
	if err := node.Close(); !errors.As(err, &as) {
		t.Errorf("Close: %v", err)
	}
	delete(c.Nodes, 2)
	cfg := c.Configs[2]
	if _, err := engine.Open(cfg, nil); !errors.As(err, &as) || !strings.Contains(err.Error(), "node 2 is an ordinary member") {
		t.Errorf("opened again: %v, want a WitnessError", err)
	}
	cfg.Witness = false
	c.Configs[2] = cfg
	c.Cables.Disguised.Store(false)
	c.Open(2)
	c.Propose("x")
	c.Agree(1)

	c.Cables.Disguised.Store(true)
	third := c.Add(3)
	third.Witness = true
	if _, err := c.Leader().ChangeMembership(t.Context(), engine.AddLearner(third)); err != nil {
		t.Fatal(err)
	}
	testbed.Within(t, "a node with a state machine that was made a witness", c.Nodes[3].Done())
	if err := c.Nodes[3].Err(); !errors.As(err, &as) || !as.Member || as.Opened {
		t.Errorf("it stopped with %v, want a WitnessError", err)
	}
	_ = c.Nodes[3].Close()
	delete(c.Nodes, 3)
}

// TestWitnessCantBeInitialized, since it could never lead the cluster.
func TestWitnessCantBeInitialized(t *testing.T) {
	t.Parallel()
	log := engine.MemoryLog()
	n, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "test", Listen: "127.0.0.1:0", Log: log, Witness: true, CloseTimeout: time.Second}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	m := codec.NewMembership(codec.OneLeaderPerTerm, codec.Node{ID: 1, Address: "127.0.0.1:1", Witness: true},
		codec.Node{ID: 2, Address: "127.0.0.1:2"}, codec.Node{ID: 3, Address: "127.0.0.1:3"})
	if err := n.Initialize(t.Context(), m); !errors.Is(err, engine.ErrMembership) || !strings.Contains(err.Error(), "is a witness") {
		t.Errorf("Initialize on a witness: %v", err)
	}
}

// TestWitnessIsAddedAsOne: a witness that is added as an ordinary member, or the reverse, is
// rejected with an error that names it, continues to run, and can be added correctly.
func TestWitnessIsAddedAsOne(t *testing.T) {
	for _, witness := range []bool{false, true} {
		testbed.Watched(t, func(t *testing.T) {
			c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Adjust: func(cfg *engine.Config) {
				testbed.ShortTimeouts(cfg)
				cfg.Witness = cfg.NodeID == 4 && witness
			}})
			leader, right := c.Leader(), c.Add(4)
			wrong := right
			wrong.Witness = !witness
			refused := func(call string, err error) {
				t.Helper()
				var kind *engine.WitnessError
				if !errors.As(err, &kind) || kind.Node != 4 || kind.Opened != witness || kind.Member == witness {
					t.Errorf("witness %v, %s: %v", witness, call, err)
				}
			}
			soon, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			c.Propose("before") // of which the new node has the content or not
			_, err := leader.ChangeMembership(soon, engine.AddVoter(wrong))
			refused("AddVoter", err)
			if now := leader.Membership(); has(now, 4) {
				t.Errorf("after that the members are %v", now.Nodes)
			}
			c.Change(engine.AddLearner(wrong))
			refused("WaitCaughtUp", leader.WaitCaughtUp(soon, 4))
			time.Sleep(time.Minute)
			if err := c.Nodes[4].Err(); err != nil {
				t.Errorf("it has ended: %v", err)
			}
			c.Propose("between")
			c.Change(engine.Remove(4))
			c.Change(engine.AddVoter(right))
			if _, err := c.Nodes[4].WaitLeader(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}
