package netio

import (
	"io"
	"net"
	"slices"
	"testing"

	"github.com/panjf2000/gnet/v2"

	"github.com/millrace/millrace/codec"
)

// loopConn returns both ends of a TLS connection, for a test that plays the event loop.
func loopConn(t *testing.T, got *sink) (*recordPeer, *inConn, directConn) {
	b := start(t, tlsConfig(t, 2), got)
	p, s := tlsPair(t, b)
	in := &inConn{t: b, from: s, parser: parser{from: 1, stream: codec.LaneControl, limit: 1 << 10}}
	if _, _, err := b.takeSlot(in); err != nil {
		t.Fatal(err)
	}
	in.slot.replace(in)
	c := directConn{raw: s.raw}
	in.openTLS(c)
	return p, in, c
}

// interruptedConn calls a function before each read.
type interruptedConn struct {
	net.Conn
	interrupt func()
}

func (c interruptedConn) Read(b []byte) (int, error) {
	c.interrupt()
	return c.Conn.Read(b)
}

// A second loop runs at each read of the first, whose chunk fills its buffer several times.
func TestLoopsShareNoPlaintext(t *testing.T) {
	if eventLoops == 0 || repeatsItself() {
		return
	}
	t.Parallel()
	got := newSink()
	p, in, c := loopConn(t, got)
	otherPeer, other, otherConn := loopConn(t, newSink())
	in.from.under.Conn = interruptedConn{in.input, func() {
		other.decrypt(otherConn, otherPeer.seal(wire(heartbeat(2, 9))))
	}}
	var want []codec.Packet
	var messages []byte
	for n := 0; len(messages) < 3*readBytesMax; n++ {
		want = append(want, heartbeat(2, n))
		messages = append(messages, wire(want[n])...)
	}
	if in.decrypt(c, p.seal(messages)) != gnet.None {
		t.Error("the connection was closed")
	}
	same(t, got.received(), want, 1)
}

// A confirmation tells the peer that nothing was lost, and that its slot is free.
func TestLoopConfirmsOnlyWholeMessages(t *testing.T) {
	if eventLoops == 0 || repeatsItself() {
		return
	}
	t.Parallel()
	whole, damaged := wire(heartbeat(2, 1)), wire(heartbeat(2, 1))
	damaged[len(damaged)-1] ^= 1
	for name, message := range map[string][]byte{"whole": whole, "begun": whole[:1], "cut": whole[:len(whole)-1], "damaged": damaged} {
		p, in, c := loopConn(t, newSink())
		action := in.decrypt(c, slices.Concat(p.seal(message), p.closeNotify()))
		_ = c.raw.Close()
		_, err := io.Copy(io.Discard, p)
		confirmed := err == nil && !p.under.ended
		if action != gnet.Close || confirmed != (name == "whole") || (confirmed && !in.left) {
			t.Errorf("%s message: action %v, confirmed: %t, slot left: %t", name, action, confirmed, in.left)
		}
	}
}
