package pebblestate

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// TestDurableOnReturn cuts the power as soon as a call has returned. A flush is already under way,
// which covers all updates, or misses one.
func TestDurableOnReturn(t *testing.T) {
	for name, sync := range map[string]func(*Store) error{
		"Close": (*Store).Close,
		"Sync": func(s *Store) error {
			_, err := s.Sync()
			return err
		},
		"StartFlush": func(s *Store) error {
			wait, err := s.StartFlush()
			if err == nil {
				_, err = wait()
			}
			return err
		},
	} {
		for later, change := range map[string]func(*Batch) error{
			"no update":       nil,
			"an update":       func(b *Batch) error { b.Delete([]byte("a")); return nil },
			"an empty update": func(*Batch) error { return nil },
		} {
			synctest.Test(t, func(t *testing.T) {
				fs := vfs.NewCrashableMem()
				slow := errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
					if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
						time.Sleep(time.Second)
					}
					return nil
				}))
				s := open(t, slow)
				set(t, s, 1, "a=1")
				_, err := s.StartFlush()
				check(t, err)
				synctest.Wait()
				last := idAt(1)
				if change != nil {
					last = idAt(2)
					check(t, s.Update(last, change))
				}
				all, err := contents(s)
				check(t, errors.Join(err, sync(s)))
				got := describe(t, open(t, fs.CrashClone(vfs.CrashCloneCfg{})))
				if want := fmt.Sprint(last, " ", all); got != want {
					t.Errorf("%s after %s: a power cut left %q, want %q", name, later, got, want)
				}
			})
		}
	}
}

// Pebble flushes by itself when a memtable is full, and at once after a batch too large for one.
// If such a flush separated an update from its log ID, a restart would apply the update again.
func TestPowerCutKeepsDataAndLogIDTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewCrashableMem()
		s := open(t, fs)
		set(t, s, 1, "a=1")
		_, err := s.Sync()
		check(t, err)
		set(t, s, 2, "a=2", "filler="+strings.Repeat("x", int(s.options.MemTableSize)))
		synctest.Wait() // for the flush
		got := describe(t, open(t, fs.CrashClone(vfs.CrashCloneCfg{})))
		if want := describe(t, s); got != want {
			t.Errorf("a power cut left %.50q, want %.50q", got, want)
		}
	})
}

// TestRestoreLeavesNoOldKey: old keys lie before, between and behind the new tables.
func TestRestoreLeavesNoOldKey(t *testing.T) {
	for _, from := range []*Store{newer(t), open(t, vfs.NewMem())} {
		for _, tableBytes := range []int{1, 24, 1 << 20} {
			s := open(t, vfs.NewMem())
			s.tableBytes = tableBytes
			set(t, s, 20, append(numbered(0, 1, "old"), "=old", "\xff\xff=old")...)
			check(t, s.Restore(bytes.NewReader(saved(t, from))))
			if got, want := describe(t, s), describe(t, from); got != want {
				t.Errorf("with tables of %d bytes: got %q, want %q", tableBytes, got, want)
			}
		}
	}
}

// TestFailedAdoptChangesNothing: its reader fails, or the disk does at one of the steps.
func TestFailedAdoptChangesNothing(t *testing.T) {
	state := saved(t, newer(t))
	for _, kind := range []errorfs.OpKind{errorfs.OpCreate, errorfs.OpFileWrite, errorfs.OpFileSyncData, errorfs.OpOpen} {
		var on atomic.Bool
		s := open(t, failing(vfs.NewMem(), kind, &on))
		set(t, s, 1, "a=1")
		_, err := s.Sync()
		check(t, err)
		want := describe(t, s)
		cut := io.MultiReader(bytes.NewReader(state[:len(state)-1]), iotest.ErrReader(errorfs.ErrInjected))
		readErr := s.Adopt(cut, idAt(7))
		on.Store(true)
		diskErr := s.Adopt(bytes.NewReader(state), idAt(7))
		on.Store(false)
		if !errors.Is(readErr, errorfs.ErrInjected) || !errors.Is(diskErr, errorfs.ErrInjected) {
			t.Errorf("operation %d: got %v and %v, want the injected errors", kind, readErr, diskErr)
		}
		if got := describe(t, s); got != want {
			t.Errorf("operation %d: got %q, want %q", kind, got, want)
		}
	}
}

func TestViewsIgnoreLaterUpdates(t *testing.T) {
	s := open(t, vfs.NewMem())
	set(t, s, 1, "a=1")
	want := saved(t, s)
	source, err := s.Snapshot()
	check(t, err)
	check(t, s.Read(func(v *View) error {
		set(t, s, 2, "a=2", "b=2")
		value, _ := v.Get([]byte("a"))
		if all := list(v.Descend(nil, nil)); string(value) != "1" || all != "a=1" {
			t.Errorf("the view has %q and %q, want the state before the update", value, all)
		}
		return nil
	}))
	var got bytes.Buffer
	_, err = source.WriteTo(&got)
	check(t, errors.Join(err, source.Close()))
	if !bytes.Equal(got.Bytes(), want) {
		t.Errorf("the snapshot is %q, want %q", got.Bytes(), want)
	}
	if len(s.views) > 0 {
		t.Errorf("%d views still keep old data on disk", len(s.views))
	}
}

func TestKeysAndValuesAreCopied(t *testing.T) {
	s := open(t, vfs.NewMem())
	check(t, s.Update(idAt(1), func(b *Batch) error {
		pair := []byte("a1")
		b.Set(pair[:1], pair[1:])
		clear(pair)
		value, _ := b.Get([]byte("a"))
		clear(value)
		return nil
	}))
	if got, err := contents(s); got != "a=1" {
		t.Errorf("got %q, %v, want a=1", got, err)
	}
}

func TestCloseWaitsForARead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, closed := open(t, vfs.NewMem()), make(chan error, 1)
		check(t, s.Read(func(*View) error {
			go func() { closed <- s.Close() }()
			time.Sleep(time.Second)
			if len(closed) > 0 {
				t.Error("Close returned during a read")
			}
			return nil
		}))
		check(t, <-closed)
	})
}

// TestReaderMissesNoChange: a reader that begins to wait during an update is woken by it.
func TestReaderMissesNoChange(t *testing.T) {
	s := open(t, vfs.NewMem())
	var readers []<-chan struct{}
	check(t, s.Update(idAt(1), func(*Batch) error {
		readers = append(readers, s.Changed(), s.Changed())
		return nil
	}))
	for i, changed := range readers {
		select {
		case <-changed:
		default:
			t.Errorf("reader %d still waits", i)
		}
	}
}

func TestOpenLeavesItsOptionsAlone(t *testing.T) {
	options := small(vfs.NewMem())
	s, err := Open("state", options)
	check(t, err)
	check(t, s.Close())
	if options.DisableWAL || options.EventListener != nil || !s.options.DisableWAL {
		t.Error("want pebble's log turned off in a copy of the options")
	}
}
