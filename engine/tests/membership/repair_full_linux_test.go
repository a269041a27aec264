//go:build root

package membership

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/repair"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/loopdisk"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// mountSmall mounts a small file system in memory until the test ends.
func mountSmall(t *testing.T, dir string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("full disk: needs root, to mount a small one")
	}
	must(t, os.MkdirAll(dir, 0o700))
	err := loopdisk.Run("mount", "-t", "tmpfs", "-o", "mode=700,size=4m", "tmpfs", dir)
	if err != nil {
		t.Skip("full disk: can't mount a small one:", err)
	}
	t.Cleanup(func() { must(t, loopdisk.Unmount(dir)) })
}

// TestStartOnAFullDisk: the data volume has no free byte in the middle of a repair, or just after
// it. Old data gives way. If there is none, the start fails with the cause.
func TestStartOnAFullDisk(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ begun, finished, host bool }{
		"before the marker":   {},
		"after the marker":    {begun: true},
		"after the last step": {begun: true, finished: true},
		"as a host":           {begun: true, finished: true, host: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			mountSmall(t, dir)
			if !c.begun { // so that the log's spare files make no room for the marker
				mountSmall(t, filepath.Join(dir, "2", "wal"))
			}
			j := newJoining(t, 3, 3)
			j.adjust = func(i int, cfg *engine.Config) {
				cfg.SegmentBytes = 256 << 10
				cfg.WALWrites = wal.WritesAuto // selects the real disk; a modeled one always reports room
				if i == 2 {
					cfg.Dir = filepath.Join(dir, "2")
				}
			}
			cfg := j.config(2)
			must(t, os.Symlink(cfg.Dir, j.data(2))) // for flip
			for i := range 3 {
				j.startKept(i)
			}
			j.await()
			for written := range 2 { // one snapshot can go
				testbed.Until(t, "a leader to accept a proposal", func() bool {
					return slices.ContainsFunc(j.nodes, func(r *engine.Raft) bool {
						return testbed.Err(r.Propose(t.Context(), make([]byte, 200<<10))) == nil
					})
				})
				j.sms[2].Await(t, written+1)
				must(t, testbed.Err(j.nodes[2].Trigger().Snapshot(t.Context())))
			}
			j.stop(2)
			j.flip(2)
			files := repair.Node{FS: vfs.OS{}, Dir: cfg.Dir}
			if c.begun {
				must(t, files.Begin(time.Now(), repair.Reason{Cause: "test"}))
			}
			if c.finished {
				must(t, testbed.Err(files.Finish()))
			}
			err := os.WriteFile(filepath.Join(dir, "ballast"), make([]byte, 4<<20), 0o600)
			if !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("filling the disk: %v", err)
			}

			empty := cfg
			empty.Dir = filepath.Join(dir, "empty")
			err = j.fails(empty)
			if !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("with nothing to delete: %v, want the full disk", err)
			}
			if !c.host {
				j.startKept(2)
				_ = j.nodes[2].Close() // the state of the cluster may not fit
				j.nodes[2] = nil
				return
			}
			h, err := engine.OpenHost(engine.HostConfig{Config: cfg})
			must(t, err)
			must(t, h.Close())
		})
	}
}
