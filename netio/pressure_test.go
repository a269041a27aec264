package netio

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// TestPeerThatStopsReading: a peer that stops reading one stream uses at most the stream's limit.
// Its other streams work. When it reads again, no packet is missing before the point at which
// packets were refused.
func TestPeerThatStopsReading(t *testing.T) {
	sampleModes(t)
	t.Parallel()
	for stream, packet := range map[codec.Lane]func(n, size int) codec.Packet{
		codec.LaneAppend:   func(n, size int) codec.Packet { return appendOf(t, 2, n, size) },
		codec.LaneSnapshot: func(n, size int) codec.Packet { return pieceOf(2, n, size) },
	} {
		t.Run(stream.String(), func(t *testing.T) { testPeerThatStopsReading(t, stream, packet) })
	}
}

func testPeerThatStopsReading(t *testing.T, stream codec.Lane, packet func(n, size int) codec.Packet) {
	const laneMax = 32 << 20 // the kernel alone buffers about 5 MiB for a peer that doesn't read
	goOn := make(chan struct{})
	release := sync.OnceFunc(func() { close(goOn) })
	defer release()
	got := newSink() // of both nodes, so that each packet extends the wait for Down
	address := fakePeer(t, accepts(2), func(c net.Conn) { serveLane(c, got, stream, goOn) })
	cfg := testConfig(1)
	cfg.LaneBytesMax, cfg.MessageBytesMax = laneMax, 1<<20
	a := start(t, cfg, got)
	connect(t, a, 2, address)

	l := a.peer(2).streams[stream]
	sent := 0
	for a.Stats().By[DropFull] == 0 {
		if sent > 10000 {
			t.Fatal("a stream that the peer doesn't read is never full")
		}
		a.Send(stream, []codec.Packet{packet(sent, 100<<10)})
		sent++
		l.mu.Lock()
		held := l.queued + l.unsent
		l.mu.Unlock()
		if held > laneMax {
			t.Fatalf("the stream holds %d bytes, limit %d", held, laneMax)
		}
	}
	kept := sent - 1
	other := codec.LaneAppend + codec.LaneSnapshot - stream
	for i := range 100 {
		a.Send(codec.LaneControl, []codec.Packet{heartbeat(2, i)})
		a.Send(other, []codec.Packet{onLane(t, other, i)})
		a.Send(stream, []codec.Packet{packet(kept+1+i, 10)})
	}
	got.wait(t, "heartbeats and the other stream's packets while this one is full", func() bool { return len(got.packets) == 200 })
	if n := a.Stats().By[DropFull]; n != 101 {
		t.Errorf("%d packets refused, want all 101 behind the full queue", n)
	}
	l.mu.Lock()
	if buffered := l.unsent; l.conn == nil || buffered > laneMax {
		t.Errorf("connected %v, %d bytes unsent", l.conn != nil, buffered)
	}
	l.mu.Unlock()
	got.mu.Lock()
	if len(got.downs) != 0 {
		t.Errorf("Down called %v while the stream has no room", got.downs)
	}
	got.mu.Unlock()

	release()
	got.wait(t, "Down", func() bool { return len(got.downs) == 1 })
	waitUp(t, a, 2, stream)
	a.Send(stream, []codec.Packet{packet(999999, 10)})
	got.wait(t, "all packets", func() bool { return len(got.packets) == 200+kept+1 })
	came := got.receivedOn(stream)
	for i := range kept {
		if int(came[i].Message.Stamp) != i {
			t.Fatalf("packet %d has number %d", i, came[i].Message.Stamp)
		}
	}
	if came[kept].Message.Stamp != 999999 {
		t.Errorf("after Down came number %d", came[kept].Message.Stamp)
	}
}

// onLane returns a small packet for the stream.
func onLane(t testing.TB, stream codec.Lane, n int) codec.Packet {
	switch stream {
	case codec.LaneAppend:
		return appendOf(t, 2, n, 10)
	case codec.LaneSnapshot:
		return pieceOf(2, n, 10)
	}
	return heartbeat(2, n)
}

