package retryfs

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/wal/vfs"
)

// reportsOnce is a file system whose first directory sync waits for its result. All others succeed.
type reportsOnce struct {
	vfs.FS
	syncs  atomic.Int32
	result chan error
}

func (r *reportsOnce) SyncDir(string) error {
	if r.syncs.Add(1) == 1 {
		return <-r.result
	}
	return nil
}

// The log's writer and its reclaimer sync the same directory. Whichever gets the error, neither may report success.
func TestFailedDirectorySyncReachesEveryCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		below := &reportsOnce{result: make(chan error)}
		fsys := New(below, slog.New(slog.DiscardHandler), true)
		results := make(chan error, 3)
		for range 2 {
			// Goroutine: syncs once; awaited through results.
			go func() { results <- fsys.SyncDir("wal") }()
			synctest.Wait()
		}
		below.result <- syscall.EIO
		results <- fsys.SyncDir("wal")
		for range 3 {
			if err := <-results; !errors.Is(err, syscall.EIO) {
				t.Errorf("a sync during or after the failed one returns %v, want EIO", err)
			}
		}
		if err := errors.Join(fsys.SyncDir("other"), fsys.Close()); err != nil {
			t.Errorf("another directory: %v", err)
		}
	})
}
