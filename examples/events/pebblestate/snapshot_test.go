package pebblestate

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/millrace/millrace/engine"
)

// numbered returns commands that set every step-th key from first to below 60.
func numbered(first, step int, value string) (commands []string) {
	for i := first; i < 60; i += step {
		commands = append(commands, fmt.Sprintf("%02d=%s", i, value))
	}
	return commands
}

// newer returns a store whose keys lie among those of numbered(0, 2, ...), and share only some.
func newer(t *testing.T) *Store {
	s := open(t, vfs.NewMem())
	set(t, s, 9, numbered(7, 5, "new")...)
	return s
}

// TestPowerCutAtEachStep copies the disk before every write operation of a Restore and an Adopt,
// with none, some and all of its unsynced data.
func TestPowerCutAtEachStep(t *testing.T) {
	state := saved(t, newer(t))
	for name, load := range map[string]func(*Store) error{
		"Restore": func(s *Store) error { return s.Restore(bytes.NewReader(state)) },
		"Adopt":   func(s *Store) error { return s.Adopt(bytes.NewReader(state), engine.LogID{Index: 77}) },
	} {
		t.Run(name, func(t *testing.T) {
			disk := newRecorder()
			s := open(t, errorfs.Wrap(disk, errorfs.InjectorFunc(disk.record)))
			s.tableBytes = 24
			set(t, s, 1, numbered(0, 2, "old")...)
			_, err := s.Sync()
			check(t, err)
			synced := describe(t, s)
			set(t, s, 2, "=unsynced", "30=unsynced", "99=unsynced")
			unsynced := describe(t, s)

			disk.on.Store(true)
			check(t, load(s))
			returned := disk.CrashClone(vfs.CrashCloneCfg{})
			loaded := describe(t, s)
			check(t, s.Close())
			if got := describe(t, open(t, returned)); got != loaded {
				t.Errorf("got %q after a power cut when it had returned, want %q", got, loaded)
			}

			seen := map[string]int{synced: 0, unsynced: 0, loaded: 0}
			for _, c := range disk.cuts {
				after := open(t, c.fs)
				got := describe(t, after)
				if _, valid := seen[got]; !valid {
					t.Fatalf("a power cut %s left %q", c.when, got)
				}
				seen[got]++
				if left, _ := c.fs.List(after.incoming); len(left) > 0 {
					t.Fatalf("a power cut %s left the files %v", c.when, left)
				}
				check(t, load(after))
				if got := describe(t, after); got != loaded {
					t.Fatalf("a second attempt after a power cut %s gave %q", c.when, got)
				}
				check(t, after.Close())
			}
			if seen[synced] == 0 || seen[unsynced] == 0 || seen[loaded] == 0 {
				t.Errorf("the power cuts did not reach every state: %v", seen)
			}
			t.Logf("%d power cuts", len(disk.cuts))
		})
	}
}

// recorder keeps what power cuts would have left of a file system.
type recorder struct {
	*vfs.MemFS
	on atomic.Bool

	mu     sync.Mutex // pebble writes on several goroutines
	random *rand.Rand
	cuts   []cut
}

type cut struct {
	fs   *vfs.MemFS
	when string
}

func newRecorder() *recorder {
	return &recorder{MemFS: vfs.NewCrashableMem(), random: rand.New(rand.NewPCG(1, 2))}
}

// Link waits for record. MemFS.Link takes a read lock twice, so it can deadlock with CrashClone.
func (r *recorder) Link(from, to string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.MemFS.Link(from, to)
}

func (r *recorder) record(op errorfs.Op) error {
	if !r.on.Load() || op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, percent := range []int{0, 50, 100} {
		r.cuts = append(r.cuts, cut{
			r.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: r.random}),
			fmt.Sprintf("before operation %d on %s, with %d %% of the unsynced data,", op.Kind, op.Path, percent),
		})
	}
	return nil
}

// TestInvalidStateChangesNothing shortens a state to each length, damages each byte, and extends
// it.
func TestInvalidStateChangesNothing(t *testing.T) {
	state := saved(t, newer(t))
	invalid := [][]byte{append(slices.Clone(state), 0)}
	for i := range state {
		damaged := slices.Clone(state)
		damaged[i] ^= 0x81
		invalid = append(invalid, state[:i], damaged)
	}
	header := state[:len(magic)+logIDBytes]
	invalid = append(invalid,
		slices.Concat(header, bytes.Repeat([]byte{0xff}, 20)),          // an endless length
		slices.Concat(header, []byte{1, 0xff, 0xff, 0xff, 0xff, 0x7f})) // a value of 32 GiB

	fs := vfs.NewMem()
	s := open(t, fs)
	s.tableBytes = 24
	set(t, s, 1, numbered(0, 2, "old")...)
	want := describe(t, s)
	check(t, s.CheckState(bytes.NewReader(state)))
	for _, state := range invalid {
		checked, restored := s.CheckState(bytes.NewReader(state)), s.Restore(bytes.NewReader(state))
		if !errors.Is(checked, ErrInvalidState) || restored == nil || restored.Error() != checked.Error() {
			t.Fatalf("%q: CheckState returned %v and Restore %v, want the same %v", state, checked, restored, ErrInvalidState)
		}
		left, _ := fs.List(s.incoming)
		if got := describe(t, s); got != want || len(left) > 0 {
			t.Fatalf("%q left the state %q and the files %v", state, got, left)
		}
	}
}

