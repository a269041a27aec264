package snapshots

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/loopback"
)

const importedAt = 5_000_000_000

// beginWithState returns a cluster whose only node has imported a state.
func beginWithState(t *testing.T, o testbed.Options) *testbed.Cluster {
	t.Helper()
	o.TCP = true
	c := testbed.New(t, o)
	cfg := engine.Config{NodeID: 1, ClusterID: "test", Dir: filepath.Join(c.Dir, "1"), Listen: loopback.Address(t)}
	testbed.ShortTimeouts(&cfg)
	testbed.ManualSnapshots(&cfg)
	sm, _ := o.Machine(1)
	if err := engine.ImportState(cfg, sm, bytes.NewReader(testbed.ForeignState(t, "a", "b")), importedAt, cfg.Listen); err != nil {
		t.Fatal(err)
	}
	c.Configs[1] = cfg
	c.Open(1)
	return c
}

func TestImportState(t *testing.T) {
	t.Parallel()
	onDisk, _ := adopting(testbed.Options{})
	for name, o := range map[string]testbed.Options{"in memory": {Machine: testbed.KeptMachine}, "on disk": onDisk} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			c := beginWithState(t, o)
			c.Change(engine.AddVoter(c.Add(2))) // gets the snapshot of the import
			c.Snapshot(2)
			if at := c.Propose("c").LogID.Index; at <= importedAt || at > importedAt+20 {
				t.Errorf("the first write has index %d, want one just above %d", at, uint64(importedAt))
			}
			c.Change(engine.AddVoter(c.Add(3)))
			for id := range c.Configs {
				c.Close(id)
				c.Open(id)
			}
			c.Close(1)
			c.ProposeOnce("d")
			c.WantStates("a", "b", "c", "d")
		})
	}
}

// TestImportedClusterKeepsOthersOut: a node that was initialized or imported by mistake is not
// taken for an empty one.
func TestImportedClusterKeepsOthersOut(t *testing.T) {
	testbed.Virtually(t, testImportedClusterKeepsOthersOut)
}

func testImportedClusterKeepsOthersOut(t *testing.T) {
	c := beginWithState(t, testbed.Options{Machine: testbed.KeptMachine})
	leader := c.Leader()
	initialized := c.Add(2)
	if err := c.Nodes[2].Initialize(t.Context(), engine.NewMembership(initialized)); err != nil {
		t.Fatal(err)
	}
	cfg := c.Configs[1]
	cfg.NodeID, cfg.Dir, cfg.Listen = 3, t.TempDir(), loopback.Address(t)
	sm, _ := testbed.KeptMachine(3)
	if err := engine.ImportState(cfg, sm, bytes.NewReader(testbed.ForeignState(t, "x")), importedAt, cfg.Listen); err != nil {
		t.Fatal(err)
	}
	c.Configs[3] = cfg
	c.Open(3)
	for _, n := range []engine.Node{initialized, c.Node(3)} {
		if _, err := leader.ChangeMembership(t.Context(), engine.AddVoter(n)); !errors.As(err, new(*engine.OtherClusterError)) {
			t.Errorf("adding node %d: %v, want that it belongs to another cluster", n.ID, err)
		}
	}
}

func TestImportStateRefuses(t *testing.T) {
	t.Parallel()
	type call struct {
		cfg     engine.Config
		sm      engine.StateMachine
		state   io.Reader
		at      engine.Index
		address string
	}
	state, cutOff := testbed.ForeignState(t, "a"), errors.New("cut off")
	for want, change := range map[string]func(*call){
		"index 0":           func(c *call) { c.at = 0 },
		"want 1 to":         func(c *call) { c.at = 1 << 62 },
		"nil reader":        func(c *call) { c.state = nil },
		"host:port":         func(c *call) { c.address = "nowhere" },
		"not a Snapshotter": func(c *call) { c.sm = testbed.NewRegister() },
		"Adopter":           func(c *call) { c.sm = testbed.NewDiskRegister(&testbed.RegisterDisk{}) },
		"in Restore":        func(c *call) { c.state = strings.NewReader("no state") },
		"cut off":           func(c *call) { c.state = io.MultiReader(c.state, iotest.ErrReader(cutOff)) },
	} {
		sm, _ := testbed.KeptMachine(1)
		c := call{engine.Config{NodeID: 1, ClusterID: "test", Dir: t.TempDir(), Listen: "127.0.0.1:1"}, sm, bytes.NewReader(state), 7, "127.0.0.1:1"}
		change(&c)
		err := engine.ImportState(c.cfg, c.sm, c.state, c.at, c.address)
		if left, _ := os.ReadDir(c.cfg.Dir); err == nil || !strings.Contains(err.Error(), want) || len(left) > 0 {
			t.Errorf("got %v and the files %v, want %q and none", err, left, want)
		}
	}
}

func TestImportStateLeavesAnExistingNodeAlone(t *testing.T) {
	t.Parallel()
	o, disks := adopting(testbed.Options{})
	c := beginWithState(t, o)
	c.Propose("c")
	c.Snapshot(1)
	c.Close(1)
	mistyped := c.Configs[1]
	mistyped.Dir = t.TempDir()
	for _, cfg := range []engine.Config{c.Configs[1], mistyped} {
		sm, _ := o.Machine(1)
		err := engine.ImportState(cfg, sm, bytes.NewReader(testbed.ForeignState(t, "other")), 7, cfg.Listen)
		if !errors.Is(err, fs.ErrExist) || disks[1].Restores != 1 {
			t.Errorf("got %v after %d calls of Adopt, want a refusal after one", err, disks[1].Restores)
		}
	}
}
