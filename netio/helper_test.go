package netio

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

const (
	testCluster = "test"
	waitTimeout = 20 * time.Second // how long a test waits for an event
)

func incarnation(n int) codec.Incarnation { return codec.Incarnation{byte(n), 1} }

type downCall struct {
	peer   codec.NodeID
	stream codec.Lane
}

// sink is a Link that records its calls and lets tests wait for them.
type sink struct {
	mu       sync.Mutex
	changed  chan struct{}
	packets  []codec.Packet
	bytes    int
	downs    []downCall
	ended    []codec.NodeID
	verified []codec.NodeID

	verify  func(codec.NodeID, codec.Incarnation) error // nil: accept everything
	deliver func([]codec.Packet)                        // nil: record the packets
	onDown  func(codec.NodeID, codec.Lane)
	answer  func(context.Context, codec.Handshake, []byte) []byte
}

func newSink() *sink { return &sink{changed: make(chan struct{})} }

// change runs f under the sink's lock and wakes waiting tests.
func (s *sink) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *sink) link() codec.Link {
	return codec.Link{
		Answer: s.answer,
		Verify: func(id codec.NodeID, i codec.Incarnation) error {
			s.change(func() { s.verified = append(s.verified, id) })
			if s.verify != nil {
				return s.verify(id, i)
			}
			return nil
		},
		Deliver: func(packets []codec.Packet) {
			if s.deliver != nil {
				s.deliver(packets)
				return
			}
			s.change(func() {
				for _, p := range packets {
					s.packets = append(s.packets, p)
					s.bytes += wireSize(&p)
				}
			})
		},
		Ended: func(id codec.NodeID) { s.change(func() { s.ended = append(s.ended, id) }) },
		Down: func(id codec.NodeID, stream codec.Lane) {
			s.change(func() { s.downs = append(s.downs, downCall{id, stream}) })
			if s.onDown != nil {
				s.onDown(id, stream)
			}
		},
	}
}

// wait returns once ok, called under the sink's lock, returns true. Each event extends the timeout,
// up to a limit.
func (s *sink) wait(t testing.TB, what string, ok func() bool) {
	t.Helper()
	began := time.Now()
	timeout := time.NewTimer(waitTimeout)
	defer timeout.Stop()
	for {
		s.mu.Lock()
		done, changed := ok(), s.changed
		s.mu.Unlock()
		if done {
			return
		}
		select {
		case <-changed:
			timeout.Reset(min(waitTimeout, 10*waitTimeout-time.Since(began)))
		case <-timeout.C:
			t.Fatalf("waited %v for %s", time.Since(began), what)
		}
	}
}

func (s *sink) received() []codec.Packet {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]codec.Packet(nil), s.packets...)
}

// receivedOn returns the packets of one stream; there is no order between streams.
func (s *sink) receivedOn(stream codec.Lane) []codec.Packet {
	return slices.DeleteFunc(s.received(), func(p codec.Packet) bool { return p.Message.Kind.Lane() != stream })
}

type logSink struct {
	*sink
	buf bytes.Buffer
}

func newLogSink() *logSink { return &logSink{sink: newSink()} }

func (l *logSink) Write(b []byte) (int, error) {
	l.change(func() { l.buf.Write(b) })
	return len(b), nil
}

func (l *logSink) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelInfo}))
}

// count returns the number of lines that contain text. Inside wait, use countLocked.
func (l *logSink) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.countLocked(text)
}

// await is count, once there is such a line. One goroutine can be about to write it while others
// have skipped theirs as repetitions, and moved on.
func (l *logSink) await(t testing.TB, text string) int {
	t.Helper()
	l.wait(t, "a line with "+text, func() bool { return l.countLocked(text) > 0 })
	return l.count(text)
}

func (l *logSink) countLocked(text string) int {
	n := 0
	for line := range strings.Lines(l.buf.String()) {
		if strings.Contains(line, text) {
			n++
		}
	}
	return n
}

func testConfig(id codec.NodeID) Config {
	cfg := plainConfig(id)
	if secured {
		cfg.TLS = &TLS{Config: tlsAs(max(id, 1))}
		cfg.TLS.Config.InsecureSkipVerify = false
	}
	return cfg
}

func plainConfig(id codec.NodeID) Config {
	return Config{
		Node: id, ClusterID: testCluster, Incarnation: incarnation(int(id)), Listen: "127.0.0.1:0",
		BackoffMin: 2 * time.Millisecond, BackoffMax: 20 * time.Millisecond, EventLoops: eventLoops,
		// Long timeouts, since a slow machine is no failure here.
		HandshakeTimeout: waitTimeout, DialTimeout: waitTimeout, PeerTimeout: time.Minute,
	}
}

