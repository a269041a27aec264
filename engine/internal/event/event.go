package event

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/pipeline"
)

// Hub passes events of type E to all streams that want them. The zero Hub is ready for use.
type Hub[E any] struct {
	live atomic.Int32 // number of streams; without any, nothing is distributed

	// mu guards the fields below. A mutex, because readers subscribe on their own goroutines.
	mu      sync.Mutex
	streams []*Stream[E]
	ended   error
}

// Stream has the events that one subscriber has not read yet. Its methods may be called from any
// goroutine.
type Stream[E any] struct {
	hub      *Hub[E]
	wanted   func(E) bool
	minor    func(E) bool
	queueMax int
	ready    chan struct{} // capacity 1; signals a change

	// mu guards the fields below. A mutex, because goroutines of the node add events and callers
	// take them.
	mu      sync.Mutex
	queue   []E // oldest first, at most queueMax
	minors  int // how many of them are minor
	dropped uint64
	ended   error // set once no more events will come
}

// Subscribe returns a stream of the future events that are wanted. If queueMax of them are waiting,
// each new one replaces the oldest minor one, or else the oldest.
func (h *Hub[E]) Subscribe(queueMax int, wanted, minor func(E) bool) *Stream[E] {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := &Stream[E]{hub: h, wanted: wanted, minor: minor, queueMax: queueMax, ready: make(chan struct{}, 1), ended: h.ended}
	h.streams = append(h.streams, s)
	h.live.Add(1)
	return s
}

// Emit passes an event to the streams. Any goroutine may call it, and no reader delays it.
func (h *Hub[E]) Emit(e E) {
	if h.live.Load() == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.streams {
		if s.wanted(e) {
			s.put(e)
		}
	}
}

// End tells every stream why no more events will come.
func (h *Hub[E]) End(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = err
	for _, s := range h.streams {
		s.end(err)
	}
}

// Next waits for the next event. Errors: the context's; why there will be no more events, once all
// were read.
func (s *Stream[E]) Next(ctx context.Context) (E, error) {
	for {
		e, waiting, err := s.dequeue()
		if waiting > 1 || err != nil {
			s.signal() // for other readers of this stream
		}
		if waiting > 0 || err != nil {
			return e, err
		}
		select {
		case <-s.ready:
		case <-ctx.Done():
			return e, pipeline.EndedWaiting(ctx, "the next event")
		}
	}
}

// dequeue removes and returns the oldest event, and how many were waiting, or returns why there
// will be none.
func (s *Stream[E]) dequeue() (e E, waiting int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if waiting = len(s.queue); waiting == 0 {
		return e, 0, s.ended
	}
	return s.remove(0), waiting, nil
}

func (s *Stream[E]) put(e E) {
	s.mu.Lock()
	if len(s.queue) == s.queueMax {
		oldest := 0
		if s.minors > 0 {
			oldest = slices.IndexFunc(s.queue, s.minor)
		}
		s.remove(oldest)
		s.dropped++
	}
	if s.minor(e) {
		s.minors++
	}
	s.queue = append(s.queue, e)
	s.mu.Unlock()
	s.signal()
}

// remove removes and returns an event. The lock is held. The first one is removed without moving
// the others.
func (s *Stream[E]) remove(i int) E {
	e := s.queue[i]
	if s.minor(e) {
		s.minors--
	}
	if i > 0 {
		s.queue = slices.Delete(s.queue, i, i+1)
		return e
	}
	clear(s.queue[:1])
	s.queue = s.queue[1:]
	return e
}

// Dropped returns how many events were dropped because they were not read in time.
func (s *Stream[E]) Dropped() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dropped
}

// Close ends the subscription, and all calls that wait for its next event.
func (s *Stream[E]) Close() {
	h := s.hub
	h.mu.Lock()
	if i := slices.Index(h.streams, s); i >= 0 {
		h.streams = slices.Delete(h.streams, i, i+1)
		h.live.Add(-1)
	}
	h.mu.Unlock()
	s.end(fmt.Errorf("the stream of events was closed: %w", contract.ErrStopped))
	s.mu.Lock()
	s.queue = nil
	s.mu.Unlock()
}

func (s *Stream[E]) end(err error) {
	s.mu.Lock()
	if s.ended == nil {
		s.ended = err
	}
	s.mu.Unlock()
	s.signal()
}

func (s *Stream[E]) signal() {
	select {
	case s.ready <- struct{}{}:
	default:
	}
}

// All returns the events that next returns, until it returns an error.
func All[E any](ctx context.Context, next func(context.Context) (E, error)) iter.Seq[E] {
	return func(yield func(E) bool) {
		for {
			e, err := next(ctx)
			if err != nil || !yield(e) {
				return
			}
		}
	}
}
