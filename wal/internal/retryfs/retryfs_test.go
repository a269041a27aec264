package retryfs

import (
	"errors"
	"log/slog"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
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

// The log's writer and its reclaimer sync the same directory. Whichever gets the error, neither may
// report success.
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

// The error that means a held file leaves the disk in doubt if it comes from a write or a sync.
func TestOnlyCallsWithoutEffectAreRepeated(t *testing.T) {
	for op, want := range map[vfstest.Op]error{
		vfstest.OpCreate: nil, vfstest.OpTruncate: nil, vfstest.OpReadDir: nil,
		vfstest.OpWrite: syscall.EBUSY, vfstest.OpSync: syscall.EBUSY, vfstest.OpSyncDir: syscall.EBUSY,
	} {
		synctest.Test(t, func(t *testing.T) {
			below := vfstest.NewFault(vfs.NewMem())
			below.Inject(op, 1, vfstest.Fail, syscall.EBUSY)
			fsys := New(below, slog.New(slog.DiscardHandler), false)
			fsys.Start(nil)
			f, err := fsys.OpenFile("/file", os.O_CREATE|os.O_RDWR, 0o600)
			if err != nil {
				t.Fatal(err)
			}
			_, written := f.WriteAt([]byte("data"), 0)
			_, listed := fsys.ReadDir("/")
			err = errors.Join(written, listed, f.Truncate(1), f.Sync(), fsys.SyncDir("/"))
			if !errors.Is(err, want) || below.Injected() != 1 {
				t.Errorf("%v refused %d times: got %v, want %v", op, below.Injected(), err, want)
			}
		})
	}
}
