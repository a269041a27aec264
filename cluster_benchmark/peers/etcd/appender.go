package main

import (
	"sync"

	"go.etcd.io/raft/v3"
)

// appender is the thread for raft's asynchronous storage writes. The driver goes on while it syncs,
// and all appends that arrive meanwhile share the next sync.
type appender struct {
	queue
	// failure is set before failed is closed.
	failure error
	failed  chan struct{}
}

func newAppender() *appender { return &appender{queue: newQueue(), failed: make(chan struct{})} }

// start starts the goroutine that writes the log, and returns the function that ends it.
func (a *appender) start(n *node) (stop func()) {
	var running sync.WaitGroup
	quit := make(chan struct{})
	// Goroutine: writes and syncs the log; ended and awaited by stop.
	running.Go(func() {
		var appends []message
		for a.failure == nil {
			select {
			case <-a.ready:
			case <-quit:
				return
			}
			appends = a.drain(appends)
			a.failure = a.write(n, appends)
		}
		close(a.failed)
	})
	return func() {
		close(quit)
		running.Wait()
	}
}

// write makes the appends durable with one sync, and then sends the messages that waited for that.
func (a *appender) write(n *node, appends []message) error {
	var state hardState
	var entries []entry
	for _, m := range appends {
		if next := stateIn(m); !raft.IsEmptyHardState(next) {
			state = next
		}
		if len(m.Entries) > 0 && len(entries) > 0 { // a new leader's entries replace those at their indexes
			entries = entries[:min(uint64(len(entries)), max(indexOf(m.Entries[0]), indexOf(entries[0]))-indexOf(entries[0]))]
		}
		entries = append(entries, m.Entries...)
	}
	if err := n.log.save(state, entries); err != nil {
		return err
	}
	for _, m := range appends {
		for _, response := range m.Responses {
			if to := receiver(response); to == n.id {
				n.put(response)
			} else {
				n.links[to-1].put(response)
			}
		}
	}
	return n.log.compact(n.applied.Load())
}
