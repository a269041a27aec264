package node

import (
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"
)

// pool has the connections of a run to one node. They end together, so that the search for the leader needs to watch
// only the first one, which also carries the questions.
type pool struct {
	first   *stream
	filling sync.Mutex // held while connections are added, since each group asks for them

	// mu guards the fields below. There is no single owner: clients take turns while connections come and go.
	mu    sync.Mutex
	more  []*stream
	turn  int
	ended bool
}

// dialsMax bounds the connections that are opened at the same time, to stay within the node's queue of new ones.
const dialsMax = 32

// fill dials until the pool has so many connections.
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

// add reports whether the pool has taken a connection.
func (p *pool) add(s *stream) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ended {
		p.more = append(p.more, s)
	}
	return !p.ended
}

// next returns the connections in turn, so that each gets as many clients.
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

// end is called when a connection has ended. The first one waits for the end of all others.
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
