package pebblestate

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"go.uber.org/goleak"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/storagetest"
	"github.com/millrace/millrace/internal/leaks"
)

func TestMain(m *testing.M) { leaks.VerifyTestMain(m, goleak.IgnoreCurrent()) }

// notes is the state machine of the package comment.
type notes struct{ *Store }

var _ interface {
	engine.Adopter
	engine.BackgroundSyncer
	engine.StateChecker
} = notes{}

func (n notes) StartSync() (func() (engine.LogID, error), error) { return n.StartFlush() }

func (n notes) Apply(entries []engine.Entry, results []engine.Result) error {
	return n.Update(entries[len(entries)-1].ID, func(b *Batch) error {
		for _, entry := range entries {
			key, value, _ := bytes.Cut(entry.Data, []byte("="))
			b.Set(key, value)
		}
		return nil
	})
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type silent struct{ errorsOnly }

func (silent) Errorf(string, ...any) {}

// small returns options with which a store is cheap to open, and logs none of the injected errors.
func small(fs vfs.FS) *pebble.Options {
	return &pebble.Options{FS: fs, MemTableSize: 256 << 10, Logger: silent{errorsOnly{pebble.DefaultLogger}}}
}

// open opens a store that is closed with the test.
func open(t testing.TB, fs vfs.FS) *Store {
	t.Helper()
	s, err := Open("state", small(fs))
	check(t, err)
	t.Cleanup(func() {
		if err := s.Close(); err != nil && err != ErrClosed {
			t.Error(err)
		}
	})
	return s
}

func idAt(index int) engine.LogID {
	return engine.LogID{Leader: engine.LeaderID{Term: 2, Node: 1<<63 + 3}, Index: engine.Index(index)}
}

func nextIndex(s *Store) int { return int(s.applied.Index) + 1 }

// set applies commands of notes as the entry with an index.
func set(t testing.TB, s *Store, index int, commands ...string) {
	t.Helper()
	var entries []engine.Entry
	for _, command := range commands {
		entries = append(entries, engine.Entry{ID: idAt(index), Data: []byte(command)})
	}
	check(t, notes{s}.Apply(entries, nil))
}

func list(pairs iter.Seq2[[]byte, []byte]) string {
	var all []string
	for key, value := range pairs {
		all = append(all, string(key)+"="+string(value))
	}
	return strings.Join(all, " ")
}

func contents(s *Store) (all string, err error) {
	err = s.Read(func(v *View) error {
		all = list(v.Ascend(nil, nil))
		return nil
	})
	return all, err
}

// describe returns the log ID and the contents.
func describe(t testing.TB, s *Store) string {
	t.Helper()
	all, err := contents(s)
	check(t, err)
	id, err := s.Applied()
	check(t, err)
	return fmt.Sprint(id, " ", all)
}

func saved(t testing.TB, s *Store) []byte {
	t.Helper()
	source, err := s.Snapshot()
	check(t, err)
	var state bytes.Buffer
	_, err = source.WriteTo(&state)
	check(t, errors.Join(err, source.Close()))
	return state.Bytes()
}

func TestStateMachine(t *testing.T) {
	storagetest.StateMachine(t, storagetest.MachineConfig{
		New: func(t testing.TB) storagetest.MachinePlace {
			fs := vfs.NewCrashableMem()
			return storagetest.MachinePlace{
				Open: func() (engine.StateMachine, error) {
					s := open(t, fs)
					s.tableBytes = 40 // several tables for each state
					return notes{s}, nil
				},
				Close: func(m engine.StateMachine) error { return m.(notes).Close() },
				Crash: func() { fs = fs.CrashClone(vfs.CrashCloneCfg{}) },
			}
		},
		Command: func(i int) []byte { return fmt.Appendf(nil, "%d=%d", i*7%17, i) },
		State:   func(m engine.StateMachine) (string, error) { return contents(m.(notes).Store) },
	})
}

func TestBatchSeesItsWrites(t *testing.T) {
	s := open(t, vfs.NewMem())
	set(t, s, 1, "=empty", "a=1", "b=2", "c=3", "d=4", "\xff\xff=last")
	check(t, s.Update(idAt(2), func(b *Batch) error {
		want := func(got, want string) {
			t.Helper()
			if got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		want(list(b.Ascend([]byte("b"), []byte("d"))), "b=2 c=3")
		b.Set([]byte("b"), nil)
		b.Delete([]byte("a"))
		want(fmt.Sprint(b.Get([]byte("a"))), "[] false")
		want(fmt.Sprint(b.Get([]byte("b"))), "[] true")
		b.DeleteRange([]byte("c"), []byte("d"))
		b.DeleteRange([]byte("z"), []byte("a"))
		want(list(b.Descend(nil, nil)), "\xff\xff=last d=4 b= =empty")
		want(list(b.Ascend([]byte("z"), []byte("a"))), "")
		want(list(b.Ascend(nil, []byte{})), "")
		b.DeleteRange([]byte("d"), nil)
		return nil
	}))
	other := open(t, vfs.NewMem())
	check(t, other.Restore(bytes.NewReader(saved(t, s))))
	if got, want := describe(t, other), fmt.Sprint(idAt(2), " =empty b="); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFailedUpdateStoresNothing(t *testing.T) {
	s := open(t, vfs.NewMem())
	set(t, s, 1, "a=1")
	before := describe(t, s)
	for want, fail := range map[error]func(*Batch) error{
		io.ErrNoProgress: func(*Batch) error { return io.ErrNoProgress },
		ErrTooLarge:      func(b *Batch) error { b.Set([]byte("b"), make([]byte, PairBytesMax)); return nil },
	} {
		err := s.Update(idAt(2), func(b *Batch) error {
			b.Delete([]byte("a"))
			return fail(b)
		})
		if got := describe(t, s); !errors.Is(err, want) || got != before {
			t.Errorf("%v with the state %q, want %v with %q", err, got, want, before)
		}
	}
}

func TestUpdateRefusesAnAppliedLogID(t *testing.T) {
	s := open(t, vfs.NewMem())
	set(t, s, 5, "a=1")
	before := describe(t, s)
	laterTerm := idAt(5)
	laterTerm.Leader.Term++
	for _, id := range []engine.LogID{idAt(5), idAt(4), laterTerm, {}} {
		err := notes{s}.Apply([]engine.Entry{{ID: id, Data: []byte("a=2")}}, nil)
		if got := describe(t, s); !errors.Is(err, ErrApplied) || got != before {
			t.Errorf("%v: %v with the state %q, want ErrApplied with %q", id, err, got, before)
		}
	}
	// A recovered cluster begins with a low term.
	check(t, s.Update(engine.LogID{Leader: engine.LeaderID{Term: 1}, Index: 6}, func(*Batch) error { return nil }))
}

func TestOnlyAStoreWithoutANodeStaysAtTheZeroLogID(t *testing.T) {
	s := open(t, vfs.NewMem())
	update := func() error { return s.Update(engine.LogID{}, func(*Batch) error { return nil }) }
	check(t, errors.Join(update(), update()))
	_, err := s.Applied()
	check(t, err)
	if err := update(); !errors.Is(err, ErrApplied) {
		t.Errorf("got %v, want ErrApplied", err)
	}
}

// failing returns a file system on which one kind of operation on tables fails while on is set.
func failing(fs vfs.FS, kind errorfs.OpKind, on *atomic.Bool) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if on.Load() && op.Kind == kind && strings.HasSuffix(op.Path, ".sst") {
			return errorfs.ErrInjected
		}
		return nil
	}))
}