// serveLane reads a connection like a peer, except for the slow stream, which it reads only once
// goOn is closed.
func serveLane(c net.Conn, s *sink, slow codec.Lane, goOn chan struct{}) {
	var first [codec.MessageHeaderSize]byte
	if _, err := io.ReadFull(c, first[:]); err != nil {
		return
	}
	stream := codec.MessageKind(first[5]).Lane()
	if stream == slow {
		<-goOn
	}
	p := &parser{from: 2, stream: stream, limit: messageBytesLimit}
	deliver := s.link().Deliver
	buf := make([]byte, 64<<10)
	for n, err := copy(buf, first[:]), error(nil); err == nil; n, err = c.Read(buf) {
		if p.feed(buf[:n], deliver) != nil {
			return
		}
	}
}

// TestSnapshotsGiveWay: a snapshot delays neither heartbeats nor appends. While tens of megabytes
// are queued on the snapshot stream, at least half of the other packets arrive before more of it
// than one loop can be handling. The other half may be delayed by the scheduler.
func TestSnapshotsGiveWay(t *testing.T) {
	sampleModes(t)
	t.Parallel()
	const (
		size    = 1 << 20  // of one piece
		waiting = 64       // pieces that are always in flight
		rounds  = 150      // packets that must overtake them, on each stream
		most    = 16 << 20 // most of a snapshot that may arrive before a packet sent meanwhile, in the median
	)
	got := newSink()
	var snapshot atomic.Int64 // pieces received
	got.deliver = func(packets []codec.Packet) {
		if packets[0].Message.Kind == codec.MessageSnapshot {
			snapshot.Add(int64(len(packets)))
			packets = nil
		}
		got.change(func() { got.packets = append(got.packets, packets...) })
	}
	a, b := start(t, testConfig(1), newSink()), start(t, testConfig(2), got)
	connect(t, a, 2, b.Addr())
	piece := []codec.Packet{pieceOf(2, 1, size)}
	sent := int64(0)
	fill := func() {
		for ; sent-snapshot.Load() < waiting; sent++ {
			a.Send(codec.LaneSnapshot, piece)
		}
	}
	for _, stream := range []codec.Lane{codec.LaneControl, codec.LaneAppend} {
		var passed []int64
		for i := range rounds {
			fill()
			before, have := snapshot.Load(), len(got.received())
			a.Send(stream, []codec.Packet{onLane(t, stream, i)})
			got.wait(t, "a packet that overtakes a snapshot", func() bool { return len(got.packets) > have })
			passed = append(passed, (snapshot.Load()-before)*size)
		}
		slices.Sort(passed)
		if median := passed[rounds/2]; median > most {
			t.Errorf("%v stream: in the median %d MiB of a snapshot came first, want at most %d", stream, median>>20, most>>20)
		}
	}
	got.wait(t, "the whole snapshot", func() bool { return snapshot.Load() == sent })
	if n := a.Stats().By[DropFull]; n != 0 {
		t.Errorf("%d packets refused", n)
	}
}

// TestFullLaneWhoseConnectionEnds: Down is called, and nothing stays queued.
func TestFullLaneWhoseConnectionEnds(t *testing.T) {
	t.Parallel()
	stall := make(chan struct{})
	release := sync.OnceFunc(func() { close(stall) })
	defer release()
	address := fakePeer(t, accepts(2), func(net.Conn) { <-stall })
	up := newSink()
	cfg := testConfig(1)
	// The kernel alone buffers about 5 MiB. The stream stays full, and isn't dialed a second time.
	cfg.LaneBytesMax, cfg.MessageBytesMax, cfg.BackoffMin, cfg.BackoffMax = 32<<20, 1<<20, time.Minute, time.Hour
	a := start(t, cfg, up)
	connect(t, a, 2, address)
	for i := 0; a.Stats().By[DropFull] == 0; i++ {
		a.Send(codec.LaneAppend, []codec.Packet{appendOf(t, 2, i, 200<<10)})
	}
	release()
	up.wait(t, "Down of all streams", func() bool { return len(up.downs) == streams })
	l := a.peer(2).streams[codec.LaneAppend]
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil || l.queue != nil || l.queued+l.unsent != 0 {
		t.Errorf("after the end: connection %v, %d packets, %d bytes", l.conn != nil, len(l.queue), l.queued+l.unsent)
	}
	if a.Stats().By[DropUnsent] == 0 {
		t.Error("the queued packets are not counted as dropped")
	}
}

