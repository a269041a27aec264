package netio

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// TestExhaustedConnectionsAreReplaced: packets of all sizes arrive once and in order on every stream while keys are
// exhausted, and no loss is reported.
func TestExhaustedConnectionsAreReplaced(t *testing.T) {
	if repeatsItself() {
		return
	}
	t.Parallel()
	log, got, sent := newLogSink(), newSink(), newSink()
	cfg := tlsConfig(t, 2)
	cfg.Logger = log.logger()
	b := start(t, cfg, got)
	cfg = tlsConfig(t, 1)
	cfg.Logger = log.logger()
	const limit = 20
	a := start(t, cfg, sent, func(a *TCP) { a.recordsMax = limit })
	connect(t, a, 2, b.Addr())
	downs := func() int { sent.mu.Lock(); defer sent.mu.Unlock(); return len(sent.downs) }
	before := downs()
	want := map[codec.Lane][]codec.Packet{}
	send := func(stream codec.Lane, p codec.Packet) {
		want[stream] = append(want[stream], p)
		a.Send(stream, []codec.Packet{p})
	}
	for n := range 200 {
		send(codec.LaneAppend, appendOf(t, 2, n, []int{10, 3000, 20_000, 300_000}[n%4]))
		send(codec.LaneControl, heartbeat(2, n))
		if n%10 == 0 {
			send(codec.LaneSnapshot, pieceOf(2, n, 100_000))
		}
		if n%50 == 0 { // a single message, which its sender writes itself
			got.wait(t, "all packets so far", func() bool { return len(got.packets) == len(want[1])+len(want[2])+len(want[3]) })
		}
	}
	got.wait(t, "all packets", func() bool { return len(got.packets) == len(want[1])+len(want[2])+len(want[3]) })
	for stream, packets := range want {
		same(t, got.receivedOn(stream), packets, 1)
	}
	s := a.Stats()
	if s.Reconnected < 5 { // waiting packets are taken together, so a connection may exceed the limit
		t.Errorf("%d connections were replaced, with a limit of %d records", s.Reconnected, limit)
	}
	if n := downs() - before; n != 0 || s.By[DropUnsent]+s.By[DropFull]+s.By[DropNotConnected] != 0 {
		t.Errorf("Down was called %d times; refused or dropped: %v", n, s.By)
	}
	if s, lines := b.Stats(), log.count("level="); s.By[StreamReplaced] != 0 || lines != 0 {
		t.Errorf("%d connections replaced open ones, and the log has %d lines", s.By[StreamReplaced], lines)
	}
}

// TestExhaustedConnectionToAnOlderNode: a version before 0.3 closes the connection without confirmation, and a hanging
// peer doesn't answer. Packets may be lost then, so Down is called.
func TestExhaustedConnectionToAnOlderNode(t *testing.T) {
	if repeatsItself() {
		return
	}
	t.Parallel()
	for name, end := range map[string]func(context.Context, net.Conn){
		"closes":       func(_ context.Context, c net.Conn) { _, _ = io.Copy(io.Discard, c) },
		"stands still": func(ctx context.Context, _ net.Conn) { <-ctx.Done() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sent := newSink()
			cfg := tlsConfig(t, 1)
			cfg.PeerTimeout = time.Second
			a := start(t, cfg, sent, func(a *TCP) { a.recordsMax = 3 })
			connect(t, a, 2, oldPeer(t, end))
			sent.mu.Lock()
			before := len(sent.downs)
			sent.mu.Unlock()
			until(t, "Down", func() bool {
				a.Send(codec.LaneControl, []codec.Packet{heartbeat(2, 1)})
				sent.mu.Lock()
				defer sent.mu.Unlock()
				return len(sent.downs) > before
			})
			waitUp(t, a, 2, codec.LaneControl)
		})
	}
}

// oldPeer listens as node 2 of a version that doesn't confirm that it has read everything. read ends with the
// connection, or before.
func oldPeer(t *testing.T, read func(context.Context, net.Conn)) string {
	t.Helper()
	listener := must[net.Listener](t)(net.Listen("tcp", "127.0.0.1:0"))
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			raw, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() {
				defer raw.Close()
				defer closeOnEnd(ctx, raw)()
				c := tls.Server(raw, tlsAs(2))
				if h, err := readHandshake(c); err == nil {
					if _, err := c.Write(codec.AppendHandshake(nil, accepts(2)(h))); err == nil {
						read(ctx, c)
					}
				}
			})
		}
	})
	t.Cleanup(func() {
		cancel()
		_ = listener.Close()
		running.Wait()
	})
	return listener.Addr().String()
}