// start starts a transport that is closed at the end of the test.
func start(t testing.TB, cfg Config, s *sink, change ...func(*TCP)) *TCP {
	t.Helper()
	tr, err := NewTCP(cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range change {
		f(tr)
	}
	if err := tr.Start(s.link()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := tr.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return tr
}

// streams is the number of connections from one node to another.
const streams = int(codec.LaneEnd - 1)

// connect makes b a peer of a and waits until all streams to it are connected.
func connect(t testing.TB, a *TCP, b codec.NodeID, address string) {
	t.Helper()
	a.SetPeers([]codec.Node{{ID: b, Address: address}})
	waitAllUp(t, a, b)
}

func waitAllUp(t testing.TB, a *TCP, b codec.NodeID) {
	t.Helper()
	for id := codec.LaneControl; id < codec.LaneEnd; id++ {
		waitUp(t, a, b, id)
	}
}

// waitUp waits until a stream accepts packets: it is connected and refuses nothing. There is no
// event for that, so this polls.
func waitUp(t testing.TB, a *TCP, b codec.NodeID, id codec.Lane) {
	t.Helper()
	l := a.peer(b).streams[id]
	until(t, fmt.Sprintf("%v stream to node %d", id, b), func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.conn != nil && !l.refusing
	})
}

// until polls a state that has no event of its own.
func until(t testing.TB, what string, ok func() bool) {
	t.Helper()
	deadline := time.Now().Add(waitTimeout)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !ok() {
		if time.Now().After(deadline) {
			t.Fatalf("waited %v for %s", waitTimeout, what)
		}
		<-tick.C
	}
}

func heartbeat(to codec.NodeID, n int) codec.Packet {
	return codec.Packet{Node: to, Message: codec.Message{Kind: codec.MessageHeartbeat, Stamp: int64(n)}}
}

// appendOf returns an append with a frame that has one entry of size bytes. Message and frame
// contain n.
func appendOf(t testing.TB, to codec.NodeID, n, size int) codec.Packet {
	t.Helper()
	data := bytes.Repeat([]byte{byte(n)}, size)
	buf := codec.AppendEntry(make([]byte, codec.FrameHeaderSize, codec.FrameHeaderSize+size+8), data)
	frame, err := codec.SealFrame(buf, codec.FrameMeta{
		Group: 1, Leader: codec.LeaderID{Term: 1, Node: 1}, First: codec.Index(n + 1), Count: 1, Kind: codec.EntryNormal,
	}, codec.CompressionNone)
	if err != nil {
		t.Fatal(err)
	}
	return codec.Packet{Node: to, Frame: frame, Message: codec.Message{
		Kind: codec.MessageAppend, Group: 1, Stamp: int64(n),
		Log: codec.LogID{Leader: codec.LeaderID{Term: 1, Node: 1}, Index: codec.Index(n)},
	}}
}

// pieceOf returns a piece of a snapshot with size bytes, at least one. Message and data contain n.
func pieceOf(to codec.NodeID, n, size int) codec.Packet {
	payload := bytes.Repeat([]byte{byte(n)}, size)
	return codec.Packet{
		Node:    to,
		Message: codec.Message{Kind: codec.MessageSnapshot, Group: 1, Stream: 1, Stamp: int64(n)},
		Data:    codec.SealData(append(make([]byte, codec.DataHeaderSize), payload...)),
	}
}

// forwardOf returns a forwarded proposal with size bytes, at least one. Message and data contain n.
func forwardOf(to codec.NodeID, n, size int) codec.Packet {
	p := pieceOf(to, n, size)
	p.Message.Kind = codec.MessageForward
	return p
}

func wire(packets ...codec.Packet) []byte {
	var b []byte
	for i := range packets {
		p := &packets[i]
		b = codec.AppendMessage(b, &p.Message, len(p.Body()))
		b = append(b, p.Body()...)
	}
	return b
}

// same fails the test unless got holds the messages, frames and data of want, sent by node from.
func same(t testing.TB, got, want []codec.Packet, from codec.NodeID) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%d packets, want %d", len(got), len(want))
	}
	for i := range got {
		if got[i].Node != from || got[i].Message != want[i].Message ||
			!bytes.Equal(got[i].Frame.Bytes(), want[i].Frame.Bytes()) || !bytes.Equal(got[i].Data.Bytes(), want[i].Data.Bytes()) {
			t.Fatalf("packet %d is %+v from node %d, want %+v from node %d",
				i, got[i].Message, got[i].Node, want[i].Message, from)
		}
	}
}

