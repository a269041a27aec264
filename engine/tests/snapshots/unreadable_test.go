package snapshots

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

func TestUnreadableSnapshotIsReplaced(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func(path string) error{
		"cut short":      func(path string) error { return os.Truncate(path, 100) },
		"empty":          func(path string) error { return os.Truncate(path, 0) },
		"deleted":        os.Remove,
		"folder deleted": func(path string) error { return os.RemoveAll(filepath.Dir(path)) },
		"no permission":  func(path string) error { return os.Chmod(path, 0) }, // harmless to root
		"reads fail": func(path string) error {
			if err := os.Remove(path); err != nil {
				return err
			}
			return os.Mkdir(path, 0o700)
		},
	} {
		for _, reader := range []string{"peer", "export"} {
			testbed.RunVirtually(t, name+"/"+reader, func(t *testing.T) {
				c := testbed.Start(t, testbed.Options{Nodes: 1, TCP: true, Machine: testbed.KeptMachine, Adjust: testbed.ManualSnapshots})
				c.Propose("a")
				c.Purge(1)
				files := c.SnapshotFiles(1)
				if len(files) != 1 {
					t.Fatalf("the snapshots are %q, want one", files)
				}
				if err := harm(files[0]); err != nil {
					t.Fatal(err)
				}
				if reader == "peer" {
					c.Change(engine.AddVoter(c.Add(2)))
				} else if _, err := c.Leader().Export(t.Context(), t.TempDir()); err != nil {
					t.Fatal(err)
				}
				c.Close(1)
				c.Open(1)
				c.ProposeOnce("b")
				c.WantStates("a", "b")
			})
		}
	}
}

// refusing is a writer that fails with an error.
type refusing struct{ err error }

func (w refusing) Write([]byte) (int, error) { return 0, w.err }

// TestErrorOfTheWriterSetsNothingAside: a pipe may return the error of whatever reads from it.
func TestErrorOfTheWriterSetsNothingAside(t *testing.T) {
	testbed.Virtually(t, testErrorOfTheWriterSetsNothingAside)
}

func testErrorOfTheWriterSetsNothingAside(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 1, TCP: true, Machine: testbed.KeptMachine, Adjust: testbed.ManualSnapshots})
	c.Propose("a")
	c.Purge(1)
	if _, err := c.Leader().WriteExport(t.Context(), refusing{codec.ErrCorrupt}); !errors.Is(err, codec.ErrCorrupt) {
		t.Fatalf("WriteExport returns %v, want the writer's error", err)
	}
	c.Close(1)
	if broken, _ := filepath.Glob(filepath.Join(c.Configs[1].Dir, "*", "*", "*.broken")); len(broken) > 0 {
		t.Errorf("intact snapshots were renamed: %q", broken)
	}
	c.Open(1)
	c.ProposeOnce("b")
	c.WantStates("a", "b")
}

func TestDeletedFolderIsCreatedAgain(t *testing.T) {
	testbed.Virtually(t, testDeletedFolderIsCreatedAgain)
}

func testDeletedFolderIsCreatedAgain(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 1, TCP: true, Machine: testbed.KeptMachine, Adjust: testbed.ManualSnapshots})
	c.Snapshot(1)
	if err := os.RemoveAll(filepath.Dir(c.SnapshotFiles(1)[0])); err != nil {
		t.Fatal(err)
	}
	c.Propose("a")
	_, _ = c.Leader().Trigger().Snapshot(t.Context()) // this one finds out
	c.Snapshot(1)
}
