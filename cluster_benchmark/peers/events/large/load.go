package main

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine"
)

// Load describes clients that each wait for one write at a time.
type Load struct {
	Op      byte
	Clients int
	// Interval is the time between the writes of all clients together, or 0 for no pauses.
	Interval time.Duration
	// Writes is their number, or 0 to write until the load is ended.
	Writes int64
}

// Written describes the acknowledged writes of a [Load].
type Written struct {
	Writes  uint64
	Longest time.Duration
}

// startLoad starts the clients. end waits for all writes of a limited load, and stops any other.
func startLoad(raft *engine.Raft, keys int, load Load) (end func() (Written, error)) {
	var (
		clients sync.WaitGroup
		next    atomic.Int64
		stopped atomic.Bool
	)
	written, failures := make([]Written, load.Clients), make([]error, load.Clients)
	began := time.Now()
	for c := range load.Clients {
		// Goroutine: a client; end waits for it.
		clients.Go(func() {
			var command []byte
			for n := next.Add(1); load.Writes == 0 || n <= load.Writes; n = next.Add(1) {
				due := time.Now()
				if load.Interval > 0 {
					due = began.Add(time.Duration(n) * load.Interval)
					time.Sleep(time.Until(due))
				}
				command = append(appendPair(command[:0], rand.IntN(keys)), load.Op)
				failures[c] = retry(func(ctx context.Context) error {
					_, err := raft.Propose(ctx, command)
					return err
				})
				written[c] = Written{written[c].Writes + 1, max(written[c].Longest, time.Since(due))}
				if failures[c] != nil || stopped.Load() {
					return
				}
			}
		})
	}
	return func() (all Written, err error) {
		stopped.Store(load.Writes == 0)
		clients.Wait()
		for _, w := range written {
			all = Written{all.Writes + w.Writes, max(all.Longest, w.Longest)}
		}
		return all, cmp.Or(failures...)
	}
}

// retry repeats a call that had no effect. It needs no deadline, since the driver ends a node that
// does not answer.
func retry(call func(context.Context) error) error {
	for {
		err := call(context.Background())
		if class := engine.ClassOf(err); class != engine.ClassRetry && class != engine.ClassLeader {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}
