package node

import (
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"
)

// pool holds a run's connections to one node. If one ends, all are closed, so the leader search
// only needs to watch the first, which also carries the questions.
type pool struct {
	first   *stream
	filling sync.Mutex // serializes fill, which each group calls

	// mu guards the fields below. There is no single owner: clients pick connections while others
	// are added or closed.
	mu    sync.Mutex
	more  []*stream
	turn  int
	ended bool
}

// dialsMax bounds concurrent dials, so that they don't overflow the node's accept queue.
const dialsMax = 32

// fill dials until the pool has size connections.
func (p *pool) fill(ctx context.Context, to *peer, size int) error {
	p.filling.Lock()
	defer p.filling.Unlock()
	p.mu.Lock()
	missing := size - 1 - len(p.more)
	p.mu.Unlock()
	dials, ctx := errgroup.WithContext(ctx)
	dials.SetLimit(dialsMax)
	for range missing {
		// Goroutine: opens one connection; awaited below.
		dials.Go(func() error {
			s, err := to.remote.dial(ctx, to, p)
			if err != nil {
				return fmt.Errorf("one of %d connections: %w", size, err)
			}
			if !p.add(s) {
				s.client.Close()
				return errEnded
			}
			return nil
		})
	}
	return dials.Wait()
}

// add adds a connection. It returns false if the pool has already ended.
func (p *pool) add(s *stream) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ended {
		p.more = append(p.more, s)
	}
	return !p.ended
}

// next returns the connections round-robin, so that clients are spread evenly.
func (p *pool) next() *stream {
	p.mu.Lock()
	defer p.mu.Unlock()
	turn := p.turn % (1 + len(p.more))
	p.turn++
	if turn == 0 {
		return p.first
	}
	return p.more[turn-1]
}

// end is called when a connection has ended. If it is the first connection, end closes all others
// and waits for them. Otherwise it fails the first, which has the same effect.
func (p *pool) end(s *stream) {
	if s != p.first {
		p.first.client.Fail(errEnded)
		return
	}
	p.mu.Lock()
	p.ended = true
	more := p.more
	p.mu.Unlock()
	for _, other := range more {
		other.client.Close()
	}
}