// TestMessageAboveTheLimit: a message above the limit is refused and logged, and the stream works
// on.
func TestMessageAboveTheLimit(t *testing.T) {
	t.Parallel()
	log, up, got := newLogSink(), newSink(), newSink()
	cfg := testConfig(1)
	cfg.MessageBytesMax, cfg.Logger = 10000, log.logger()
	a, b := start(t, cfg, up), start(t, testConfig(2), got)
	connect(t, a, 2, b.Addr())
	a.Send(codec.LaneAppend, []codec.Packet{appendOf(t, 2, 1, 10), appendOf(t, 2, 2, 20000), appendOf(t, 2, 3, 10)})
	up.wait(t, "Down", func() bool { return len(up.downs) == 1 })
	waitUp(t, a, 2, codec.LaneAppend)
	a.Send(codec.LaneAppend, []codec.Packet{appendOf(t, 2, 4, 10)})
	got.wait(t, "two packets", func() bool { return len(got.packets) == 2 })
	same(t, got.received(), []codec.Packet{appendOf(t, 2, 1, 10), appendOf(t, 2, 4, 10)}, 1)
	if s := a.Stats(); s.By[DropTooLarge] != 1 || s.By[DropFull] != 1 || log.count("larger than MessageBytesMax") != 1 {
		t.Errorf("stats %v, log:\n%s", s.By, log.buf.String())
	}
}

// TestNoSliceIsKept: every buffer is overwritten after its callback or write, and yet all frames
// and data arrive unaltered. The receiver is slow at first, so that writes have to wait.
func TestNoSliceIsKept(t *testing.T) {
	t.Parallel()
	poison := func(tr *TCP) { tr.afterTraffic, tr.afterWrite = scribble, scribble }
	got := newSink()
	gate := make(chan struct{})
	release := sync.OnceFunc(func() { close(gate) })
	defer release()
	got.deliver = func(packets []codec.Packet) {
		<-gate // allowed in a test, but not in an engine
		got.change(func() { got.packets = append(got.packets, packets...) })
		scribbleBatch(packets)
	}
	a, b := start(t, testConfig(1), newSink(), poison), start(t, testConfig(2), got, poison)
	connect(t, a, 2, b.Addr())
	var want []codec.Packet
	sizes := []int{0, 60, 1900, 2500, 40000, 300000}
	for i := range 600 {
		p := appendOf(t, 2, i, sizes[i%len(sizes)])
		if i%4 == 3 {
			p = forwardOf(2, i, 1+sizes[i%len(sizes)])
		}
		want = append(want, p)
	}
	a.Send(codec.LaneAppend, want)
	l := a.peer(2).streams[codec.LaneAppend]
	until(t, "a full socket", func() bool { l.mu.Lock(); defer l.mu.Unlock(); return l.writing && l.unsent > 0 })
	release()
	got.wait(t, "all packets", func() bool { return len(got.packets) == len(want) })
	same(t, got.received(), want, 1)
}

func scribbleBatch(packets []codec.Packet) {
	for i := range packets {
		packets[i] = codec.Packet{Node: 0xdb}
	}
}

// TestPiecesThroughTheEventLoop sends single bytes, then a hundred messages in one write.
func TestPiecesThroughTheEventLoop(t *testing.T) {
	t.Parallel()
	got := newSink()
	b := start(t, testConfig(2), got, func(tr *TCP) { tr.afterTraffic = scribble })
	c, status := rawPeer(t, b.Addr(), helloFrom(1, 2, codec.LaneAppend))
	if status != codec.HandshakeAccepted {
		t.Fatal(status)
	}
	few, many := mixed(t, 3), mixed(t, 100)
	for _, one := range wire(few...) {
		write(t, c, []byte{one})
	}
	write(t, c, wire(many...))
	got.wait(t, "all messages", func() bool { return len(got.packets) == 103 })
	same(t, got.received(), append(few, many...), 1)
}

