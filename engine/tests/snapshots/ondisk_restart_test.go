package snapshots

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

func TestOnDiskKeepsAnswersOfSessionsOverARestart(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		o, disks := testbed.OnDisks(testbed.Options{Nodes: 1, Adjust: testbed.ManualSnapshots})
		c := testbed.Start(t, o)
		state := engine.SessionState{ID: testbed.OpenSession(t, c.Leader()).ID(), Next: 2, Open: []uint64{1}}
		first := c.Retry(state, 1, "pay 5")
		if _, err := disks[1].Machine.Sync(); err != nil { // as a database does by itself
			t.Fatal(err)
		}
		c.Close(1)
		c.Open(1)
		if again := c.Retry(state, 1, "pay 5"); string(again.Data) != string(first.Data) || len(first.Data) == 0 {
			t.Errorf("the first answer was %q, the second is %q", first.Data, again.Data)
		}
		c.Once(1)
	})
}

// TestOldExportDoesNotShortenTheLog: the size of a state on disk may have grown since it was last
// written.
func TestOldExportDoesNotShortenTheLog(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		o, _ := testbed.OnDisks(testbed.Options{Nodes: 1, Adjust: func(cfg *engine.Config) {
			testbed.ManualSnapshots(cfg)
			cfg.Keep = engine.LogKeep{}
		}})
		c := testbed.Start(t, o)
		c.Propose("small")
		if _, err := c.Leader().Export(t.Context(), t.TempDir()); err != nil {
			t.Fatal(err)
		}
		for n := range 48 {
			c.Propose(fmt.Sprint(n, strings.Repeat("x", 64<<10)))
		}
		c.Snapshot(1)
		if purged := c.Leader().Metrics().Snapshots.Purged; purged.Index != 0 {
			t.Errorf("the log of 3 MiB was purged up to %v, although Keep allows 256 MiB", purged)
		}
	})
}

// closedFirst is a database that the program closes before the node.
type closedFirst struct{ *testbed.DiskRegister }

func (closedFirst) Sync() (engine.LogID, error) { panic("closed") }

func TestDatabaseMayBeClosedFirst(t *testing.T) {
	t.Parallel()
	node := testbed.OpenAloneIn(t, t.TempDir(), closedFirst{testbed.NewDiskRegister(&testbed.RegisterDisk{})}, nil)
	if _, err := testbed.OpenSession(t, node).Do(t.Context(), []byte("x")); err != nil {
		t.Fatal(err)
	}
	if err := node.Close(); err != nil {
		t.Error(err)
	}
}
