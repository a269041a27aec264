package netio

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// These tests look at what running transports hold. Close would release a leak, and so hide it.

// repetitions is more than the goroutines that two nodes may have at one place in the code.
const repetitions = 2*streams + 2

var errBlocked = errors.New("blocked")

// sockets remembers connections, which also keeps the garbage collector from closing them.
type sockets struct {
	mu  sync.Mutex // several streams dial at once
	all []*net.TCPConn
}

func (s *sockets) add(c net.Conn, err error) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.all = append(s.all, c.(*net.TCPConn))
	}
	return c, err
}

func (s *sockets) open() []*net.TCPConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.all), func(c *net.TCPConn) bool {
		raw, err := c.SyscallConn()
		return err != nil || raw.Control(func(uintptr) {}) != nil
	})
}

type recordingListener struct {
	net.Listener
	accepted *sockets
}

func (l recordingListener) Accept() (net.Conn, error) { return l.accepted.add(l.Listener.Accept()) }

// watchedPair is node 1, which dials, and node 2, which only accepts, both with TLS.
type watchedPair struct {
	t                *testing.T
	a, b             *TCP
	log              *logSink // of a
	got              *sink    // of b
	sent             int
	dialed, accepted sockets
	// divert, if set, replaces the address that a dials, or fails the attempt.
	divert atomic.Pointer[func(ctx context.Context) (string, error)]
}

// pairRecordsMax is the limit for the keys of a watchedPair.
const pairRecordsMax = 4

func startWatchedPair(t *testing.T, trialPause time.Duration) *watchedPair {
	// New goroutines inherit the label, which tells them from those of parallel tests.
	pprof.SetGoroutineLabels(pprof.WithLabels(t.Context(), pprof.Labels("test", t.Name())))
	p := &watchedPair{t: t, log: newLogSink(), got: newSink()}
	own, peer := tlsConfig(t, 1), tlsConfig(t, 2)
	own.Logger = p.log.logger()
	own.Dialer = DialFunc(func(ctx context.Context, address string) (_ net.Conn, err error) {
		if divert := p.divert.Load(); divert != nil {
			if address, err = (*divert)(ctx); err != nil {
				return nil, err
			}
		}
		return p.dialed.add(new(net.Dialer).DialContext(ctx, "tcp", address))
	})
	// If b dialed back, a could learn of it again after its removal.
	peer.Dialer = DialFunc(func(context.Context, string) (net.Conn, error) { return nil, errBlocked })
	p.b = start(t, peer, p.got, func(b *TCP) {
		b.wrapListener = func(l net.Listener) net.Listener { return recordingListener{l, &p.accepted} }
	})
	p.a = start(t, own, newSink(), func(a *TCP) {
		a.recordsMax = pairRecordsMax
		a.trialPause = trialPause
	})
	connect(t, p.a, 2, p.b.Addr())
	return p
}

// send sends packets of one record each, and waits until they have arrived.
func (p *watchedPair) send(count int) {
	p.t.Helper()
	for range count {
		p.sent++
		p.a.Send(codec.LaneControl, []codec.Packet{heartbeat(2, p.sent)})
		p.got.wait(p.t, "the packet", func() bool { return len(p.got.packets) == p.sent })
	}
}

// renew sends packets until a connection has been replaced.
func (p *watchedPair) renew() {
	p.t.Helper()
	before := p.a.Stats().Reconnected
	until(p.t, "a renewal", func() bool {
		p.send(1)
		return p.a.Stats().Reconnected > before
	})
}

// goroutines returns the stacks of this test's goroutines, and how many have each.
func (p *watchedPair) goroutines() map[string]int {
	var profile strings.Builder
	if err := pprof.Lookup("goroutine").WriteTo(&profile, 1); err != nil {
		p.t.Fatal(err)
	}
	_, records, _ := strings.Cut(profile.String(), "\n")
	stacks := map[string]int{}
	for stack := range strings.SplitSeq(records, "\n\n") {
		var count int
		if _, err := fmt.Sscan(stack, &count); err == nil && strings.Contains(stack, fmt.Sprintf("%q", p.t.Name())) {
			stacks[stack] = count
		}
	}
	if len(stacks) == 0 {
		p.t.Fatalf("no goroutine has the test's label:\n%s", &profile)
	}
	return stacks
}

