package host

import (
	"container/heap"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// Timers wakes any number of members at their deadlines, with one timer of the runtime for all.
//
// A deadline that is further away than the grid is rounded up to it, so that heartbeats of many
// groups fall together. A member that postpones its deadline, as followers do at each heartbeat,
// changes nothing here: the old entry finds the new deadline when it is due.
type Timers struct {
	now  func() time.Duration
	grid time.Duration

	// mu guards the heap. There is no owner: members set their deadlines independently of each
	// other.
	mu    sync.Mutex
	heap  entries
	timer *time.Timer
	next  time.Duration // when timer fires; never if it isn't running
}

// never is later than any deadline.
const never = time.Duration(math.MaxInt64)

// NewTimers returns timers that use the given clock.
func NewTimers(now func() time.Duration, grid time.Duration) *Timers {
	ts := &Timers{now: now, grid: grid, next: never}
	// Goroutine: wakes the members that are due; returns at once.
	ts.timer = time.AfterFunc(time.Hour, ts.fire)
	ts.timer.Stop()
	return ts
}

// Timer is the deadline of one member.
type Timer struct {
	all  *Timers
	call func()
	due  atomic.Int64 // the deadline
	// place is the timer's key in the heap, or never if it is not in the heap.
	//
	// Invariant: place <= due, except while Set runs.
	place atomic.Int64
	index int // in the heap; guarded by its lock
}

// New returns a timer that calls call at each deadline. call must not block.
func (ts *Timers) New(call func()) *Timer {
	t := &Timer{all: ts, call: call}
	t.due.Store(int64(never))
	t.place.Store(int64(never))
	return t
}

// Set replaces the deadline. Only one goroutine may call it at a time.
func (t *Timer) Set(now, due time.Duration) {
	// A near deadline stays exact, and one close to never would overflow if it were rounded up.
	if grid := t.all.grid; due-now > grid && due < never-grid {
		due = (due + grid - 1) / grid * grid
	}
	// Store due before reading place. [Timer.updatePlace] does the reverse, so at least one of the
	// two sees the other's write.
	t.due.Store(int64(due))
	// Only an earlier deadline needs the lock. takeDue finds a later one when the old one comes.
	if int64(due) < t.place.Load() {
		t.all.put(t)
	}
}

// Stop removes the timer. It must not be set any more.
func (t *Timer) Stop() {
	t.due.Store(int64(never))
	ts := t.all
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if t.place.Swap(int64(never)) != int64(never) {
		heap.Remove(&ts.heap, t.index)
	}
}

// put adds a timer to the heap, or moves it to its new deadline.
func (ts *Timers) put(t *Timer) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	was := t.place.Load()
	place := t.updatePlace()
	if place == was {
		// takeDue has moved the timer while this call waited for the lock.
		return
	}
	if was == int64(never) {
		heap.Push(&ts.heap, t)
	} else {
		heap.Fix(&ts.heap, t.index)
	}
	ts.arm()
}

// updatePlace sets place to the current deadline, and returns it. The lock is held.
func (t *Timer) updatePlace() int64 {
	// Clear place before reading due. A concurrent Set then either has stored its deadline already,
	// or compares it with never or with the new place. If it compared it with the old place, it
	// could skip the lock although its deadline is earlier than the new one.
	t.place.Store(int64(never))
	due := t.due.Load()
	t.place.Store(due)
	return due
}

// arm starts the runtime's timer if that would fire too late. The lock is held.
func (ts *Timers) arm() {
	if len(ts.heap) == 0 {
		return
	}
	if first := time.Duration(ts.heap[0].place.Load()); first < ts.next {
		ts.next = first
		ts.timer.Reset(first - ts.now())
	}
}

// fire calls the members whose deadline has come.
func (ts *Timers) fire() {
	for _, t := range ts.takeDue() {
		t.call()
	}
}

// takeDue removes the timers whose deadline has come from the heap, and returns them.
func (ts *Timers) takeDue() (due []*Timer) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	// The runtime's timer has fired, so arm must restart it for any deadline that remains.
	ts.next = never
	now := int64(ts.now())
	for len(ts.heap) > 0 && ts.heap[0].place.Load() <= now {
		t := ts.heap[0]
		place := t.updatePlace()
		switch {
		case place == int64(never):
			// The member has no deadline any more. With this place, [Timers.put] and [Timer.Stop]
			// assume that the timer is not in the heap.
			heap.Pop(&ts.heap)
		case place > now:
			// The member has postponed its deadline, which Set does without touching the heap.
			heap.Fix(&ts.heap, 0)
		default:
			// A concurrent Set may still see the old place, and leave its deadline out of the heap.
			// That is harmless: the call brings another round, which sets the deadline again.
			heap.Pop(&ts.heap)
			t.place.Store(int64(never))
			due = append(due, t)
		}
	}
	ts.arm()
	return due
}

// entries is a heap, the earliest deadline first.
type entries []*Timer

func (e entries) Len() int           { return len(e) }
func (e entries) Less(i, j int) bool { return e[i].place.Load() < e[j].place.Load() }
func (e entries) Swap(i, j int) {
	e[i], e[j] = e[j], e[i]
	e[i].index, e[j].index = i, j
}

// Push implements [heap.Interface].
func (e *entries) Push(x any) {
	t := x.(*Timer)
	t.index = len(*e)
	*e = append(*e, t)
}

// Pop implements [heap.Interface].
func (e *entries) Pop() any {
	last := len(*e) - 1
	t := (*e)[last]
	(*e)[last] = nil
	*e = (*e)[:last]
	return t
}
