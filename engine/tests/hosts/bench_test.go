package hosts

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// BenchmarkOpenGroups opens a host and its 1,000 groups, from 16 goroutines, after it was closed or
// killed. Each group has five entries of 1 KiB, and perhaps a snapshot.
func BenchmarkOpenGroups(b *testing.B) {
	const groups, workers = 1000, 16
	cfg := engine.Config{NodeID: 1, ClusterID: "test", Listen: "127.0.0.1:0"}
	each := func(do func(engine.GroupID) error) {
		var all sync.WaitGroup
		for worker := range engine.GroupID(workers) {
			all.Go(func() {
				for group := worker + 1; group <= groups; group += workers {
					if err := do(group); err != nil {
						b.Error(err)
					}
				}
			})
		}
		all.Wait()
	}
	open := func(dir string) (h *engine.Host, rafts []*engine.Raft) {
		cfg.Dir = dir
		h, err := engine.OpenHost(engine.HostConfig{Config: cfg})
		if err != nil {
			b.Fatal(err)
		}
		rafts = make([]*engine.Raft, groups+1)
		each(func(group engine.GroupID) (err error) {
			rafts[group], err = h.Open(group, engine.GroupConfig{}, &testbed.Blob{})
			return err
		})
		return h, rafts
	}
	for _, snapshots := range []bool{false, true} {
		dir := b.TempDir()
		h, rafts := open(filepath.Join(dir, "closed"))
		each(func(group engine.GroupID) error {
			r := rafts[group]
			if err := r.Initialize(b.Context(), engine.NewMembership(engine.Node{ID: 1, Address: h.Addr()})); err != nil {
				return err
			}
			if _, err := r.WaitLeader(b.Context()); err != nil {
				return err
			}
			for range 5 {
				if _, err := r.Propose(b.Context(), make([]byte, 1<<10)); err != nil {
					return err
				}
			}
			if !snapshots {
				return nil
			}
			_, err := r.Trigger().Snapshot(b.Context())
			return err
		})
		if err := os.CopyFS(filepath.Join(dir, "killed"), os.DirFS(cfg.Dir)); err != nil { // as a process that dies now leaves it
			b.Fatal(err)
		}
		if err := h.Close(); err != nil {
			b.Fatal(err)
		}
		for _, how := range []string{"closed", "killed"} {
			b.Run(fmt.Sprintf("snapshots=%v/%s", snapshots, how), func(b *testing.B) {
				for b.Loop() {
					b.StopTimer()
					to := filepath.Join(b.TempDir(), "copy")
					if err := os.CopyFS(to, os.DirFS(filepath.Join(dir, how))); err != nil {
						b.Fatal(err)
					}
					b.StartTimer()
					h, _ := open(to)
					b.StopTimer()
					if err := h.Close(); err != nil {
						b.Error(err)
					}
					b.StartTimer()
				}
			})
		}
	}
}
