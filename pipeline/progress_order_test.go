package pipeline

import (
	"bytes"
	"io"
	"runtime"
	"sync"
	"testing"

	"github.com/millrace/millrace/codec"
)

func hasWoken(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// forgetful is a state machine whose snapshots are empty.
type forgetful struct{ journal }

func (*forgetful) Snapshot() (SnapshotSource, error) { return nil, io.EOF }
func (*forgetful) Restore(io.Reader) error           { return nil }

// applierAt returns an applier that works only in calls of [Applier.work].
func applierAt(t *testing.T, id codec.LogID) *Applier {
	a, err := NewApplier(&forgetful{}, ApplierStart{Base: codec.LogBase{ID: id}, Manual: true}, ApplierEvents{})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func queueRestore(a *Applier, id codec.LogID) {
	open := func() (io.ReadCloser, error) { return io.NopCloser(&bytes.Buffer{}), nil }
	a.Restore(codec.LogBase{ID: id}, nil, open, func(error) {})
}

// eachAdvance calls test with appliers that have queued each kind of step between any small
// indexes.
func eachAdvance(t *testing.T, test func(kind string, a *Applier, to codec.Index)) {
	leader := codec.LeaderID{Term: 1, Node: 1}
	for from := codec.Index(1); from < 10; from++ {
		for to := codec.Index(1); to < 18; to++ {
			// The index of an imported state says nothing, and may be above that of its
			// replacement.
			a := applierAt(t, codec.LogID{Index: from})
			queueRestore(a, codec.LogID{Index: to})
			test("import", a, to)
			if to <= from {
				continue
			}
			start := codec.LogID{Leader: leader, Index: from}
			a = applierAt(t, start)
			queueRestore(a, codec.LogID{Leader: leader, Index: to})
			test("restore", a, to)

			a = applierAt(t, start)
			a.Skip(to)
			test("skip", a, to)

			a = applierAt(t, start)
			f, b, _ := frameWith(t, from+1, make([]string, to-from)...)
			a.Push(f, b)
			test("frame", a, to)
		}
	}
}

func TestEveryAdvanceWakesItsWaiters(t *testing.T) {
	eachAdvance(t, func(kind string, a *Applier, to codec.Index) {
		from := a.Applied()
		var waits []<-chan struct{}
		for index := from + 1; index <= to; index++ {
			waits = append(waits, a.Progress(index))
		}
		if err := a.work(a.queue); err != nil {
			t.Fatal(err)
		}
		waits = append(waits, a.Progress(to+1))
		a.progress.advance(to + 1)
		for i, c := range waits {
			if !hasWoken(c) {
				t.Fatalf("%s from %d to %d: waiter %d still sleeps", kind, from, to, i)
			}
		}
	})
}

// A waiter that woke before the index was published would go back to sleep for good.
func TestIndexIsPublishedBeforeWaitersWake(t *testing.T) {
	eachAdvance(t, func(kind string, a *Applier, to codec.Index) {
		// Closing a nil channel panics, which halts the applier just as it wakes the first waiter.
		a.progress.changed[0].Store(new(chan struct{}))
		defer func() {
			if recover() == nil || a.Applied() != to {
				t.Fatalf("%s to %d: waiters are not woken, or see index %d", kind, to, a.Applied())
			}
		}()
		_ = a.work(a.queue)
	})
}

func TestProgressNoticesAnAdvanceDuringTheCall(t *testing.T) {
	a := applierAt(t, codec.LogID{Index: 5})
	a.restores.Add(1)
	a.applied.changes.Add(1) // holds the caller up once it has seen the restore
	got := make(chan (<-chan struct{}))
	go func() { got <- a.Progress(5) }()
	for stacks := make([]byte, 1<<20); !bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("logIDCell).load")); {
		runtime.Gosched()
	}
	a.restores.Add(-1)
	a.progress.reset(5)
	a.applied.changes.Add(1)
	if c := <-got; c != nil && !hasWoken(c) {
		t.Error("the caller waits for an index that is applied")
	}
}

// Only real parallelism reaches the gaps between two atomic operations. Each channel that a waiter
// gets must be closed by some advance.
func TestProgressLosesNoChannel(t *testing.T) {
	const calls = 100_000
	var p progress
	var all sync.WaitGroup
	var waits [2][]<-chan struct{}
	for i := range waits {
		all.Go(func() {
			for n := range codec.Index(calls) {
				if waits[i] = append(waits[i], p.channel(0, 1)); i == 0 {
					p.advance(n)
				}
			}
		})
	}
	all.Wait()
	p.advance(calls)
	for _, c := range append(waits[0], waits[1]...) {
		if !hasWoken(c) {
			t.Fatal("a channel was replaced without being closed")
		}
	}
}
