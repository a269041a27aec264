package netio

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
)

// rarelyDialing is for a node that is refused for a second, and would make hundreds of handshakes.
func rarelyDialing(id codec.NodeID) Config {
	cfg := testConfig(id)
	cfg.BackoffMin, cfg.BackoffMax = 100*time.Millisecond, 100*time.Millisecond
	return cfg
}

// TestCopyOfANodeIsRefused: a second process with the id of a connected node is refused, and both
// sides log the two addresses.
func TestCopyOfANodeIsRefused(t *testing.T) {
	sampleModes(t)
	t.Parallel()
	log, copyLog, got := newLogSink(), newLogSink(), newSink()
	cfg := testConfig(1)
	cfg.Logger, cfg.HandshakeTimeout = log.logger(), waitTimeout
	a := start(t, cfg, got)
	b := start(t, testConfig(2), newSink())
	connect(t, b, 1, a.Addr())
	connect(t, a, 2, b.Addr())

	second := rarelyDialing(2)
	second.Logger, second.HandshakeTimeout = copyLog.logger(), waitTimeout
	copied := start(t, second, newSink())
	copied.SetPeers([]codec.Node{{ID: 1, Address: a.Addr()}})
	log.wait(t, "the peer's line", func() bool { return log.countLocked("two processes use the same node ID") > 0 })
	copyLog.wait(t, "the copy's line", func() bool { return copyLog.countLocked("another process uses its node ID") > 0 })
	for name, l := range map[string]*logSink{"peer": log, "copy": copyLog} {
		if l.count(b.Addr()) != 1 || l.count(copied.Addr()) != 1 || l.count("level=") != 1 {
			t.Errorf("the %s does not name both addresses in one line:\n%s", name, l.buf.String())
		}
	}
	b.Send(codec.LaneControl, []codec.Packet{heartbeat(1, 1)})
	got.wait(t, "the original's packet", func() bool { return len(got.packets) == 1 })
	if s := a.Stats(); s.By[StreamReplaced] != 0 || s.By[RefusedCopy] == 0 || copied.Stats().ConnectionsOut != 0 {
		t.Errorf("the copy was accepted: %+v", s)
	}
	if err := b.Close(); err != nil { // like a node that moved: it is accepted when its old connections have ended
		t.Fatal(err)
	}
	waitAllUp(t, copied, 1)
}

// TestHalfOpenConnectionLocksNobodyOut: a machine that lost power doesn't end its connections. Its
// node is accepted from another address after PeerTimeout, even if the old connection stays open
// here.
func TestHalfOpenConnectionLocksNobodyOut(t *testing.T) {
	sampleModes(t)
	t.Parallel()
	cfg := testConfig(1)
	cfg.PeerTimeout = time.Second
	a := start(t, cfg, newSink())
	for stream := codec.LaneControl; stream < codec.LaneEnd; stream++ {
		hello := helloFrom(2, 1, stream)
		hello.Address = "127.0.0.1:1"
		if _, status := rawPeer(t, a.Addr(), hello); status != codec.HandshakeAccepted {
			t.Fatal(status)
		}
	}
	b := start(t, rarelyDialing(2), newSink())
	began := time.Now()
	connect(t, b, 1, a.Addr())
	if waited := time.Since(began); waited < cfg.PeerTimeout {
		t.Errorf("accepted after %v, while the old connection was open", waited)
	}
}

// TestProcessesThatTakeTurnsAreReported: two processes with the same address, for example behind
// NAT, can't be told apart. But a single process doesn't keep replacing its own open connection.
func TestProcessesThatTakeTurnsAreReported(t *testing.T) {
	onPipes(t, func(t *testing.T) { // only connections within workingTime of each other count
		l, log := listenForCopies(t)
		hello := helloFrom(1, 2, codec.LaneControl)
		hello.Address = "127.0.0.1:1"
		for replaced := range 3 * replacementsMax {
			c := clientAs(l.dial(t), hello.From)
			if _, status := rawPeerOn(t, c, hello); status != codec.HandshakeAccepted {
				t.Fatal(status)
			}
			synctest.Wait()
			want := min(replaced/replacementsMax, 1)
			if n := log.count("two processes use the same node ID"); n != want {
				t.Fatalf("%d lines after %d replacements, want %d", n, replaced, want)
			}
		}
	})
}

// TestNodeFoundAtHomeComesBeforeItsCopy: if both processes are new to a node, it prefers the one
// that it can dial itself.
func TestNodeFoundAtHomeComesBeforeItsCopy(t *testing.T) {
	t.Parallel()
	a := start(t, testConfig(1), newSink())
	b := start(t, testConfig(2), newSink())
	var ofCopy []net.Conn
	for stream := codec.LaneControl; stream < codec.LaneEnd; stream++ { // the copy was faster
		hello := helloFrom(2, 1, stream)
		hello.Address = "127.0.0.1:1"
		c, status := rawPeer(t, a.Addr(), hello)
		if status != codec.HandshakeAccepted {
			t.Fatal(status)
		}
		ofCopy = append(ofCopy, c)
	}
	// This comes first. If b only learned of a, it would redial whenever a does, and so replace
	// connections of its own.
	b.SetPeers([]codec.Node{{ID: 1, Address: a.Addr()}})
	connect(t, a, 2, b.Addr())
	waitAllUp(t, b, 1)
	for _, c := range ofCopy {
		wantEnd(t, c)
	}
	if n := a.Stats().By[StreamReplaced]; int(n) != streams {
		t.Errorf("%d connections replaced, want the copy's %d", n, streams)
	}
}

// TestSilentConnectionsAreNoCopy: a path swallows one connection after another, with their ends.
func TestSilentConnectionsAreNoCopy(t *testing.T) {
	parallelOnPipes(t)
	for _, timeout := range []time.Duration{time.Second, 2 * time.Second, peerTimeoutDefault} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(testsBegan))
			l, log := listenForCopies(t)
			cfg := pipeConfig(1, newPipeListener(), dialPipe(l, new(atomic.Bool)))
			cfg.PeerTimeout = timeout
			a := start(t, cfg, newSink())
			connect(t, a, 2, l.Addr().String())
			for range 2 * replacementsMax {
				o := outConnOf(a, codec.LaneAppend)
				o.to.raw.(*proxied).dead.Store(true)
				<-o.ended
				waitUp(t, a, 2, codec.LaneAppend)
			}
			if log.count("two processes") > 0 {
				t.Errorf("with a PeerTimeout of %v, one process is reported as two", timeout)
			}
		})
	}
}

// TestIdleCopyAtTheSameAddressIsReported, also if the two wait long before they redial.
func TestIdleCopyAtTheSameAddressIsReported(t *testing.T) {
	parallelOnPipes(t)
	for _, backoff := range []time.Duration{0, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(testsBegan))
			l, log := listenForCopies(t)
			for range 2 {
				cfg := pipeConfig(1, newPipeListener(), dialPipe(l, new(atomic.Bool)))
				cfg.BackoffMin, cfg.BackoffMax = backoff, backoff
				start(t, cfg, newSink()).SetPeers([]codec.Node{{ID: 2, Address: l.Addr().String()}})
				time.Sleep(15 * time.Second)
			}
			if log.count("two processes") == 0 {
				t.Errorf("with a backoff of %v, the copy is not reported", backoff)
			}
		})
	}
}

// listenForCopies starts node 2 in virtual time.
func listenForCopies(t *testing.T) (*pipeListener, *logSink) {
	l, log := newPipeListener(), newLogSink()
	cfg := pipeConfig(2, l, noRoute)
	cfg.Logger = log.logger()
	start(t, cfg, newSink())
	return l, log
}
