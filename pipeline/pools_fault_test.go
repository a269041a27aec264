//go:build linux || darwin

package pipeline

import (
	"runtime"
	"runtime/debug"
	"syscall"
	"testing"
	"unsafe"

	"github.com/millrace/millrace/codec"
)

// If an item enters its pool one statement too early, another user must run at exactly that point
// for anything to go wrong. Concurrent users rarely do, least of all on a busy machine. So these
// tests stop one user in the middle of its last access to an item, with a memory fault, and then
// let other users take from the pool. None of them may get that item.

// otherUsers is the number of items that are taken while the first user is stopped. On one
// processor, a [sync.Pool] returns its newest item first or second.
const otherUsers = 4

// trap is memory outside the Go heap that can be made inaccessible.
type trap struct {
	t      *testing.T
	memory []byte
}

// newTrap also makes the pools predictable for the rest of the test: there is one processor, and
// no garbage collection that would empty them.
func newTrap(t *testing.T, size int) *trap {
	t.Helper()
	if raceEnabled {
		t.Skip("the race detector makes sync.Pool drop items")
	}
	const readWrite = syscall.PROT_READ | syscall.PROT_WRITE
	memory, err := syscall.Mmap(-1, 0, size, readWrite, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	processors := runtime.GOMAXPROCS(1)
	percent := debug.SetGCPercent(-1)
	t.Cleanup(func() {
		debug.SetGCPercent(percent)
		runtime.GOMAXPROCS(processors)
		if err := syscall.Munmap(memory); err != nil {
			t.Error(err)
		}
	})
	return &trap{t: t, memory: memory}
}

// arm makes the next access to the memory fault.
func (tr *trap) arm() {
	if err := syscall.Mprotect(tr.memory, syscall.PROT_NONE); err != nil {
		tr.t.Fatal(err)
	}
}

// runUntilFault runs use up to its first access to the armed memory.
func (tr *trap) runUntilFault(use func()) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		p := recover()
		if _, isFault := p.(interface{ Addr() uintptr }); !isFault {
			tr.t.Errorf("the user ended with the panic %v, want a memory fault", p)
		}
	}()
	use()
}

// sliceIn returns a slice of one zero element in the trap's memory.
func sliceIn[T any](tr *trap) []T {
	return unsafe.Slice((*T)(unsafe.Pointer(&tr.memory[0])), 1)
}

func TestBufferIsNotSharedWhileItIsCopied(t *testing.T) {
	const capacity = 8 * spareBytesMin
	tr := newTrap(t, capacity)
	b := newBatch(plain, 0)
	b.buf = tr.memory[:codec.FrameHeaderSize]
	b.add([]byte("an entry that leaves the buffer mostly empty"))
	tr.arm()
	tr.runUntilFault(func() {
		_, _ = b.Seal(1, codec.LeaderID{Term: 1, Node: 1}, 1, codec.CompressionNone)
	})
	for range otherUsers {
		if unsafe.SliceData(newBatch(plain, capacity).buf) == unsafe.SliceData(tr.memory) {
			t.Error("another batch got the buffer before the entries were copied out of it")
		}
	}
}

func TestBatchIsNotSharedWhileItIsReset(t *testing.T) {
	tr := newTrap(t, syscall.Getpagesize())
	b := newBatch(plain, 0)
	b.waiters = sliceIn[waiter](tr)
	tr.arm()
	tr.runUntilFault(b.free)
	for range otherUsers {
		if newBatch(plain, 0) == b {
			t.Error("another user got the batch before it was reset")
		}
	}
}

func TestOutcomesAreNotSharedWhileTheyAreCleared(t *testing.T) {
	tr := newTrap(t, syscall.Getpagesize())
	// Replace the item that the pool returns next.
	outcomes := outcomeSlices.Get().(*[]Outcome)
	*outcomes = sliceIn[Outcome](tr)[:0]
	outcomeSlices.Put(outcomes)

	w := waiter{entries: 1, all: func([]Outcome, error) { tr.arm() }}
	tr.runUntilFault(func() { w.answer([]Result{{}}) })
	for range otherUsers {
		if outcomeSlices.Get() == outcomes {
			t.Error("another user got the slice before it was cleared")
		}
	}
}