func helloFrom(from, to codec.NodeID, stream codec.Lane) codec.Handshake {
	return codec.Handshake{
		Role: codec.RolePeer, Lane: stream, From: from, To: to, Incarnation: incarnation(int(from)), ClusterID: testCluster,
	}
}

func rawTCP(t testing.TB, address string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
		t.Fatal(err)
	}
	return c
}

// rawDial opens a connection to a transport, with TLS if the tests use that.
func rawDial(t testing.TB, address string) net.Conn {
	t.Helper()
	return rawDialAs(t, address, 1)
}

func rawDialAs(t testing.TB, address string, id codec.NodeID) net.Conn {
	t.Helper()
	return clientAs(rawTCP(t, address), id)
}

// clientAs adds TLS with a node's certificate, if the tests use that.
func clientAs(c net.Conn, id codec.NodeID) net.Conn {
	if secured {
		return tls.Client(c, tlsAs(id))
	}
	return c
}

// rawPeer opens such a connection and does the handshake. It returns the connection and the
// answer's status.
func rawPeer(t testing.TB, address string, h codec.Handshake) (net.Conn, codec.HandshakeStatus) {
	t.Helper()
	return rawPeerOn(t, rawDialAs(t, address, h.From), h)
}

func rawPeerOn(t testing.TB, c net.Conn, h codec.Handshake) (net.Conn, codec.HandshakeStatus) {
	t.Helper()
	write(t, c, codec.AppendHandshake(nil, &h))
	answer, err := readHandshake(c)
	if err != nil {
		t.Fatalf("answer: %v", err)
	}
	return c, answer.Status
}

// renewDeadline comes before each step that waits: on a slow machine, a test with many connections
// may leave one alone for longer than waitTimeout.
func renewDeadline(c net.Conn) {
	_ = c.SetDeadline(time.Now().Add(waitTimeout)) // the step gets the error of a closed connection
}

func write(t testing.TB, c net.Conn, b []byte) {
	t.Helper()
	renewDeadline(c)
	if _, err := c.Write(b); err != nil {
		t.Fatal(err)
	}
}

// wantEnd fails the test unless the other side closes the connection without sending more.
func wantEnd(t testing.TB, c net.Conn) {
	t.Helper()
	renewDeadline(c)
	n, err := readPastReceipts(c)
	var timeout net.Error
	if n != 0 || err == nil || (asTimeout(err, &timeout) && timeout.Timeout()) {
		t.Fatalf("read %d bytes, error %v, want the end of the connection", n, err)
	}
}

// readPastReceipts reads until it gets an error, or a byte that is no receipt.
func readPastReceipts(c net.Conn) (int, error) {
	var b [1]byte
	for {
		if n, err := c.Read(b[:]); n == 0 || b[0] != receipt {
			return n, err
		}
	}
}

func asTimeout(err error, target *net.Error) bool {
	ne, ok := err.(net.Error)
	*target = ne
	return ok
}

// fakePeer listens like a peer with the given id and passes each connection to serve after the
// handshake.
func fakePeer(t testing.TB, answer func(codec.Handshake) *codec.Handshake, serve func(net.Conn)) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	running.Go(func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() {
				defer closeOnEnd(ctx, c)()
				defer c.Close()
				if secured {
					c = tls.Server(c, tlsAs(1, 2, 3, 4, 5, 6, 7, 8, 9))
				}
				h, err := readHandshake(c)
				if err != nil {
					return
				}
				if a := answer(h); a != nil {
					if _, err := c.Write(codec.AppendHandshake(nil, a)); err != nil {
						return
					}
				}
				serve(c)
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

// accepts answers like node id.
func accepts(id codec.NodeID) func(codec.Handshake) *codec.Handshake {
	return func(h codec.Handshake) *codec.Handshake {
		return &codec.Handshake{
			Status: codec.HandshakeAccepted, Role: codec.RolePeer, Lane: h.Lane, From: id, To: h.From,
			Incarnation: incarnation(int(id)), ClusterID: testCluster,
		}
	}
}

// readAll keeps a connection open until the other side closes it.
func readAll(c net.Conn) { _, _ = io.Copy(io.Discard, c) }
