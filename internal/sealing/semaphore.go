package sealing

import (
	"runtime"
	"sync"
)

// semaphore admits one call for each processor, in order. More would be no faster,
// and each preempted one would hold its buffers.
//
// Callers wait on mutexes, since goroutines in different synctest bubbles can't wake each other
// with their own channels or a [sync.Cond].
type semaphore struct {
	// mu guards the fields below. A mutex, because all callers share them and hold it only briefly.
	mu      sync.Mutex
	running int
	// waiting has a locked mutex for each waiting call, oldest first.
	waiting []*sync.Mutex
}

func (t *semaphore) hasRoom() bool {
	// A lone caller skips GOMAXPROCS, which takes the scheduler's lock.
	return t.running == 0 || t.running < runtime.GOMAXPROCS(0)
}

func (t *semaphore) acquire() {
	t.mu.Lock()
	if t.hasRoom() {
		t.running++
		t.mu.Unlock()
		return
	}
	gate := new(sync.Mutex)
	gate.Lock()
	t.waiting = append(t.waiting, gate)
	t.mu.Unlock()
	gate.Lock() // blocks until release passes its turn on
}

func (t *semaphore) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.waiting) == 0 {
		t.running--
		return
	}
	t.waiting[0].Unlock()
	t.waiting = t.waiting[1:]
}
