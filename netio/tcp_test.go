package netio

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/panjf2000/gnet/v2"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/errno"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/testenv"
)

func TestTwoNodesTalkOnAllLanesBothWays(t *testing.T) {
	t.Parallel()
	sinks := []*sink{newSink(), newSink()}
	a, b := start(t, testConfig(1), sinks[0]), start(t, testConfig(2), sinks[1])
	connect(t, a, 2, b.Addr())
	connect(t, b, 1, a.Addr())

	large := appendOf(t, 2, 7, 3<<20)
	a.Send(codec.LaneControl, []codec.Packet{heartbeat(2, 1)})
	appends := []codec.Packet{appendOf(t, 2, 5, 100), forwardOf(2, 1, 300), appendOf(t, 2, 6, 5000), large, forwardOf(2, 2, 5000)}
	pieces := []codec.Packet{pieceOf(2, 1, 1), pieceOf(2, 2, 5000), pieceOf(2, 3, 3<<20)}
	a.Send(codec.LaneAppend, appends)
	a.Send(codec.LaneSnapshot, pieces)
	b.Send(codec.LaneControl, []codec.Packet{heartbeat(1, 9)})
	held := codec.Packet{Node: 1, Message: codec.Message{Kind: codec.MessageSnapshotReply, Status: codec.StatusOK, Commit: 5001}}
	b.Send(codec.LaneSnapshot, []codec.Packet{held})

	sinks[1].wait(t, "9 packets at node 2", func() bool { return len(sinks[1].packets) == 9 })
	sinks[0].wait(t, "2 packets at node 1", func() bool { return len(sinks[0].packets) == 2 })
	same(t, sinks[0].receivedOn(codec.LaneControl), []codec.Packet{heartbeat(1, 9)}, 2)
	same(t, sinks[0].receivedOn(codec.LaneSnapshot), []codec.Packet{held}, 2)
	same(t, sinks[1].receivedOn(codec.LaneControl), []codec.Packet{heartbeat(2, 1)}, 1)
	same(t, sinks[1].receivedOn(codec.LaneAppend), appends, 1)
	same(t, sinks[1].receivedOn(codec.LaneSnapshot), pieces, 1)
	until(t, "counters", func() bool { // each is updated shortly after the event
		s, sender := b.Stats(), a.Stats()
		return sender.MessagesOut == 9 && s.MessagesIn == 9 && s.BytesIn == sender.BytesOut && s.BytesIn > 6<<20 &&
			int(s.ConnectionsIn) == streams && int(s.ConnectionsOut) == streams && int(s.Accepted) == streams
	})
}

// TestOrderUnderLoad keeps a window of packets in flight, so that none is refused. All must arrive
// in order.
func TestOrderUnderLoad(t *testing.T) {
	t.Parallel()
	const window = 500
	total := testenv.Pick(4000, 20_000)
	got := newSink()
	next := 0
	var wrong string
	got.deliver = func(packets []codec.Packet) {
		got.change(func() {
			for _, p := range packets {
				if int(p.Message.Stamp) != next || int(p.Frame.Meta().First) != next+1 {
					wrong = "out of order"
				}
				next++
			}
		})
	}
	a, b := start(t, testConfig(1), newSink()), start(t, testConfig(2), got)
	connect(t, a, 2, b.Addr())
	sizes := []int{1, 200, 1500, 2100, 9000, 70000}
	var made []codec.Packet
	for i := range total {
		made = append(made[:0], appendOf(t, 2, i, sizes[i%len(sizes)]))
		a.Send(codec.LaneAppend, made)
		if i%window == 0 {
			got.wait(t, "the window", func() bool { return next > i-window || wrong != "" })
		}
	}
	got.wait(t, "all packets", func() bool { return next == total || wrong != "" })
	if wrong != "" || a.Stats().By[DropFull] != 0 {
		t.Fatalf("%s at %d, stats %+v", wrong, next, a.Stats())
	}
}