// TestRoomWhileTheRestIsWritten: a stream that refused a packet has room again as soon as half of
// its queue is free, even while the rest is being written. Down doesn't wait for a peer that reads
// nothing.
func TestRoomWhileTheRestIsWritten(t *testing.T) {
	t.Parallel()
	wrote, goOn := make(chan struct{}, 2), make(chan struct{})
	up := newSink()
	cfg := testConfig(1)
	cfg.LaneBytesMax, cfg.MessageBytesMax = 320_000, 160_000
	a := start(t, cfg, up, func(tr *TCP) {
		tr.afterWrite = func([]byte) {
			wrote <- struct{}{}
			<-goOn
		}
	})
	release := sync.OnceFunc(func() { close(goOn) })
	defer release()
	connect(t, a, 2, fakePeer(t, accepts(2), readAll))
	a.Send(codec.LaneAppend, []codec.Packet{appendOf(t, 2, 1, 80_000)}) // more than a sender writes itself, and one write
	<-wrote
	a.Send(codec.LaneAppend, []codec.Packet{appendOf(t, 2, 2, 120_000), appendOf(t, 2, 3, 240_000)})
	goOn <- struct{}{}
	<-wrote // the second, which blocks
	up.wait(t, "Down", func() bool { return len(up.downs) == 1 })
}

// TestSenderFillsTheSocket: if the socket accepts only part of a sender's own write, the rest
// follows once and in order.
func TestSenderFillsTheSocket(t *testing.T) {
	t.Parallel()
	goOn := make(chan struct{})
	release := sync.OnceFunc(func() { close(goOn) })
	defer release()
	got := newSink()
	a := start(t, testConfig(1), newSink())
	connect(t, a, 2, fakePeer(t, accepts(2), func(c net.Conn) { serveLane(c, got, codec.LaneAppend, goOn) }))
	l := a.peer(2).streams[codec.LaneAppend]
	var want []codec.Packet
	for waiting := 0; waiting < 1<<20; {
		l.mu.Lock()
		o, writing := l.conn, l.writing
		l.mu.Unlock()
		if !writing {
			o.mu.Lock()
			o.before = time.Time{} // the next sender writes if nobody else does
			o.mu.Unlock()
		}
		from := len(want)
		for range 15 { // small enough to be joined, and for a sender to write together
			want = append(want, appendOf(t, 2, len(want), 1900))
		}
		a.Send(codec.LaneAppend, want[from:])
		l.mu.Lock()
		waiting = l.queued
		l.mu.Unlock()
	}
	release()
	got.wait(t, "all packets", func() bool { return len(got.packets) == len(want) })
	same(t, got.received(), want, 2)
}

// TestSendersShareAConnection: several goroutines send on one stream, so that senders and the
// connection's goroutine take turns writing. The packets of each arrive complete and in order.
func TestSendersShareAConnection(t *testing.T) {
	sampleModes(t)
	sampleModes(t)
	t.Parallel()
	const senders, rounds = 4, 200
	got := newSink()
	next := make([]int, senders)
	wrong := ""
	got.deliver = func(packets []codec.Packet) {
		got.change(func() {
			for i := range packets {
				who, n := int(packets[i].Message.Stamp)%senders, int(packets[i].Message.Stamp)/senders
				if n != next[who] {
					wrong = fmt.Sprintf("sender %d: packet %d, want %d", who, n, next[who])
				}
				next[who]++
			}
		})
	}
	address := fakePeer(t, accepts(2), func(c net.Conn) {
		p := &parser{from: 2, stream: codec.LaneAppend, limit: messageBytesLimit}
		buf := make([]byte, 9000)
		probe := buf[:codec.MessageHeaderSize]
		if _, _ = io.ReadFull(c, probe); !bytes.Equal(probe, encodeProbe(codec.LaneAppend)) {
			_, _ = io.Copy(io.Discard, c) // another stream
			return
		}
		for n, err := c.Read(buf); err == nil; n, err = c.Read(buf) {
			if err := p.feed(buf[:n], got.link().Deliver); err != nil {
				got.change(func() { wrong = err.Error() })
				return
			}
		}
	})
	a := start(t, testConfig(1), newSink())
	connect(t, a, 2, address)
	sizes := []int{1, 150, 1900, 5000, 20000, 30, 50000}
	var running sync.WaitGroup
	for who := range senders {
		running.Go(func() {
			sent := 0
			for round := range rounds {
				var packets []codec.Packet
				for range 1 + round%3 {
					packets = append(packets, appendOf(t, 2, sent*senders+who, sizes[(round+sent)%len(sizes)]))
					sent++
				}
				a.Send(codec.LaneAppend, packets)
				got.wait(t, "a sender's packets", func() bool { return next[who] >= sent || wrong != "" })
			}
		})
	}
	running.Wait()
	if s := a.Stats(); wrong != "" || s.By[DropFull]+s.By[DropUnsent] != 0 {
		t.Fatalf("%s, stats %+v", wrong, s)
	}
}

