package wal

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/wal/vfs"
)

// failsOneSync is a file that reports a failed sync only once, as Linux does.
type failsOneSync struct {
	vfs.File
	err error
}

func (f *failsOneSync) WriteAt(b []byte, _ int64) (int, error) { return len(b), nil }

func (f *failsOneSync) Sync() error {
	err := f.err
	f.err = nil
	return err
}

func TestBusyAndIdleLogsSync(t *testing.T) {
	lost := errors.New("lost")
	for _, busy := range []bool{false, true} {
		s := &syncer{busy: busy}
		synced := s.sync(&failsOneSync{err: lost})
		written := s.overwrite(&failsOneSync{err: lost}, vfs.Aligned(pageBytes), 0)
		if !errors.Is(synced, lost) || !errors.Is(written, lost) {
			t.Errorf("busy %v: sync returns %v and overwrite %v, want the file's error", busy, synced, written)
		}
	}
}
