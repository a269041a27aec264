package pebblestate

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// TestJobKeepsItsShare: however long a pause takes, a job needs about four times as long at most.
func TestJobKeepsItsShare(t *testing.T) {
	const step, work = 50 * time.Microsecond, time.Second
	for _, pause := range []time.Duration{pauseMin, time.Millisecond, 20 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			options := withDefaults(small(vfs.NewMem()))
			p := newPacer(options, newMemTableLimit(nil, options))
			p.db.Store(&pebble.DB{})
			p.backlog.Store(&backlog{at: time.Now().Add(time.Hour)}) // so that it never asks the database
			p.sleep = func(time.Duration) { time.Sleep(pause) }
			f, err := options.FS.Create("table", "pebble-compaction")
			check(t, err)
			began := time.Now()
			for range work / step {
				time.Sleep(step)
				_, err := f.Write([]byte{1})
				check(t, err)
			}
			if took := time.Since(began); took < work*5/4 || took > 4*work+pause {
				t.Errorf("with pauses of %v, %v of work took %v", pause, work, took)
			}
			check(t, f.Close())
		})
	}
}

// TestFlushPausesUnlessAwaited also notices if pebble renames the categories of its files.
func TestFlushPausesUnlessAwaited(t *testing.T) {
	options := small(vfs.NewMem())
	options.DisableAutomaticCompactions = true
	s, err := Open("state", options)
	check(t, err)
	defer s.Close()
	var pauses atomic.Int32
	s.pacer.work, s.pacer.sleep = 0, func(time.Duration) { pauses.Add(1) }

	set(t, s, 1, "a=1")
	_, err = s.Sync()
	check(t, err)
	if n := pauses.Swap(0); n > 0 {
		t.Errorf("%d pauses while Sync waited", n)
	}
	set(t, s, 2, "a=2")
	wait, err := s.StartFlush()
	check(t, err)
	_, err = wait()
	check(t, err)
	if pauses.Swap(0) == 0 {
		t.Error("a flush in the background never paused")
	}
	check(t, s.db.Compact(t.Context(), []byte(keyPrefix), []byte(keysEnd), false))
	if pauses.Load() == 0 {
		t.Error("a compaction never paused")
	}
}

func TestNoPausesWhenBehind(t *testing.T) {
	options := small(vfs.NewMem())
	options.DisableAutomaticCompactions, options.L0StopWritesThreshold = true, 6
	s, err := Open("state", options)
	check(t, err)
	defer s.Close()
	for tables, want := range []bool{true, true, true, false} {
		s.pacer.backlog.Store(&backlog{behind: want}) // long ago
		if got := s.pacer.mayPause(); got != want {
			t.Errorf("with %d overlapping tables, mayPause returns %v", tables, got)
		}
		set(t, s, tables+1, "a=1")
		_, err := s.Sync()
		check(t, err)
	}
	for memTables, want := range map[uint64]bool{memTablesDefault - 1: false, memTablesDefault: true} {
		var m pebble.Metrics
		m.MemTable.Size = memTables * options.MemTableSize
		if got := s.pacer.isBehind(&m); got != want {
			t.Errorf("with %d memtables, isBehind returns %v", memTables, got)
		}
	}
}

// TestBufferedTable: each way to end a table writes its buffer, and none forgets a write that
// failed.
func TestBufferedTable(t *testing.T) {
	syncTo := func(f vfs.File) error {
		_, err := f.SyncTo(3)
		return err
	}
	for i, end := range []func(vfs.File) error{vfs.File.Sync, vfs.File.SyncData, syncTo, vfs.File.Close} {
		for _, want := range []error{nil, errorfs.ErrInjected} {
			var fails atomic.Bool
			fs := pacedFS{failing(vfs.NewMem(), errorfs.OpFileWrite, &fails), &pacer{}}
			f, err := fs.Create("1.sst", "pebble-compaction")
			check(t, err)
			fails.Store(want != nil)
			_, _ = f.Write(make([]byte, tableBufferBytes)) // the end must report its error again
			fails.Store(false)
			_, _ = f.Write([]byte("end"))
			err = end(f)
			info, statErr := fs.Stat("1.sst")
			check(t, statErr)
			if !errors.Is(err, want) || (want == nil && info.Size() != tableBufferBytes+3) {
				t.Errorf("end %d returned %v with %d bytes in the file, want %v", i, err, info.Size(), want)
			}
		}
	}
}