func TestPeerRestartReconnectsAndTellsDown(t *testing.T) {
	t.Parallel()
	log, up := newLogSink(), newSink()
	cfg := testConfig(1)
	cfg.Logger = log.logger()
	a := start(t, cfg, up)
	first := newSink()
	address := loopback.Address(t)
	cfg2 := testConfig(2)
	cfg2.Listen = address
	b := start(t, cfg2, first)
	connect(t, a, 2, address)
	a.Send(codec.LaneControl, []codec.Packet{heartbeat(2, 1)})
	first.wait(t, "the first packet", func() bool { return len(first.packets) == 1 })
	downs := func() int { return len(up.downs) } // under the sink's lock
	up.change(func() {
		if downs() != 0 {
			t.Errorf("Down called %v on a good connection", up.downs)
		}
	})
	// Only a refusal at the address that the peer itself has announced proves its end.
	until(t, "the peer to dial back", func() bool { return a.peer(2).streams[codec.LaneControl].where.get(fromPeer) != "" })
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	up.wait(t, "Down of all streams", func() bool { return downs() >= streams })
	up.wait(t, "the end of its process", func() bool { return slices.Contains(up.ended, 2) })
	a.Send(codec.LaneControl, []codec.Packet{heartbeat(2, 2)})
	before := a.Stats().By[DropNotConnected]
	if before == 0 {
		t.Error("a packet to a dead peer was not counted as dropped")
	}
	log.wait(t, "a line about the dead peer", func() bool { return log.countLocked("no connection to peer") > 0 })

	again := newSink()
	start(t, cfg2, again)
	waitAllUp(t, a, 2)
	a.Send(codec.LaneControl, []codec.Packet{heartbeat(2, 3)})
	again.wait(t, "a packet after the restart", func() bool { return len(again.packets) == 1 })
	same(t, again.received(), []codec.Packet{heartbeat(2, 3)}, 1)
	until(t, "the count of reconnects", func() bool { return int(a.Stats().Reconnected) == streams })
	log.wait(t, "a line about its return", func() bool { return log.countLocked("connected again") > 0 })
	if n, m := log.count("no connection to peer"), log.count("level="); n != 1 || m != 2 {
		t.Errorf("%d lines about one dead peer, and %d altogether, want 1 and that it is back:\n%s", n, m, log.buf.String())
	}
}

// TestPeerThatConnectsIsDialedAtOnce: a returning peer doesn't wait for answers until the next
// attempt to reach it is due.
func TestPeerThatConnectsIsDialedAtOnce(t *testing.T) {
	t.Parallel()
	cfg, back := testConfig(1), testConfig(2)
	cfg.BackoffMin, cfg.BackoffMax = time.Minute, time.Minute
	back.Listen = loopback.Address(t)
	a := start(t, cfg, newSink())
	a.SetPeers([]codec.Node{{ID: 2, Address: back.Listen}})
	until(t, "an attempt of each stream", func() bool { return int(a.Stats().By[DialFailed]) == streams })
	connect(t, start(t, back, newSink()), 1, a.Addr())
	waitAllUp(t, a, 2)
}

