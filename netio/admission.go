package netio

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"
)

// Accepted connections without a completed handshake get one of a few places, each for a short
// time. The others wait here and not in the system's queue: that is first in, first out, so anyone
// who fills it would keep members out.

const (
	// handshakeGrace is the time that a handshake always gets; a member needs one round trip. When
	// all places are taken, a handshake that has lasted longer makes room for the next.
	handshakeGrace = 200 * time.Millisecond
	// waitingFactor is the number of waiting connections per place. Each needs only a file
	// descriptor.
	waitingFactor = 4
)

// admission holds the accepted connections without a completed handshake.
//
// Owner: shared. A lock and not an owner, because connections arrive on the accept goroutine and
// leave on their own.
type admission struct {
	limit   int
	mu      sync.Mutex
	active  []*newConn // in handshake, oldest first
	waiting []*newConn // for a place, oldest first
	closed  bool
	changed chan struct{} // capacity 1: a connection arrived or left
}

// newConn is an accepted connection without a completed handshake.
type newConn struct {
	conn    net.Conn
	remote  string
	since   time.Time
	evicted bool // closed to make room; guarded by the lock of admission
}

// add queues a connection. If the queue is full, it closes and returns the longest waiting
// connection of the address that has most of them, so that an address harms itself first.
func (d *admission) add(c net.Conn) (evicted *newConn) {
	// The methods of a connection may be the program's, and may block. RemoteAddr does behind a
	// proxy that sends the address first. So none is called under the lock.
	g := &newConn{conn: c, remote: hostOf(c.RemoteAddr())}
	d.mu.Lock()
	if d.closed {
		d.mu.Unlock()
		_ = c.Close()
		return nil
	}
	if len(d.waiting) >= waitingFactor*d.limit {
		evicted = most(d.waiting)
		d.waiting = without(d.waiting, evicted)
	}
	d.waiting = append(d.waiting, g)
	d.notify()
	d.mu.Unlock()
	if evicted != nil {
		_ = evicted.conn.Close() // nothing was exchanged on it
	}
	return evicted
}

// next waits for a free place and returns the next connection for it, with the one that was evicted
// for it, if any. When ctx ends it closes all waiting connections and returns nil.
func (d *admission) next(ctx context.Context) (g, evicted *newConn) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	// Check the context first, or hundreds of waiting connections would each get a goroutine only
	// to be closed.
	for ctx.Err() == nil {
		g, evicted, wait := d.tryNext()
		if evicted != nil {
			_ = evicted.conn.Close() // its own goroutine gets the error
		}
		if g != nil {
			return g, evicted
		}
		timer.Reset(wait)
		select {
		case <-d.changed:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	d.closeWaiting()
	return nil, nil
}

// tryNext returns the next connection and the evicted one, or how long to wait unless a connection
// arrives or leaves.
func (d *admission) tryNext() (g, evicted *newConn, wait time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.waiting) == 0 {
		return nil, nil, time.Hour
	}
	if len(d.active) >= d.limit {
		evicted = most(d.active)
		if wait := handshakeGrace - time.Since(evicted.since); wait > 0 {
			return nil, nil, wait
		}
		evicted.evicted = true
		d.active = without(d.active, evicted)
	}
	// Prefer the address with the fewest handshakes in progress. If connections were served in
	// order of arrival, many from one address would keep out the members at other addresses.
	g = least(d.waiting, count(d.active))
	g.since = time.Now()
	d.waiting = without(d.waiting, g)
	d.active = append(d.active, g)
	return g, evicted, 0
}

// leave frees the place of a connection and reports whether it had been evicted.
func (d *admission) leave(g *newConn) (evicted bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.active = without(d.active, g)
	d.notify()
	return g.evicted
}

func (d *admission) closeWaiting() {
	d.mu.Lock()
	waiting := d.waiting
	d.waiting, d.closed = nil, true
	d.mu.Unlock()
	for _, g := range waiting {
		_ = g.conn.Close() // nothing was exchanged on it
	}
}

func (d *admission) notify() {
	select {
	case d.changed <- struct{}{}:
	default:
	}
}

// count returns the number of connections from each address.
func count(all []*newConn) map[string]int {
	n := map[string]int{}
	for _, g := range all {
		n[g.remote]++
	}
	return n
}

// most returns the oldest connection of the address that has most of them.
func most(all []*newConn) (found *newConn) {
	n := count(all)
	for _, g := range all {
		if found == nil || n[g.remote] > n[found.remote] {
			found = g
		}
	}
	return found
}

// least returns the oldest connection of the address that has the lowest count in n.
func least(all []*newConn, n map[string]int) (found *newConn) {
	for _, g := range all {
		if found == nil || n[g.remote] < n[found.remote] {
			found = g
		}
	}
	return found
}

func without(all []*newConn, g *newConn) []*newConn {
	if i := slices.Index(all, g); i >= 0 {
		return slices.Delete(all, i, i+1)
	}
	return all
}
