package wal

import (
	"crypto/rand"
	"errors"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
)

// heldFolder is a file system whose syncs of the segment directory wait for their result.
type heldFolder struct {
	vfs.FS
	holds   atomic.Bool
	results chan error
}

func (h *heldFolder) SyncDir(name string) error {
	if h.holds.Load() && filepath.Base(name) == segmentFolder {
		if err := <-h.results; err != nil {
			return err
		}
	}
	return h.FS.SyncDir(name)
}

// The batch that fills a segment does not wait for the name of the next one, and the batch after it
// does.
func TestOnlyTheNextBatchWaitsForTheDirectory(t *testing.T) {
	for _, result := range []error{nil, syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			fsys := &heldFolder{FS: vfs.NewMem(), results: make(chan error)}
			cfg := testConfig("node")
			l, err := OpenSimulation(cfg, Simulation{FS: fsys, Random: rand.Reader})
			if err != nil {
				t.Fatal(err)
			}
			var flushed atomic.Uint64
			g, _ := openGroup(t, l, 1, func(seq uint64, _ error) { flushed.Store(seq) })
			submit := func(i codec.Index, size int) {
				f := makeFrame(t, 1, codec.LeaderID{Term: 1, Node: 1}, i, codec.EntryNormal, make([]byte, size))
				g.Submit(&codec.LogWrite{Seq: uint64(i), Frame: f, Commit: i - 1})
				synctest.Wait()
			}
			fsys.holds.Store(true)
			submit(1, 1)
			submit(2, cfg.SegmentBytes)
			submit(3, 1)
			if got := flushed.Load(); got != 2 {
				t.Errorf("while the directory is synced, write %d is durable, want 2", got)
			}
			fsys.holds.Store(false)
			fsys.results <- result
			synctest.Wait()
			if got := flushed.Load(); (got == 3) != (result == nil) {
				t.Errorf("after a sync with the result %v, write %d is durable", result, got)
			}
			if err := l.Close(); !errors.Is(err, result) {
				t.Errorf("Close: %v, want %v", err, result)
			}
		})
	}
}
