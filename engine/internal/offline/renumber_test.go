package offline

import (
	"crypto/rand"
	"errors"
	"io"
	"maps"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// textMachine is a state machine that can only be restored and captured.
type textMachine struct {
	contract.StateMachine
	strings.Reader
}

func (m *textMachine) Snapshot() (contract.SnapshotSource, error) { return m, nil }
func (m *textMachine) Close() error                               { return nil }

func (m *textMachine) Restore(r io.Reader) error {
	text, err := io.ReadAll(r)
	m.Reset(string(text))
	return err
}

func renumberOn(disk vfs.FS, snapshotDir string) error {
	target := targetOn(disk, snapshotDir)
	log, err := wal.OpenSimulation(target.Log, wal.Simulation{FS: disk, Random: rand.Reader})
	if err != nil {
		return err
	}
	return errors.Join(target.Renumber(log, 2), log.Close())
}

// TestRenumberInterruptedAtEachStep: wherever the power fails, the next call completes the work.
func TestRenumberInterruptedAtEachStep(t *testing.T) {
	t.Parallel()
	for _, snapshotDir := range []string{"/new/snapshot", "/apart"} {
		fromExport, fromReader := vfs.NewMem(), vfs.NewMem()
		must(t, importOn(fromExport, snapshotDir, exportOf(t, 2, "two")))
		state := State{Group: 2, Machine: &textMachine{}, Reader: strings.NewReader("two"), At: 200}
		must(t, targetOn(fromReader, snapshotDir).Begin(fromReader, codec.Node{ID: 1}, []State{state}))
		renumber := func(disk vfs.FS) error { return renumberOn(disk, snapshotDir) }
		for name, disk := range map[string]*vfs.Mem{"an export": fromExport, "a reader": fromReader} {
			cuts := powerCuts(t, disk, renumber)
			for i := 0; i < len(cuts); i += testenv.Pick(13, 1) {
				cut := cuts[i]
				must(t, renumber(cut))
				if got := imported(t, cut.Crash(vfstest.LoseAll()), snapshotDir); len(got) != 1 || got[1] != "200 two" {
					t.Fatalf("from %s into %s, power cut %d: the repeated call leaves %v", name, snapshotDir, i, got)
				}
			}
		}
	}
}

// TestRenumberSparesTwoImports, even of one export.
func TestRenumberSparesTwoImports(t *testing.T) {
	t.Parallel()
	disk, two := vfs.NewMem(), exportOf(t, 2, "two")
	must(t, importOn(disk, "/apart", two, Export{Dir: two.Dir, Group: 1}))
	want := imported(t, disk, "/apart")
	must(t, renumberOn(disk, "/apart"))
	if got := imported(t, disk, "/apart"); !maps.Equal(got, want) {
		t.Errorf("the disk has %v, want %v", got, want)
	}
}
