package watch

import "sync/atomic"

// Copy is a copy of the value at one moment.
type Copy[T any] struct {
	Value T
	newer chan struct{} // closed once a later copy is in the hub
}

// Hub has the newest copy. Its owner, the goroutine that can read the value, calls Publish and Now;
// any other may call the rest.
type Hub[T any] struct {
	newest  atomic.Pointer[Copy[T]]
	waiting atomic.Int32 // calls of Newer
	behind  atomic.Bool  // the value may have changed since the newest copy
}

// NewHub returns a hub without a copy that could be used.
func NewHub[T any]() *Hub[T] {
	h := &Hub[T]{}
	h.newest.Store(&Copy[T]{newer: make(chan struct{})})
	return h
}

// Publish is called whenever the value may have changed. If a call waits, it makes a copy for all
// that do.
func (h *Hub[T]) Publish(read func() T) {
	if !h.behind.Load() {
		h.behind.Store(true)
	}
	if h.waiting.Load() == 0 { // after behind was set, which is checked by calls that begin to wait
		return
	}
	h.behind.Store(false)
	next := &Copy[T]{read(), make(chan struct{})}
	close(h.newest.Swap(next).newer)
}

// Now returns a copy for one call. The next one that is published is newer.
func (h *Hub[T]) Now(value T) *Copy[T] { return &Copy[T]{value, h.newest.Load().newer} }

// Newer waits for a copy that is newer than c, and returns the newest, or nil if one of the
// channels was closed before. It calls ask if the owner must call Publish for that.
func (h *Hub[T]) Newer(c *Copy[T], ask func(), ended, over <-chan struct{}) *Copy[T] {
	h.waiting.Add(1)
	defer h.waiting.Add(-1)
	if h.behind.Swap(false) {
		ask()
	}
	select {
	case <-c.newer:
		return h.newest.Load()
	case <-ended:
	case <-over:
	}
	return nil
}