// TestDownComesBeforeTheLaneTakesPacketsAgain: packets refused without a connection are reported
// before the stream accepts others.
func TestDownComesBeforeTheLaneTakesPacketsAgain(t *testing.T) {
	t.Parallel()
	up := newSink()
	a := start(t, testConfig(1), up)
	b, err := NewTCP(testConfig(2))
	if err != nil {
		t.Fatal(err)
	}
	l := a.newPeer(codec.Node{ID: 2}, new(addresses)).streams[codec.LaneControl]
	l.send([]codec.Packet{heartbeat(2, 1)})
	l.up(&outConn{stream: l})
	l.send([]codec.Packet{heartbeat(2, 2)})
	if l.queued != 0 || !l.refusing {
		t.Fatalf("queued %d bytes behind a refused packet", l.queued)
	}
	if _, report := l.prepareDown(time.Time{}); !report {
		t.Fatal("Down is not due")
	}
	l.send([]codec.Packet{heartbeat(2, 3)}) // while Down is called
	if l.accept() == 0 || !l.refusing {
		t.Fatal("accepts packets although one was refused during the call of Down")
	}
	if _, report := l.prepareDown(time.Time{}); !report {
		t.Fatal("Down is not due for a packet refused during its first call")
	}
	if l.accept(); l.refusing {
		t.Fatal("refuses although Down was called")
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestAddressInUse(t *testing.T) {
	t.Parallel()
	a := start(t, testConfig(1), newSink())
	cfg := testConfig(2)
	cfg.Listen = a.Addr()
	b, err := NewTCP(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	err = b.Start(newSink().link())
	if !errno.Is(err, syscall.EADDRINUSE) || !strings.Contains(err.Error(), a.Addr()) {
		t.Fatalf("error %v, want one that names %s", err, a.Addr())
	}
}

func TestStartTwiceAndAfterClose(t *testing.T) {
	t.Parallel()
	a := start(t, testConfig(1), newSink())
	if err := a.Start(newSink().link()); !errors.Is(err, ErrStarted) {
		t.Errorf("second start: %v", err)
	}
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	if err := a.Start(newSink().link()); !errors.Is(err, ErrClosed) {
		t.Errorf("start after close: %v", err)
	}
	a.Send(codec.LaneControl, []codec.Packet{heartbeat(2, 1)}) // no effect, no panic
	a.SetPeers([]codec.Node{{ID: 2, Address: "127.0.0.1:1"}})
}

func TestPanicInDeliverIsContained(t *testing.T) {
	t.Parallel()
	log, got := newLogSink(), newSink()
	first := true
	got.deliver = func(packets []codec.Packet) {
		if first {
			first = false
			panic("test: engine bug")
		}
		got.change(func() { got.packets = append(got.packets, packets...) })
	}
	cfg := testConfig(2)
	cfg.Logger = log.logger()
	up := newSink()
	a, b := start(t, testConfig(1), up), start(t, cfg, got)
	connect(t, a, 2, b.Addr())
	a.Send(codec.LaneControl, []codec.Packet{heartbeat(2, 1)})
	up.wait(t, "Down", func() bool { return len(up.downs) == 1 })
	waitUp(t, a, 2, codec.LaneControl)
	a.Send(codec.LaneControl, []codec.Packet{heartbeat(2, 2)})
	got.wait(t, "the packet after the panic", func() bool { return len(got.packets) == 1 })
	if b.Stats().By[Panicked] != 1 || log.count("test: engine bug") != 1 {
		t.Errorf("panics counted %d, log:\n%s", b.Stats().By[Panicked], log.buf.String())
	}
}

// TestCloseWhileBusy: Down may be called while the transport closes, but not after. The test isn't
// parallel, since its senders occupy the processors.
func TestCloseWhileBusy(t *testing.T) {
	sampleModes(t)
	for range 5 {
		var closed [2]bool
		var mu sync.Mutex
		sinks := []*sink{newSink(), newSink()}
		for i, s := range sinks {
			s.deliver = func([]codec.Packet) {
				mu.Lock()
				defer mu.Unlock()
				if closed[i] {
					t.Error("Deliver after Close")
				}
			}
			s.onDown = func(codec.NodeID, codec.Lane) {
				mu.Lock()
				defer mu.Unlock()
				if closed[i] {
					t.Error("Down after Close")
				}
			}
		}
		nodes := []*TCP{start(t, testConfig(1), sinks[0]), start(t, testConfig(2), sinks[1])}
		connect(t, nodes[0], 2, nodes[1].Addr())
		connect(t, nodes[1], 1, nodes[0].Addr())
		closing := make(chan struct{})
		sending, stop := context.WithCancel(t.Context())
		var senders sync.WaitGroup
		for i, n := range nodes {
			other := codec.NodeID(2 - i)
			packets := []codec.Packet{appendOf(t, other, 1, 100), appendOf(t, other, 2, 10000), heartbeat(9, 1)}
			senders.Go(func() {
				for sending.Err() == nil {
					for range 100 {
						n.Send(codec.LaneAppend, packets)
					}
					// Pause until Close is near. Go rarely polls the network while no processor is
					// idle, so on a slow machine hardly anything would arrive.
					select {
					case <-closing:
						runtime.Gosched()
					case <-time.After(time.Millisecond):
					}
				}
			})
		}
		until(t, "traffic", func() bool { return nodes[1].Stats().MessagesIn > 100 && nodes[0].Stats().MessagesIn > 100 })
		close(closing)
		var closers sync.WaitGroup
		for i, n := range nodes {
			closers.Go(func() {
				if err := n.Close(); err != nil {
					t.Error(err)
				}
				mu.Lock()
				closed[i] = true
				mu.Unlock()
			})
		}
		closers.Wait()
		stop()
		senders.Wait()
	}
}

// TestQuietLife: normal operation writes no log lines, neither ours nor gnet's.
func TestQuietLife(t *testing.T) {
	t.Parallel()
	log, up, got := newLogSink(), newSink(), newSink()
	cfg := testConfig(1)
	cfg.Logger = log.logger()
	a, b := start(t, cfg, up), start(t, testConfig(2), got)
	connect(t, a, 2, b.Addr())
	connect(t, b, 1, a.Addr())
	a.Send(codec.LaneControl, []codec.Packet{heartbeat(2, 1)})
	got.wait(t, "a packet", func() bool { return len(got.packets) == 1 })
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	if log.buf.Len() > 0 {
		t.Errorf("logged:\n%s", log.buf.String())
	}
}

func TestPeerThatMovesOrLeaves(t *testing.T) {
	t.Parallel()
	up, old, moved := newSink(), newSink(), newSink()
	a := start(t, testConfig(1), up)
	b1, b2 := start(t, testConfig(2), old), start(t, testConfig(2), moved)
	connect(t, a, 2, b1.Addr())
	connect(t, a, 2, b2.Addr())
	a.Send(codec.LaneControl, []codec.Packet{heartbeat(2, 1)})
	moved.wait(t, "a packet at the new address", func() bool { return len(moved.packets) == 1 })
	up.wait(t, "Down of the streams that moved", func() bool { return len(up.downs) == streams })
	a.SetPeers(nil)
	until(t, "the connections' end", func() bool { // except those to a peer that has dialed this node by now, see learned.go
		return b2.Stats().ConnectionsIn == 0 && b1.Stats().ConnectionsIn == 0 || a.Stats().ConnectionsIn > 0
	})
	a.Send(codec.LaneControl, []codec.Packet{heartbeat(3, 2)})
	if n := a.Stats().By[DropUnknownPeer]; n != 1 {
		t.Errorf("%d packets to an unknown peer counted, want 1", n)
	}
	if len(old.received()) != 0 {
		t.Error("the old address got a packet")
	}
}

// TestPeerIsFoundWhereItSaysItListens: a peer that moved is dialed at the address from its
// handshake while SetPeers has the old one, where nothing or another node may listen. If the
// announced address is the old one, that from SetPeers works.
func TestPeerIsFoundWhereItSaysItListens(t *testing.T) {
	sampleModes(t)
	t.Parallel()
	other := start(t, testConfig(3), newSink())
	for what, old := range map[string]string{"nobody": loopback.Address(t), "another node": other.Addr()} {
		t.Run(what, func(t *testing.T) {
			got := newSink()
			a, b := start(t, testConfig(1), newSink()), start(t, testConfig(2), got)
			a.SetPeers([]codec.Node{{ID: 2, Address: old}})
			connect(t, b, 1, a.Addr())
			waitUp(t, a, 2, codec.LaneControl)
			a.Send(codec.LaneControl, []codec.Packet{heartbeat(2, 1)})
			got.wait(t, "a packet at the announced address", func() bool { return len(got.packets) == 1 })

			// The peer goes and comes back at the address from SetPeers. The announced one is now
			// old.
			if err := b.Close(); err != nil {
				t.Fatal(err)
			}
			back := newSink()
			c := start(t, testConfig(2), back)
			a.SetPeers([]codec.Node{{ID: 2, Address: c.Addr()}})
			waitUp(t, a, 2, codec.LaneAppend)
			waitUp(t, a, 2, codec.LaneControl)
			a.Send(codec.LaneControl, []codec.Packet{heartbeat(2, 2)})
			back.wait(t, "a packet at the address of SetPeers", func() bool { return len(back.packets) == 1 })
		})
	}
}

// TestEventLoopsThatStopAreReported stops gnet's loops behind the transport's back, since they
// don't stop by themselves in practice.
func TestEventLoopsThatStopAreReported(t *testing.T) {
	t.Parallel()
	log := newLogSink()
	cfg := plainConfig(1)
	cfg.Logger, cfg.EventLoops = log.logger(), 1
	a, b := start(t, cfg, newSink()), start(t, plainConfig(2), newSink())
	connect(t, a, 2, b.Addr())
	connect(t, b, 1, a.Addr())
	until(t, "all connections", func() bool { return int(a.Stats().ConnectionsIn) == streams })
	if err := a.client.Stop(); err != nil {
		t.Fatal(err)
	}
	log.wait(t, "the report", func() bool { return log.countLocked("event loops have stopped unexpectedly") == 1 })
	log.wait(t, "the refused connection", func() bool { return log.countLocked("event loops have stopped\"") >= 1 })
	// Close stops the client again, which would close its files twice, so another one replaces it.
	other, err := gnet.NewClient(&events{t: a}, gnet.WithLogger(gnetLogger{cfg.Logger}))
	if err == nil {
		err = other.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	a.client = other
}

// TestNodeWithoutPeersAnswersWhoDialedIt: a node without peers can send to a node that dialed it.
func TestNodeWithoutPeersAnswersWhoDialedIt(t *testing.T) {
	t.Parallel()
	asked, answered := newSink(), newSink()
	a, b := start(t, testConfig(1), answered), start(t, testConfig(2), asked)
	connect(t, a, 2, b.Addr())
	until(t, "node 1 as a peer", func() bool { return b.peer(1) != nil })
	waitUp(t, b, 1, codec.LaneControl)
	b.Send(codec.LaneControl, []codec.Packet{heartbeat(1, 1)})
	answered.wait(t, "the answer", func() bool { return len(answered.packets) == 1 })
	b.SetPeers([]codec.Node{{ID: 1, Address: a.Addr()}}) // now named: the connection stays
	b.Send(codec.LaneControl, []codec.Packet{heartbeat(1, 2)})
	answered.wait(t, "the second answer", func() bool { return len(answered.packets) == 2 })
}

// TestLearnedPeerIsKeptWhileItIsConnected: a peer known only by its handshake is dialed until it
// disconnects. If SetPeers named and dropped it, it is dialed again when there is a packet for it.
func TestLearnedPeerIsKeptWhileItIsConnected(t *testing.T) {
	t.Parallel()
	got := newSink()
	b := start(t, testConfig(2), newSink())
	a := start(t, testConfig(1), got)
	connect(t, a, 2, b.Addr())
	until(t, "all connections, each of which announces node 1", func() bool { return int(b.Stats().ConnectionsIn) == streams })
	b.SetPeers([]codec.Node{{ID: 1, Address: a.Addr()}})
	b.SetPeers(nil)
	if b.peer(1) != nil {
		t.Fatal("a peer that SetPeers dropped is still one")
	}
	b.Send(codec.LaneControl, []codec.Packet{heartbeat(1, 1)}) // may be lost: it is hardly connected yet
	if b.peer(1) == nil {
		t.Fatal("a connected node for which there was a packet is no peer")
	}
	waitUp(t, b, 1, codec.LaneControl)
	until(t, "a packet to arrive", func() bool { // the connection may be replaced by the one that began before it, which loses packets
		b.Send(codec.LaneControl, []codec.Packet{heartbeat(1, 2)})
		return len(got.received()) > 0
	})
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	until(t, "node 1 to be forgotten", func() bool { return b.peer(1) == nil })
	b.Send(codec.LaneControl, []codec.Packet{heartbeat(1, 3)})
	if b.peer(1) != nil {
		t.Error("a node that is not connected was learned")
	}
}
