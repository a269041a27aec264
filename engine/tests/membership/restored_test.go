package membership

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// backUp copies the directory of a node, which runs again afterwards. The returned function closes
// the node and puts the copy back.
func backUp(t *testing.T, c *testbed.Cluster, id codec.NodeID) (restore func()) {
	dir, backup := c.Configs[id].Dir, filepath.Join(t.TempDir(), "backup")
	c.Close(id)
	if err := os.CopyFS(backup, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	c.Open(id)
	return func() {
		c.AwaitApplied()
		c.Close(id)
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		if err := os.CopyFS(dir, os.DirFS(backup)); err != nil {
			t.Fatal(err)
		}
	}
}

func askReady(t *testing.T, node *engine.Raft) error {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	return node.Ready(ctx)
}

// A rolling restart must not go on to the next node while this one can't replace it in a quorum.
func TestRestoredNodeIsNotReadyBeforeTheVotersHaveReported(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Cables: true})
		others := c.Others(c.Leader().NodeID())
		back, third := others[0], others[1]
		restore := backUp(t, c, back)
		c.Propose("x")
		restore()
		c.Cables.Part([]codec.NodeID{back}, []codec.NodeID{third})
		c.Open(back)
		time.Sleep(10 * time.Second)
		err := askReady(t, c.Nodes[back])
		if want := fmt.Sprintf("voters [%d] have not", third); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Ready returns %v, want an error with %q", err, want)
		}
	})
}

// The copy names a voter that is gone. Only a snapshot can tell the node of its successor.
func TestNodeRestoredToBeforeAReplacementRecovers(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Machine: testbed.KeptMachine, Adjust: testbed.ManualSnapshots})
		others := c.Others(c.Leader().NodeID())
		back, replaced := others[0], others[1]
		restore := backUp(t, c, back)
		c.Change(engine.AddVoter(c.Add(4)), engine.Remove(replaced))
		c.Close(replaced)
		c.Fill(20)
		c.Purge(c.Others(back, replaced)...)
		restore()
		time.Sleep(time.Minute) // the leader forgets that the node has answered
		c.Open(back)
		time.Sleep(time.Minute)
		if err := askReady(t, c.Nodes[back]); err != nil {
			t.Error(err)
		}
	})
}

// Both followers are restored. The leader runs and accepts their connections, but its own take longer
// than an election.
func TestRestoredNodesWaitForAConnectedVoter(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Cables: true})
		running := c.Leader().NodeID()
		others := c.Others(running)
		restores := []func(){backUp(t, c, others[0]), backUp(t, c, others[1])}
		c.Propose("acknowledged")
		for _, restore := range restores {
			restore()
		}
		c.Cables.Silent.Store(true)
		for _, id := range others {
			c.Cables.CutOneWay(running, id)
			c.Open(id)
		}
		time.Sleep(5 * time.Second)
		for _, id := range others {
			if leader, known := c.Nodes[id].Leader(); known && leader.ID != running {
				t.Fatalf("node %d follows node %d, which lacks an acknowledged write", id, leader.ID)
			}
		}
		c.Cables.Heal()
		c.Propose("next")
		c.Agree(2)
	})
}

// The same voter never answers. Nothing was restored, so the other two must go on without it.
func TestSilentVoterHasOneTurn(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Cables: true})
		c.Cables.Silent.Store(true)
		for id := codec.NodeID(1); id <= 2; id++ {
			c.Cables.CutOneWay(3, id)
			c.Close(id)
		}
		c.Open(1)
		c.Open(2)
		time.Sleep(5 * c.Configs[1].ElectionTimeoutMax)
		if err := askReady(t, c.Nodes[1]); err != nil {
			t.Error(err)
		}
	})
}

// A rolling restart must not close the next node while this one still holds back its vote.
func TestStartedNodeIsReadyOnceItVotes(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 5})
		others := c.Others(c.Leader().NodeID())
		c.Close(others[0])
		c.Close(others[1])
		began := time.Now()
		c.Open(others[1])
		for askReady(t, c.Nodes[others[1]]) != nil && time.Since(began) < time.Minute {
			time.Sleep(time.Millisecond)
		}
		timeout := c.Configs[others[1]].ElectionTimeoutMin
		if took := time.Since(began); took < timeout || took > 2*timeout {
			t.Errorf("it is ready after %v, want just over %v", took, timeout)
		}
	})
}

// With a voter down, a witness can't do without a leader that restarts again and again.
func TestNeededLeaderReturnsWhileAVoterIsDown(t *testing.T) {
	const witness = 3
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Adjust: func(cfg *engine.Config) { cfg.Witness = cfg.NodeID == witness }})
		leader := c.Leader().NodeID()
		c.Close(c.Others(leader, witness)[0])
		for restart := range 4 {
			c.Close(leader)
			began := time.Now()
			c.Open(leader)
			c.Propose("x")
			if took, most := time.Since(began), 2*c.Configs[leader].ElectionTimeoutMax; took > most {
				t.Errorf("restart %d: a write after %v, want one within %v", restart, took, most)
			}
		}
	})
}
