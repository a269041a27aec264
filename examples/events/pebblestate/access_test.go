package pebblestate

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// A batch reads in another way once it has a write, so the loop runs with and without an earlier
// one.
func TestLoopIgnoresItsOwnWrites(t *testing.T) {
	for earlier := range 2 {
		s := open(t, vfs.NewMem())
		set(t, s, 1, "a=1", "c=3", "d=4")
		check(t, s.Update(idAt(2), func(b *Batch) error {
			for range earlier {
				b.Delete([]byte("z"))
			}
			seen := ""
			for key := range b.Ascend(nil, nil) {
				b.Set([]byte("b"), nil)
				b.Delete([]byte("c"))
				if seen += string(key); len(seen) == 2 {
					break
				}
			}
			if seen != "ac" {
				t.Errorf("after %d writes, the loop saw %q, want ac", earlier, seen)
			}
			return nil
		}))
	}
}

func TestLoopsMayChangeAndKeepTheirPairs(t *testing.T) {
	s := open(t, vfs.NewMem())
	set(t, s, 1, "a=1", "b=2")
	var kept [][]byte
	check(t, s.Read(func(v *View) error {
		for key, value := range v.Ascend(nil, nil) {
			value[0] = 'x'
			kept = append(kept, append(key, '!'), value)
		}
		for key := range v.Descend(nil, nil) {
			key[0] = 'y'
		}
		return nil
	}))
	if all, err := contents(s); all != "a=1 b=2" || err != nil {
		t.Errorf("the state is %q, %v, want it unchanged", all, err)
	}
	if got := string(bytes.Join(kept, nil)); got != "a!xb!x" {
		t.Errorf("the loop has kept %q, want a!xb!x", got)
	}
}

func TestLateUseOfABatchBreaksTheStore(t *testing.T) {
	for name, use := range map[string]func(*Batch){
		"Set":         func(b *Batch) { b.Set(nil, nil) },
		"Delete":      func(b *Batch) { b.Delete(nil) },
		"DeleteRange": func(b *Batch) { b.DeleteRange(nil, nil) },
		"Get":         func(b *Batch) { b.Get(nil) },
	} {
		s := open(t, vfs.NewMem())
		var late *Batch
		check(t, s.Update(idAt(1), func(b *Batch) error { late = b; return nil }))
		use(late)
		_, syncErr := s.Sync()
		for _, err := range []error{syncErr, s.Update(idAt(2), func(*Batch) error { return nil }), s.Close()} {
			if !errors.Is(err, errLateBatch) {
				t.Errorf("after a late %s: got %v, want the mistake named", name, err)
			}
		}
	}
}

func TestReadReturnsTheErrorOfItsFunction(t *testing.T) {
	err := open(t, vfs.NewMem()).Read(func(*View) error { return io.ErrNoProgress })
	if !errors.Is(err, io.ErrNoProgress) {
		t.Errorf("got %v, want %v", err, io.ErrNoProgress)
	}
}

func TestAdoptWakesReaders(t *testing.T) {
	s := open(t, vfs.NewMem())
	changed := s.Changed()
	check(t, s.Adopt(bytes.NewReader(saved(t, s)), idAt(1)))
	select {
	case <-changed:
	default:
		t.Error("a reader still waits")
	}
}

// Pebble refuses to open a database with a comparer of another name.
func TestOpenIgnoresTheGivenComparer(t *testing.T) {
	fs := vfs.NewMem()
	check(t, open(t, fs).Close())
	options := small(fs)
	options.Comparer = new(*pebble.DefaultComparer)
	options.Comparer.Name = "another order"
	s, err := Open("state", options)
	check(t, err)
	check(t, s.Close())
}

// limitedWriter fails once it has no room left.
type limitedWriter struct{ room int }

func (w *limitedWriter) Write(p []byte) (int, error) {
	n := min(len(p), w.room)
	if w.room -= n; n < len(p) {
		return n, io.ErrNoProgress
	}
	return n, nil
}

// A node that took an incomplete snapshot for a success would purge the entries that it lacks.
func TestSnapshotReportsAFailureAtEachByte(t *testing.T) {
	s := newer(t)
	for room := range len(saved(t, s)) {
		source, err := s.Snapshot()
		check(t, err)
		n, err := source.WriteTo(&limitedWriter{room})
		if n != int64(room) || !errors.Is(err, io.ErrNoProgress) {
			t.Fatalf("with room for %d bytes: wrote %d, %v, want the writer's error", room, n, err)
		}
		check(t, source.Close())
	}
}

func TestWriterRefusesAPairThatNoStoreLoads(t *testing.T) {
	err := NewWriter(io.Discard).Add([]byte("a"), make([]byte, PairBytesMax))
	if !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v, want %v", err, ErrTooLarge)
	}
}
