package target

import (
	"context"
	"runtime"
	"sync"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/codec/contract"
)

// wake answers each write with the cheapest queue and wake-up that an ordinary Go program has: a
// pointer under a lock, and a channel that the client keeps. Nothing is copied, encoded, bounded or
// pooled.
type wake struct {
	counts
	ready chan struct{} // capacity 1; a token when something waits that the goroutine has not seen
	done  chan struct{} // closed when the goroutine has ended

	_ [64]byte // what clients only read lies on no cache line that each of them writes
	// mu guards the fields below. It is the queue itself, held for an append.
	mu      sync.Mutex
	waiting []func(contract.Result, error)
	puts    int  // of waiting
	called  bool // a token was put into ready since something was taken
	closed  bool
}

func openWake() *wake {
	w := &wake{ready: make(chan struct{}, 1), done: make(chan struct{})}
	// Goroutine: the only consumer; ended by Close.
	go w.run()
	return w
}

func (w *wake) run() {
	defer close(w.done)
	var taken []func(contract.Result, error)
	for last := false; !last; {
		<-w.ready
		if len(taken) > 1 {
			runtime.Gosched() // as in [ceiling.run]; a lone client has nobody to wait for
		}
		clear(taken) // they would hold on to their clients
		w.lock()
		taken, w.waiting = w.waiting, taken[:0]
		w.frames.Add(1)
		w.entries.Add(uint64(w.puts))
		w.puts, w.called, last = 0, false, w.closed
		w.mu.Unlock()
		for _, answer := range taken {
			answer(contract.Result{}, nil)
		}
	}
}

// lockTries is the number of attempts before a goroutine sleeps on the lock. The lock is held for
// nanoseconds, and [sync.Mutex] does not spin while other goroutines can run, which is always the
// case.
const lockTries = 50

func (w *wake) lock() {
	for range lockTries {
		if w.mu.TryLock() {
			return
		}
	}
	w.mu.Lock()
}

// call releases the lock and wakes the goroutine, unless that was done since its last take.
func (w *wake) call() {
	first := !w.called
	w.called = true
	w.mu.Unlock()
	if first {
		w.ready <- struct{}{}
	}
}

// put queues writes, which are answered with one call. After [contract.ErrStopped] there is none.
func (w *wake) put(puts int, answer func(contract.Result, error)) error {
	w.lock()
	if w.closed {
		w.mu.Unlock()
		return contract.ErrStopped
	}
	w.puts += puts
	w.waiting = append(w.waiting, answer)
	w.call()
	return nil
}

// Close answers what waits and ends the goroutine.
func (w *wake) Close() error {
	w.lock()
	w.closed = true
	w.call()
	<-w.done
	return nil
}

// Proposer returns a new seat, which its client keeps.
func (w *wake) Proposer() (load.Proposer, error) {
	s := &seat{queue: w, woken: make(chan struct{}, 1)}
	s.wake = func(contract.Result, error) { s.woken <- struct{}{} }
	return s, nil
}

// seat is where one client waits for its answers, one call at a time. Contexts are ignored, since
// the answer always comes.
type seat struct {
	queue   *wake
	wake    func(contract.Result, error)
	woken   chan struct{} // capacity 1
	results []contract.Result
}

// Propose implements [load.Proposer].
func (s *seat) Propose(context.Context, []byte) (contract.Result, error) {
	err := s.queue.put(1, s.wake)
	if err == nil {
		<-s.woken
	}
	return contract.Result{}, err
}

// ProposeBatch implements [load.Proposer]. The results are valid until the next call.
func (s *seat) ProposeBatch(_ context.Context, datas [][]byte) ([]contract.Result, error) {
	if err := s.queue.put(len(datas), s.wake); err != nil {
		return nil, err
	}
	<-s.woken
	if len(s.results) != len(datas) {
		s.results = make([]contract.Result, len(datas))
	}
	return s.results, nil
}

// ProposeAsync implements [load.Proposer].
func (s *seat) ProposeAsync(_ []byte, fn func(contract.Result, error)) error {
	return s.queue.put(1, fn)
}
