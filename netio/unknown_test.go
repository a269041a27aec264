package netio

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// enter connects all streams of a simulated node and returns them.
func enter(t testing.TB, address string, from, to codec.NodeID) (open []net.Conn) {
	t.Helper()
	for stream := codec.LaneControl; stream < codec.LaneEnd; stream++ {
		c, status := rawPeer(t, address, helloFrom(from, to, stream))
		if status != codec.HandshakeAccepted {
			t.Fatalf("node %d, %v stream: answered %v", from, stream, status)
		}
		open = append(open, c)
	}
	return open
}

// isOpen reports whether a silent connection is still open.
func isOpen(t testing.TB, c net.Conn) bool {
	t.Helper()
	if err := c.SetReadDeadline(time.Now().Add(time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	_, err := readPastReceipts(c)
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// TestMembersAreNeverCounted: hundreds of members behind one address keep all of their connections,
// whatever the limits are.
func TestMembersAreNeverCounted(t *testing.T) {
	sampleModes(t)
	t.Parallel()
	const members = 40 // far above all limits
	cfg := testConfig(2)
	cfg.ConnectionsMax, cfg.ConnectionsPerAddressMax, cfg.HandshakesMax = 6, 3, 3
	cfg.BackoffMin, cfg.BackoffMax = time.Minute, time.Minute
	b := start(t, cfg, newSink())
	var named []codec.Node
	for id := codec.NodeID(10); id < 10+members; id++ {
		named = append(named, codec.Node{ID: id}) // no node listens there
	}
	b.SetPeers(named)
	var open []net.Conn
	for _, n := range named {
		open = append(open, enter(t, b.Addr(), n.ID, 2)...)
	}
	for id := codec.NodeID(10_000); id < 10_010; id++ { // unknown peers take no member's place
		enter(t, b.Addr(), id, 2)
	}
	for i, c := range open {
		if !isOpen(t, c) {
			t.Fatalf("connection %d of %d members was closed: %+v", i, members, b.Stats().By)
		}
	}
	if n := b.Stats().By[AcceptTooManyFromAddress]; n == 0 {
		t.Error("no unknown peer was disconnected at the limit")
	}
}

// TestUnknownPeerReplacesTheQuietest: a new one is always accepted, because it may be the leader of
// a node that lags behind.
func TestUnknownPeerReplacesTheQuietest(t *testing.T) {
	sampleModes(t)
	t.Parallel()
	for _, c := range []struct {
		cause  Cause
		change func(*Config)
	}{
		{AcceptTooMany, func(c *Config) { c.ConnectionsMax = 4 * streams }},
		{AcceptTooManyFromAddress, func(c *Config) { c.ConnectionsPerAddressMax = 4 * streams }},
	} {
		t.Run(c.cause.String(), func(t *testing.T) {
			log, got := newLogSink(), newSink()
			cfg := testConfig(2)
			cfg.Logger = log.logger()
			c.change(&cfg)
			b := start(t, cfg, got)
			began := time.Now()
			leader := enter(t, b.Addr(), 10, 2)
			beats := 0
			for id := codec.NodeID(100); id < 130; id++ {
				enter(t, b.Addr(), id, 2)
				beats++
				write(t, leader[0], wire(heartbeat(0, beats)))
				got.wait(t, "the leader to be heard", func() bool { return len(got.packets) == beats })
			}
			for _, conn := range leader {
				if !isOpen(t, conn) {
					t.Error("the active peer was disconnected")
				}
			}
			until(t, "the others to be disconnected", func() bool { return int(b.Stats().ConnectionsIn) <= 4*streams+streams })
			n := log.await(t, "cause="+c.cause.String())
			if took := time.Since(began); n > 1+int(took/reportInterval) {
				t.Errorf("%d lines about the limit in %v, want one per %v", n, took, reportInterval)
			}
			until(t, "the disconnected peers to be forgotten", func() bool {
				b.mu.Lock()
				defer b.mu.Unlock()
				return len(b.slots) <= 5*streams && len(*b.peers.Load()) <= 5
			})
		})
	}
}

// TestUnknownPeersHoldLittleMemory: when incomplete messages of unknown peers need too much memory,
// the oldest of them are dropped. Members keep theirs.
func TestUnknownPeersHoldLittleMemory(t *testing.T) {
	sampleModes(t)
	t.Parallel()
	got := newSink()
	cfg := testConfig(2)
	cfg.MessageBytesMax = 1 << 20
	cfg.BackoffMin, cfg.BackoffMax = time.Minute, time.Minute
	const stay = 4
	b := start(t, cfg, got, func(b *TCP) { b.unknownBytesMax = stay << 20 })
	b.SetPeers([]codec.Node{{ID: 3}})
	large := wire(pieceOf(0, 1, 1<<20-1000))
	var open []net.Conn
	begin := func(id codec.NodeID) net.Conn {
		c, status := rawPeer(t, b.Addr(), helloFrom(id, 2, codec.LaneSnapshot))
		if status != codec.HandshakeAccepted {
			t.Fatal(status)
		}
		before := b.Stats().BytesIn
		write(t, c, large[:len(large)-1])
		// Wait for all of it, or this peer would count as active after the next one arrives.
		until(t, "what was sent", func() bool { return b.Stats().BytesIn-before == uint64(len(large)-1) })
		until(t, "the room for it", func() bool {
			b.mu.Lock()
			defer b.mu.Unlock()
			return b.slots[slotKey{id, codec.LaneSnapshot}].current.Load().pendingBytes.Load() == int64(len(large))
		})
		return c
	}
	member := begin(3)
	for id := codec.NodeID(10); id < 20; id++ {
		open = append(open, begin(id))
	}
	for _, c := range open[:10-stay] {
		wantEnd(t, c)
	}
	for _, c := range append(open[10-stay:], member) {
		write(t, c, large[len(large)-1:])
	}
	got.wait(t, "the messages of the others", func() bool { return len(got.packets) == stay+1 })
	if n := b.Stats().By[AcceptTooMuch]; int(n) != 10-stay {
		t.Errorf("%d peers were disconnected, want %d", n, 10-stay)
	}
}
