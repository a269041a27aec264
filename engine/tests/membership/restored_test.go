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