// TestReadsDuringRestores alternates between two states. Every read must see one of them.
func TestReadsDuringRestores(t *testing.T) {
	s, other := open(t, vfs.NewMem()), newer(t)
	s.tableBytes = 24
	set(t, s, 1, numbered(0, 2, "old")...)
	states := [][]byte{saved(t, other), saved(t, s)}
	first, err := contents(s)
	check(t, err)
	second, err := contents(other)
	check(t, err)
	captured, err := s.Snapshot()
	check(t, err)

	var done atomic.Bool
	var reader sync.WaitGroup
	defer reader.Wait()
	defer done.Store(true)
	reader.Go(func() {
		for !done.Load() {
			if got, err := contents(s); err != nil || (got != first && got != second) {
				t.Errorf("read %q, %v", got, err)
				return
			}
			runtime.Gosched()
		}
	})
	check(t, s.Read(func(v *View) error {
		for i := range 51 {
			check(t, s.Restore(bytes.NewReader(states[i%2])))
		}
		check(t, s.db.Compact(t.Context(), []byte(keyPrefix), []byte(keysEnd), false))
		if got := list(v.Ascend(nil, nil)); got != first {
			t.Errorf("a view from before the restores has %q, want %q", got, first)
		}
		return nil
	}))
	var written bytes.Buffer
	_, err = captured.WriteTo(&written)
	check(t, errors.Join(err, captured.Close()))
	if !bytes.Equal(written.Bytes(), states[1]) {
		t.Errorf("a snapshot from before the restores has %q, want %q", written.Bytes(), states[1])
	}
}

// heapMeter records the greatest live heap while bytes pass through it.
type heapMeter struct {
	bytes, next int
	peak        uint64
}

func liveHeap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

func (m *heapMeter) Write(p []byte) (int, error) {
	m.bytes += len(p)
	if m.bytes >= m.next {
		m.peak, m.next = max(m.peak, liveHeap()), m.bytes+4<<20
	}
	return len(p), nil
}

// TestStatesAreStreamed sends 96 MiB through a Writer, Adopt, a snapshot and Restore, on real
// files.
func TestStatesAreStreamed(t *testing.T) {
	const stateBytes, valueBytes, heapBytesMax = 96 << 20, 1 << 10, 24 << 20
	var stores [2]*Store
	for i := range stores {
		options := small(nil)
		options.CacheSize = 1 << 20 // which is on the heap in builds without cgo
		s, err := Open(t.TempDir(), options)
		check(t, err)
		defer func() { check(t, s.Close()) }()
		stores[i] = s
	}
	stream := func(write func(io.Writer) error, read func(io.Reader) error) {
		t.Helper()
		before, meter := liveHeap(), new(heapMeter)
		r, w := io.Pipe()
		var writer sync.WaitGroup
		writer.Go(func() { w.CloseWithError(write(w)) })
		err := read(io.TeeReader(r, meter))
		r.Close()
		writer.Wait()
		check(t, err)
		if meter.bytes < stateBytes || meter.peak > before+heapBytesMax {
			t.Errorf("the heap grew from %d to %d bytes for a state of %d", before, meter.peak, meter.bytes)
		}
		t.Logf("the heap grew from %d to %d bytes", before, meter.peak)
	}

	stream(func(w io.Writer) error {
		state, random, value := NewWriter(w), rand.NewChaCha8([32]byte{}), make([]byte, valueBytes)
		for i := range stateBytes / valueBytes {
			random.Read(value)
			state.Add(fmt.Appendf(nil, "%08d", i), value) // Close returns its error
		}
		return state.Close()
	}, func(r io.Reader) error { return stores[0].Adopt(r, idAt(1)) })
	stream(func(w io.Writer) error {
		source, err := stores[0].Snapshot()
		if err != nil {
			return err
		}
		_, err = source.WriteTo(w)
		return errors.Join(err, source.Close())
	}, stores[1].Restore)

	keys := 0
	check(t, stores[1].Read(func(v *View) error {
		for range v.Ascend(nil, nil) {
			keys++
		}
		return nil
	}))
	if keys != stateBytes/valueBytes {
		t.Errorf("%d keys arrived, want %d", keys, stateBytes/valueBytes)
	}
}
