package site

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Link connects a machine to the others. The path between two machines has the longer round trip
// of their links. All connections of a machine share its bandwidth, once in each direction.
//
// Owner: shared by the test and the node's goroutines. The network's mu guards the plain fields.
type Link struct {
	network   *network
	roundTrip atomic.Int64
	jitter    jitter
	out, in   bandwidth
	sends     atomic.Int64
	// pausedUntil is the time, in Unix nanoseconds, before which the link sends and receives
	// nothing.
	pausedUntil atomic.Int64

	isCut bool
	conns map[*conn]bool
}

// network knows which link listens at an address.
//
// Owner: shared, since all nodes dial; mu guards it.
type network struct {
	mu          sync.Mutex
	listeners   map[string]*listener
	portsChosen int
}

// firstChosenPort is the start of the range from which operating systems choose ports.
const firstChosenPort = 49152

// Set changes the round trip, and the bandwidth in bytes per second, where 0 means no limit.
func (l *Link) Set(roundTrip time.Duration, rate float64) {
	l.roundTrip.Store(int64(roundTrip))
	l.out.set(rate)
	l.in.set(rate)
}

// Pause holds back all that is sent from or to the machine for a time. No connection breaks, so
// the nodes notice only the silence.
func (l *Link) Pause(d time.Duration) { l.pausedUntil.Store(time.Now().Add(d).UnixNano()) }

// Cut breaks the machine's connections, and lets new ones fail until [Link.Heal].
func (l *Link) Cut() {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	l.isCut = true
	for c := range l.conns {
		c.in.reset()
		c.out.reset()
	}
}

// Heal undoes [Link.Cut].
func (l *Link) Heal() {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	l.isCut = false
}

// SentBytes returns how much the machine has sent.
func (l *Link) SentBytes() int64 { return l.out.moved() }

// arrival returns when a byte reaches another link, if it is ready to leave at the given time.
func (l *Link) arrival(to *Link, ready time.Time) time.Time {
	resumed := time.Unix(0, max(l.pausedUntil.Load(), to.pausedUntil.Load()))
	oneWay := time.Duration(max(l.roundTrip.Load(), to.roundTrip.Load()) / 2)
	return later(ready, resumed).Add(oneWay + l.jitter.draw(oneWay))
}

// jitter draws the extra delays of a link's packets.
//
// Owner: shared by all connections of the link; mu guards it.
type jitter struct {
	mu     sync.Mutex
	mean   float64
	random *rand.Rand
}

func (j *jitter) set(mean float64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mean = mean
}

func (j *jitter) draw(usual time.Duration) time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	return time.Duration(float64(usual) * j.mean * j.random.ExpFloat64())
}

// Listen returns a listener for [engine.Config]. The address is only a name, in the form ip:port.
// Port 0 stands for a new one.
func (l *Link) Listen(address string) (net.Listener, error) {
	addr, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if addr.Port == 0 {
		addr.Port = firstChosenPort + l.network.portsChosen
		l.network.portsChosen++
	}
	if l.network.listeners[addr.String()] != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: addr, Err: syscall.EADDRINUSE}
	}
	ln := &listener{link: l, addr: addr, backlog: make(chan *conn, backlogMax)}
	l.network.listeners[addr.String()] = ln
	return ln, nil
}

// Dial makes a connection for [engine.Config]. Like a TCP handshake, that takes a round trip.
func (l *Link) Dial(ctx context.Context, address string) (net.Conn, error) {
	peer := l
	l.network.mu.Lock()
	if ln := l.network.listeners[address]; ln != nil {
		peer = ln.link
	}
	l.network.mu.Unlock()

	select {
	case <-time.After(time.Until(peer.arrival(l, l.arrival(peer, time.Now())))):
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	ln := l.network.listeners[address]
	if l.isCut || (ln != nil && ln.link.isCut) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.EHOSTUNREACH}
	}
	if ln == nil || len(ln.backlog) == backlogMax {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	caller, callee := connect(l, ln.link, ln.addr)
	l.conns[caller] = true
	ln.link.conns[callee] = true
	ln.backlog <- callee
	return caller, nil
}

// backlogMax is how many connections may wait for Accept.
const backlogMax = 128

type listener struct {
	link *Link
	addr net.Addr
	// backlog is written and closed under the network's mu.
	backlog chan *conn
}

func (ln *listener) Addr() net.Addr { return ln.addr }

func (ln *listener) Accept() (net.Conn, error) {
	if c, open := <-ln.backlog; open {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (ln *listener) Close() error {
	n := ln.link.network
	n.mu.Lock()
	isOpen := n.listeners[ln.addr.String()] == ln
	if isOpen {
		delete(n.listeners, ln.addr.String())
		close(ln.backlog)
	}
	n.mu.Unlock()
	for c := range ln.backlog {
		c.Close()
	}
	return nil
}