// surplus describes something that the nodes hold beyond this number of connections, or returns "".
func (p *watchedPair) surplus(connections int) string {
	dialed, accepted := len(p.dialed.open()), len(p.accepted.open())
	if dialed != connections || accepted > connections { // an event loop keeps only a duplicate
		return fmt.Sprintf("%d dialed and %d accepted sockets", dialed, accepted)
	}
	a, b := p.a.Stats(), p.b.Stats()
	for _, count := range []int64{a.ConnectionsOut, a.ConnectionsTLS, b.ConnectionsIn, b.ConnectionsTLS} {
		if count != int64(connections) {
			return fmt.Sprintf("the counts %+v and %+v", a, b)
		}
	}
	if peers := len(*p.b.peers.Load()); peers > connections/streams {
		return fmt.Sprintf("%d peers of node 2", peers)
	}
	p.b.mu.Lock()
	slots := len(p.b.slots)
	p.b.mu.Unlock()
	if slots > connections {
		return fmt.Sprintf("%d slots of node 2", slots)
	}
	for stack, count := range p.goroutines() {
		if count > 2*streams || strings.Contains(stack, "awaitReplaceable") {
			return "these goroutines:\n" + stack
		}
	}
	return ""
}

// wantOnly waits until the nodes hold nothing but this number of connections.
func (p *watchedPair) wantOnly(connections int) {
	p.t.Helper()
	var surplus string
	defer func() {
		if surplus != "" {
			p.t.Errorf("want only %d connections, but the nodes hold %s", connections, surplus)
		}
	}()
	until(p.t, "the nodes to release the rest", func() bool {
		surplus = p.surplus(connections)
		return surplus == ""
	})
}

// failTrials lets the next trials fail, and then renews the connection.
func (p *watchedPair) failTrials(address func() (string, error)) {
	var trials atomic.Int64
	p.divert.Store(new(func(context.Context) (string, error) {
		trials.Add(1)
		return address()
	}))
	p.send(pairRecordsMax)
	until(p.t, "the trials", func() bool { return trials.Load() > int64(repetitions) })
	p.divert.Store(nil)
	p.renew()
}

func TestRepetitionsLeaveNothingBehind(t *testing.T) {
	if repeatsItself() {
		return
	}
	t.Parallel()
	repeated := func(step func(p *watchedPair, round int)) func(*watchedPair) {
		return func(p *watchedPair) {
			for round := range repetitions {
				step(p, round)
			}
		}
	}
	for name, run := range map[string]func(*watchedPair){
		"renewals": repeated(func(p *watchedPair, _ int) { p.renew() }),
		"trials that can't connect": func(p *watchedPair) {
			p.failTrials(func() (string, error) { return "", errBlocked })
		},
		"trials at another node": func(p *watchedPair) {
			other := start(p.t, tlsConfig(p.t, 3), newSink())
			p.failTrials(func() (string, error) { return other.Addr(), nil })
		},
		"trials that fail in TLS": func(p *watchedPair) {
			plain := start(p.t, plainConfig(2), newSink())
			p.failTrials(func() (string, error) { return plain.Addr(), nil })
		},
		"reconnects": repeated(func(p *watchedPair, round int) {
			if err := p.dialed.open()[0].CloseWrite(); err != nil {
				p.t.Fatal(err)
			}
			until(p.t, "a new connection", func() bool { return p.a.Stats().Reconnected > uint64(round) })
		}),
		"a peer that is removed and added": repeated(func(p *watchedPair, _ int) {
			p.a.SetPeers(nil)
			connect(p.t, p.a, 2, p.b.Addr())
		}),
		"peers that come and go": repeated(func(p *watchedPair, round int) {
			visitor := start(p.t, tlsConfig(p.t, codec.NodeID(3+round)), newSink())
			connect(p.t, visitor, 2, p.b.Addr())
			if err := visitor.Close(); err != nil {
				p.t.Fatal(err)
			}
		}),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startWatchedPair(t, time.Millisecond)
			run(p)
			p.wantOnly(streams)
			p.a.SetPeers(nil)
			p.wantOnly(0)
		})
	}
}

// TestPeerIsRemovedDuringATrial: however the trial ends, no other one follows, the stream doesn't
// connect again, and the log doesn't complain about its key.
func TestPeerIsRemovedDuringATrial(t *testing.T) {
	if repeatsItself() {
		return
	}
	t.Parallel()
	for name, outcome := range map[string]error{"it passes": nil, "it fails": errBlocked} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startWatchedPair(t, time.Hour) // only the connection's end can end the pause
			var trials atomic.Int64
			removed := make(chan struct{})
			p.divert.Store(new(func(ctx context.Context) (string, error) {
				trials.Add(1)
				select {
				case <-removed:
				case <-ctx.Done():
				}
				return p.b.Addr(), outcome
			}))
			p.send(pairRecordsMax)
			until(t, "the trial", func() bool { return trials.Load() > 0 })

			p.a.SetPeers(nil)
			until(t, "the connections to end", func() bool { return len(p.dialed.open()) == 0 })
			close(removed)
			p.wantOnly(0)
			if n, lines := trials.Load(), p.log.count("beyond its limit"); n != 1 || lines != 0 {
				t.Errorf("%d attempts to connect and %d complaints, want 1 and 0", n, lines)
			}
		})
	}
}
