package netio

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/loopback"
)

// TestSilentConnectionsKeepNobodyOut: silent connections make room for a member at once.
func TestSilentConnectionsKeepNobodyOut(t *testing.T) {
	sampleModes(t)
	t.Parallel()
	log := newLogSink()
	cfg := testConfig(2)
	cfg.Logger, cfg.HandshakesMax, cfg.HandshakeTimeout = log.logger(), 3, time.Minute
	b := start(t, cfg, newSink())
	var silent []net.Conn
	for range 20 {
		silent = append(silent, rawDial(t, b.Addr()))
	}
	enter(t, b.Addr(), 1, 2)
	for _, c := range silent[:17] {
		wantEnd(t, c)
	}
	if n := b.Stats().By[AcceptTooManyHandshakes]; n < 17 {
		t.Errorf("%d connections were evicted, want 17 or more", n)
	}
	if n := log.await(t, "cause="+AcceptTooManyHandshakes.String()); n != 1 {
		t.Errorf("%d lines, want 1", n)
	}
	if n := b.Stats().By[HandshakeTimedOut]; n != 0 {
		t.Errorf("%d evicted connections are counted a second time", n)
	}
}

// TestAcceptedConnectionIsNotEvicted, even if its answer is delayed.
func TestAcceptedConnectionIsNotEvicted(t *testing.T) {
	t.Parallel()
	got := newSink()
	cfg := testConfig(2)
	cfg.HandshakesMax, cfg.HandshakeTimeout = 3, time.Minute
	b := start(t, cfg, got)
	c, hello := rawDial(t, b.Addr()), helloFrom(1, 2, codec.LaneControl)
	b.mu.Lock() // without it the connection gets no slot
	unlock := sync.OnceFunc(b.mu.Unlock)
	defer unlock()
	write(t, c, codec.AppendHandshake(nil, &hello))
	got.wait(t, "the question about it", func() bool { return len(got.verified) == 1 })
	for range 5 {
		rawDial(t, b.Addr())
	}
	until(t, "an eviction", func() bool { return b.Stats().By[AcceptTooManyHandshakes] > 0 })
	unlock()
	if answer, err := readHandshake(c); err != nil || answer.Status != codec.HandshakeAccepted {
		t.Errorf("answered %v, %v", answer.Status, err)
	}
}

// TestNothingIsAcceptedAfterClose: connections that are waiting when the transport is closed are
// closed too.
func TestNothingIsAcceptedAfterClose(t *testing.T) {
	t.Parallel()
	listener := must[*net.TCPListener](t)(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	defer listener.Close()
	d := admission{limit: 3, changed: make(chan struct{}, 1)}
	come := func() net.Conn {
		c := rawDial(t, listener.Addr().String())
		d.add(must[*net.TCPConn](t)(listener.AcceptTCP()))
		return c
	}
	early := come()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if g, _ := d.next(ctx); g != nil {
		t.Error("a connection was accepted after the end")
	}
	wantEnd(t, early)
	wantEnd(t, come())
}

// TestAddressesTakeTurns: many connections from one address keep out no member at another one. In
// order of arrival, it would have to wait for a minute here.
func TestAddressesTakeTurns(t *testing.T) {
	sampleModes(t)
	t.Parallel()
	const otherHost = "127.0.0.9"
	loopback.Require(t, otherHost)
	cfg := testConfig(2)
	cfg.HandshakesMax, cfg.HandshakeTimeout = 3, time.Minute
	b := start(t, cfg, newSink())
	elsewhere := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(otherHost)}}
	for range 900 {
		c, err := elsewhere.DialContext(t.Context(), "tcp", b.Addr())
		if err != nil {
			t.Skip("this system does not allow 900 connections: ", err)
		}
		t.Cleanup(func() { _ = c.Close() })
	}
	began := time.Now()
	enter(t, b.Addr(), 1, 2)
	if took := time.Since(began); took > waitTimeout {
		t.Errorf("a member was accepted after %v", took)
	}
}
