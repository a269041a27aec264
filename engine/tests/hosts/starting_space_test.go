package hosts

import (
	"crypto/rand"
	"io"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal/vfs"
)

// slowVerify holds up the verification of one snapshot, as a file of gigabytes would.
type slowVerify struct {
	*fullUntilGone
	slow             atomic.Pointer[string]
	opens            atomic.Int32
	reached, release chan struct{}
}

func (f *slowVerify) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	// The first open reads the header, and the second is the verification in Pick.
	if p := f.slow.Load(); p != nil && *p == name && f.opens.Add(1) == 2 {
		close(f.reached)
		<-f.release
	}
	return f.fullUntilGone.OpenFile(name, flag, perm)
}

// holdStart opens group 2, and returns while that verifies the snapshot. finish completes the
// start.
func (f *slowVerify) holdStart(t *testing.T, h *engine.Host, snapshot string, sm engine.StateMachine) (finish func()) {
	f.slow.Store(&snapshot)
	var opening sync.WaitGroup
	opening.Go(func() {
		if _, err := h.Open(2, engine.GroupConfig{}, sm); err != nil {
			t.Error(err)
		}
	})
	<-f.reached
	return func() {
		close(f.release)
		opening.Wait()
	}
}

// A group that is verifying its newest snapshot gives up the older one, as a closed group does.
func TestStartingGroupGivesWay(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		cfg := loneConfig(t)
		disk := &slowVerify{fullUntilGone: &fullUntilGone{}, reached: make(chan struct{}), release: make(chan struct{})}
		cfg.SnapshotFS, cfg.SnapshotDir = disk, t.TempDir()
		taken := leaveTwoSnapshots(t, cfg)

		h := openLone(t, cfg)
		one := h.lead(1, nil)
		sm, _ := testbed.KeptMachine(0)
		defer disk.holdStart(t, h.Host, taken[1], sm)()
		disk.path.Store(&taken[0])
		h.check(testbed.Err(one.Propose(t.Context(), []byte("x"))))
		if _, err := one.Trigger().Snapshot(t.Context()); err != nil {
			t.Errorf("group 2's older snapshot did not give way: %v", err)
		}
	})
}

// bulky is a state machine whose snapshots are so large that they are deleted in steps.
type bulky struct{}

func (bulky) Apply([]engine.Entry, []engine.Result) error { return nil }
func (bulky) Snapshot() (engine.SnapshotSource, error)    { return bulky{}, nil }
func (bulky) WriteTo(w io.Writer) (int64, error)          { return io.CopyN(w, rand.Reader, 18<<20) }
func (bulky) Close() error                                { return nil }
func (bulky) Restore(r io.Reader) error                   { return testbed.Err(io.Copy(io.Discard, r)) }

// A group that is verifying its newest snapshot frees the space of one that it has begun to delete.
func TestStartingGroupFreesDeletedSnapshots(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		cfg := loneConfig(t)
		disk := &slowVerify{fullUntilGone: &fullUntilGone{}, reached: make(chan struct{}), release: make(chan struct{})}
		cfg.SnapshotFS, cfg.SnapshotDir = disk, t.TempDir()
		h := openLone(t, cfg)
		two := h.lead(2, bulky{})
		h.snapshot(two)
		h.snapshot(two)
		h.check(h.Close())
		taken, _ := filepath.Glob(filepath.Join(cfg.SnapshotDir, "2", "*.snapshot"))
		if len(taken) != 2 {
			t.Fatalf("snapshots %v, want two", taken)
		}

		cfg.SnapshotsKept = 1
		h = openLone(t, cfg)
		one := h.lead(1, nil)
		defer disk.holdStart(t, h.Host, taken[1], bulky{})()
		deleted, _ := filepath.Glob(filepath.Join(cfg.SnapshotDir, "2", "*.TEMP"))
		if len(deleted) != 1 {
			t.Fatalf("deleted snapshots %v, want one", deleted)
		}
		disk.path.Store(&deleted[0])
		h.check(testbed.Err(one.Propose(t.Context(), []byte("x"))))
		if _, err := one.Trigger().Snapshot(t.Context()); err != nil {
			t.Errorf("group 2's deleted snapshot did not give way: %v", err)
		}
	})
}