func TestFailedReadIsNotAMissingKey(t *testing.T) {
	var on atomic.Bool
	s := open(t, failing(vfs.NewMem(), errorfs.OpFileReadAt, &on))
	set(t, s, 1, "a=1")
	_, err := s.Sync()
	check(t, err)
	on.Store(true)
	updateErr := s.Update(idAt(2), func(b *Batch) error {
		b.Get([]byte("a"))
		return nil
	})
	_, readErr := contents(s)
	source, err := s.Snapshot()
	check(t, err)
	_, snapshotErr := source.WriteTo(io.Discard)
	for call, err := range map[string]error{"Update": updateErr, "Read": readErr, "WriteTo": snapshotErr} {
		if !errors.Is(err, errorfs.ErrInjected) {
			t.Errorf("%s returned %v, want the disk's error", call, err)
		}
	}
}

// TestFullDisk: pebble retries a failed flush forever, but the node must be told.
func TestFullDisk(t *testing.T) {
	var on atomic.Bool
	s := open(t, failing(vfs.NewMem(), errorfs.OpCreate, &on))
	set(t, s, 1, "a=1")
	on.Store(true)
	_, syncErr := s.Sync()
	updateErr := s.Update(idAt(2), func(*Batch) error { return nil })
	for call, err := range map[string]error{"Sync": syncErr, "Update": updateErr, "Close": s.Close()} {
		if !errors.Is(err, errorfs.ErrInjected) {
			t.Errorf("%s returned %v, want the disk's error", call, err)
		}
	}
}

