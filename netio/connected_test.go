package netio

import (
	"testing"

	"github.com/millrace/millrace/codec"
)

// TestConnectedSaysWhetherPacketsCanLeave checks both transports.
func TestConnectedSaysWhetherPacketsCanLeave(t *testing.T) {
	t.Parallel()
	a, cfg := start(t, testConfig(1), newSink()), testConfig(2)
	if a.Connected(2, codec.LaneAppend) {
		t.Error("connected to a node that SetPeers did not name")
	}
	b := start(t, cfg, newSink())
	connect(t, a, 2, b.Addr())
	waitUp(t, a, 2, codec.LaneAppend)
	if !a.Connected(2, codec.LaneAppend) {
		t.Error("not connected to a node that takes packets")
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	until(t, "the end of the connection", func() bool { return !a.Connected(2, codec.LaneAppend) })

	net := NewNetwork()
	one, two := net.Transport(1, testCluster, incarnation(1)), net.Transport(2, testCluster, incarnation(2))
	for _, p := range []*Inproc{one, two} {
		if err := p.Start(newSink().link()); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = p.Close() })
	}
	net.Cut(1, 2)
	if one.Connected(2, codec.LaneAppend) || !two.Connected(1, codec.LaneAppend) {
		t.Errorf("with the way from 1 to 2 cut: %v there, %v back, want false and true", one.Connected(2, codec.LaneAppend), two.Connected(1, codec.LaneAppend))
	}
}

// TestNotConnectedUntilLossIsReported: a new connection refuses packets until Down has reported
// those that were lost before it. A forwarded write or its answer would be among them.
func TestNotConnectedUntilLossIsReported(t *testing.T) {
	t.Parallel()
	told, during := newSink(), make(chan bool, 1)
	var a *TCP
	told.onDown = func(peer codec.NodeID, lane codec.Lane) {
		if lane == codec.LaneAppend {
			select {
			case during <- a.Connected(peer, lane):
			default:
			}
		}
	}
	cfg := testConfig(1)
	cfg.MessageBytesMax = 1 << 20
	start(t, cfg, told, func(tr *TCP) { a = tr })
	connect(t, a, 2, start(t, testConfig(2), newSink()).Addr())
	a.Send(codec.LaneAppend, []codec.Packet{forwardOf(2, 1, cfg.MessageBytesMax)})
	if <-during {
		t.Error("connected while the stream refuses packets")
	}
	until(t, "the stream to take packets again", func() bool { return a.Connected(2, codec.LaneAppend) })
}
