package netio

import (
	"net"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/loopback"
)

// connectAs opens a stream of node 1, which announces an address, to node 2.
func connectAs(t *testing.T, to *TCP, stream codec.Lane, address string) net.Conn {
	t.Helper()
	hello := helloFrom(1, 2, stream)
	hello.Address = address
	c, status := rawPeer(t, to.Addr(), hello)
	if status != codec.HandshakeAccepted {
		t.Fatalf("handshake: %v", status)
	}
	return c
}

// TestEndedDespiteLeftoverConnection: the end of one connection of a killed peer never arrives.
func TestEndedDespiteLeftoverConnection(t *testing.T) {
	t.Parallel()
	link := newSink()
	connectAs(t, start(t, testConfig(2), link), codec.LaneAppend, loopback.Address(t))
	link.wait(t, "the end of its process", func() bool { return slices.Contains(link.ended, 1) })
}

// TestEndedDespiteOwnLeftoverConnection: the connection that stays open is this node's control
// stream.
func TestEndedDespiteOwnLeftoverConnection(t *testing.T) {
	t.Parallel()
	link, cfg := newSink(), testConfig(1)
	cfg.PeerTimeout = time.Hour
	a := start(t, cfg, link)
	cfg = testConfig(2)
	cfg.Listen, cfg.PeerTimeout = loopback.Address(t), time.Hour
	b := start(t, cfg, newSink())
	connect(t, a, 2, cfg.Listen)
	until(t, "the peer to dial back", func() bool { return a.peer(2).where.get(fromPeer) != "" })

	// Each side loses everything but the control stream from a to b.
	if err := b.closeListeners(); err != nil {
		t.Fatal(err)
	}
	b.peer(1).stop()
	for _, in := range b.connectionsOf(1) {
		if in.parser.stream != codec.LaneControl {
			in.slot.clear(in)
		}
	}
	link.wait(t, "the end of its process", func() bool { return slices.Contains(link.ended, 2) })
}

// TestRunningPeerIsNotGone: a peer that refuses connections runs while it sends, or keeps all its
// streams.
func TestRunningPeerIsNotGone(t *testing.T) {
	t.Parallel()
	link := newSink()
	b := start(t, testConfig(2), link)
	now := time.Now()
	wantGone := func(when string, after time.Duration, want bool) {
		t.Helper()
		now = now.Add(after)
		if got := b.noteSilence(1, now); got != want {
			t.Errorf("%s: gone is %t, want %t", when, got, want)
		}
	}
	wantGone("without connections", 0, true)

	// The peer announces no address, so that no stream dials it and only this test times the
	// silence.
	control := connectAs(t, b, codec.LaneControl, "")
	connectAs(t, b, codec.LaneAppend, "")
	wantGone("at the first refusal", 0, false)
	wantGone("too early", leftoverSilence-1, false)
	wantGone("after the silence", 1, true)

	p := heartbeat(2, 1)
	write(t, control, codec.AppendMessage(nil, &p.Message, 0))
	link.wait(t, "the heartbeat", func() bool { return len(link.packets) == 1 })
	wantGone("after a heartbeat", time.Hour, false)

	connectAs(t, b, codec.LaneSnapshot, "")
	wantGone("with all streams", 0, false)
	wantGone("with all streams, idle", time.Hour, false)
}

// TestRareHeartbeatsAreMistakenOnlyOnce: a peer refuses connections, lacks a stream, and has a long
// heartbeat interval.
func TestRareHeartbeatsAreMistakenOnlyOnce(t *testing.T) {
	t.Parallel()
	link := newSink()
	b := start(t, testConfig(2), link)
	control := connectAs(t, b, codec.LaneControl, "")
	until(t, "the connection", func() bool { return len(b.connectionsOf(1)) == 1 })
	b.noteSilence(1, time.Now().Add(-leftoverSilence))

	p := heartbeat(2, 1)
	write(t, control, codec.AppendMessage(nil, &p.Message, 0))
	link.wait(t, "the heartbeat", func() bool { return len(link.packets) == 1 })
	b.noteSilence(1, time.Now())
	if b.noteSilence(1, time.Now().Add(time.Hour)) {
		t.Error("the peer counts as gone again before its next heartbeat")
	}
}