// ownSync is a state machine that has more to sync than its store.
type ownSync struct{ *Store }

func (ownSync) Apply([]engine.Entry, []engine.Result) error { return nil }
func (o ownSync) Sync() (engine.LogID, error)               { return o.Store.Sync() }

func TestEmbeddingDoesNotBypassSync(t *testing.T) {
	var sm engine.OnDisk = ownSync{}
	if _, is := sm.(engine.BackgroundSyncer); is {
		t.Error("it inherits StartSync, so a node would purge its log without calling its Sync")
	}
}

// TestUpdatesDuringFlushes: the disk hangs, and updates and a further flush are accepted all the
// same. Both flushes then end with the disk's result.
func TestUpdatesDuringFlushes(t *testing.T) {
	for _, result := range []error{nil, errorfs.ErrInjected} {
		mem, goOn := vfs.NewCrashableMem(), make(chan struct{})
		s, err := Open("state", small(errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind != errorfs.OpFileWrite || !strings.HasSuffix(op.Path, ".sst") {
				return nil
			}
			<-goOn
			return result
		}))))
		check(t, err)
		var waits []func() (engine.LogID, error)
		for index := 1; index <= 2; index++ {
			set(t, s, index, fmt.Sprint("a=", index))
			wait, err := s.StartFlush()
			check(t, err)
			waits = append(waits, wait)
		}
		set(t, s, 3, "a=3")
		close(goOn)
		for i, wait := range waits {
			if id, err := wait(); !errors.Is(err, result) || (err == nil && id != idAt(i+1)) {
				t.Errorf("flush %d returned %v, %v, want %v", i+1, id, err, result)
			}
		}
		if result == nil {
			if got, want := describe(t, open(t, mem.CrashClone(vfs.CrashCloneCfg{}))), fmt.Sprint(idAt(2), " a=2"); got != want {
				t.Errorf("got %q after a power cut, want %q", got, want)
			}
		}
		if err := s.Close(); !errors.Is(err, result) {
			t.Errorf("Close returned %v, want %v", err, result)
		}
	}
}

func TestChanged(t *testing.T) {
	s := open(t, vfs.NewMem())
	closed := func(c <-chan struct{}) bool {
		select {
		case <-c:
			return true
		default:
			return false
		}
	}
	for i, change := range []func(){
		func() { set(t, s, 1, "a=1") },
		func() { check(t, s.Restore(bytes.NewReader(saved(t, s)))) },
		func() { check(t, s.Close()) },
	} {
		changed := s.Changed()
		early := closed(changed)
		change()
		if early || !closed(changed) {
			t.Errorf("change %d: closed before it: %v, after it: %v", i, early, closed(changed))
		}
	}
	if !closed(s.Changed()) {
		t.Error("a reader would wait for a closed store")
	}
}

func TestClose(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	set(t, s, 1, "a=1")
	want, state := describe(t, s), saved(t, s)
	source, err := s.Snapshot()
	check(t, err)

	closed, closing := make(chan error, 1), s.Changed()
	check(t, s.Read(func(v *View) error {
		go func() { closed <- s.Close() }()
		<-closing
		if got := list(v.Ascend(nil, nil)); got != "a=1" {
			t.Errorf("a read during Close got %q", got)
		}
		return nil
	}))
	check(t, <-closed)

	_, readErr := contents(s)
	_, syncErr := s.Sync()
	_, flushErr := s.StartFlush()
	_, snapshotErr := s.Snapshot()
	_, writeErr := source.WriteTo(io.Discard)
	for i, err := range []error{readErr, syncErr, flushErr, snapshotErr, writeErr, s.Update(idAt(2), nil), s.Restore(bytes.NewReader(state)), s.Close()} {
		if err != ErrClosed {
			t.Errorf("call %d returned %v, want %v", i, err, ErrClosed)
		}
	}
	check(t, source.Close())
	if got := describe(t, open(t, fs.CrashClone(vfs.CrashCloneCfg{}))); got != want {
		t.Errorf("got %q after Close and a power cut, want %q", got, want)
	}
}

func TestOpenRefusesAnotherDatabase(t *testing.T) {
	fs := vfs.NewMem()
	db, err := pebble.Open("state", small(fs))
	check(t, err)
	check(t, errors.Join(db.Set([]byte("key"), []byte("value"), pebble.Sync), db.Close()))
	if _, err := Open("state", small(fs)); err == nil || !strings.Contains(err.Error(), "another program") {
		t.Errorf("Open returned %v, want a refusal", err)
	}
}
