package snapshot

import (
	"errors"
	"io/fs"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/wal/vfs"
)

// syncingFS calls a function before each sync of a file, with the number of that sync.
type syncingFS struct {
	vfs.FS
	syncs  atomic.Int32
	before func(n int32) error
}

func (s *syncingFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := s.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return syncingFile{f, s}, nil
}

type syncingFile struct {
	vfs.File
	fs *syncingFS
}

func (f syncingFile) Sync() error {
	if err := f.fs.before(f.fs.syncs.Add(1)); err != nil {
		return err
	}
	return f.File.Sync()
}

func inBackground(before func(n int32) error) Config {
	cfg := testConfig(&syncingFS{FS: vfs.NewVolatile(), before: before})
	cfg.ChunkBytes, cfg.SyncsInBackground = ChunkBytesDefault, true
	return cfg
}

// TestWriterIsOneSyncAhead, and no more. Abort waits for that sync.
func TestWriterIsOneSyncAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, inBackground(func(int32) error { time.Sleep(time.Second); return nil }))
		w, err := s.Create(Meta{Base: baseAt(1, 10)})
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for i := range time.Duration(2) {
			if _, err := w.Write(make([]byte, syncBytes)); err != nil || time.Since(began) != i*time.Second {
				t.Fatalf("write %d ends after %v with %v", i, time.Since(began), err)
			}
		}
		w.Abort()
		if took := time.Since(began); took != 2*time.Second {
			t.Errorf("Abort returns after %v, want after the second sync", took)
		}
	})
}

// TestFailedSyncInBackgroundFailsTheSnapshot, although later syncs succeed.
func TestFailedSyncInBackgroundFailsTheSnapshot(t *testing.T) {
	for failing := int32(1); failing <= 3; failing++ {
		cfg := inBackground(func(n int32) error {
			if n == failing {
				return syscall.EIO
			}
			return nil
		})
		if _, err := take(open(t, cfg), Meta{Base: baseAt(1, 10)}, make([]byte, 2*syncBytes)); !errors.Is(err, syscall.EIO) {
			t.Errorf("sync %d fails: %v, want %v", failing, err, syscall.EIO)
		}
		wantNoFiles(t, cfg)
	}
}