// TestGroupsShareAQueue: a group that floods a stream to a peer that reads nothing leaves room for
// others. Only its own packets are refused, and only it is told. It can go on once the peer reads
// again, and the other group's packets are complete.
func TestGroupsShareAQueue(t *testing.T) {
	sampleModes(t)
	t.Parallel()
	const busy, quiet, size = 1, 2, 100 << 10
	goOn := make(chan struct{})
	release := sync.OnceFunc(func() { close(goOn) })
	defer release()
	got, up := newSink(), newSink()
	var told []codec.GroupID
	cfg := testConfig(1)
	cfg.LaneBytesMax, cfg.MessageBytesMax = 32<<20, 1<<20
	link := up.link()
	link.GroupDown = func(peer codec.NodeID, lane codec.Lane, group codec.GroupID) {
		if peer != 2 || lane != codec.LaneAppend {
			t.Errorf("GroupDown(%d, %v, %d)", peer, lane, group)
		}
		up.change(func() { told = append(told, group) })
	}
	a, err := NewTCP(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Start(link); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := a.Close(); err != nil {
			t.Error(err)
		}
	}()
	connect(t, a, 2, fakePeer(t, accepts(2), func(c net.Conn) { serveLane(c, got, codec.LaneAppend, goOn) }))
	packet := func(group codec.GroupID, n int) codec.Packet {
		p := forwardOf(2, n, size)
		p.Message.Group = group
		return p
	}
	count := func(group codec.GroupID) (n int) {
		for i := range got.packets {
			if m := &got.packets[i].Message; m.Group == group {
				if group == quiet && int(m.Stamp) != n {
					t.Errorf("packet %d of the quiet group has number %d", n, m.Stamp)
				}
				n++
			}
		}
		return n
	}
	flood := 0
	for ; a.Stats().By[DropFull] == 0; flood++ {
		a.Send(codec.LaneAppend, []codec.Packet{packet(busy, flood)})
	}
	few := 30
	for i := range few {
		a.Send(codec.LaneAppend, []codec.Packet{packet(busy, 0), packet(quiet, i), packet(busy, 0)})
	}
	if refused := a.Stats().By[DropFull]; refused != uint64(1+2*few) {
		t.Errorf("%d packets refused, want %d, all of the busy group", refused, 1+2*few)
	}
	release()
	up.wait(t, "GroupDown", func() bool { return len(told) == 1 })
	until(t, "the busy group to be accepted again", func() bool {
		before := a.Stats().By[DropFull]
		a.Send(codec.LaneAppend, []codec.Packet{packet(busy, flood)})
		return a.Stats().By[DropFull] == before
	})
	got.wait(t, "all packets", func() bool { return count(busy) == flood && count(quiet) == few })
	up.mu.Lock()
	defer up.mu.Unlock()
	if len(up.downs) > 0 || slices.Contains(told, quiet) {
		t.Errorf("Down was called %v, GroupDown for groups %v", up.downs, told)
	}
}
