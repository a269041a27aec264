package netio

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/panjf2000/gnet/v2"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/trust"
)

// recordPeer is node 1 after the TLS handshake. The test decides how its records reach the socket.
type recordPeer struct {
	*tls.Conn
	t     *testing.T
	raw   net.Conn
	under *socket
	keys  bytes.Buffer
}

func newRecordPeer(t *testing.T, raw net.Conn) *recordPeer {
	p := &recordPeer{t: t, raw: raw, under: &socket{Conn: raw, allowed: -1}}
	config := tlsAs(1)
	config.KeyLogWriter = &p.keys
	p.Conn = tls.Client(p.under, config)
	if err := p.Handshake(); err != nil {
		t.Fatal(err)
	}
	p.under.gathers = true
	return p
}

func (p *recordPeer) seal(b []byte) []byte {
	write(p.t, p.Conn, b)
	return bytes.Clone(p.under.take())
}

func (p *recordPeer) hello() []byte {
	return p.seal(codec.AppendHandshake(nil, new(helloFrom(1, 2, codec.LaneControl))))
}

func (p *recordPeer) closeNotify() []byte {
	if err := p.CloseWrite(); err != nil {
		p.t.Fatal(err)
	}
	return bytes.Clone(p.under.take())
}

// greet sends records that begin with the hello, and reads the answer.
func (p *recordPeer) greet(records ...[]byte) {
	write(p.t, p.raw, slices.Concat(records...))
	if answer, err := readHandshake(p); err != nil || answer.Status != codec.HandshakeAccepted {
		p.t.Fatalf("answer %v, error %v", answer.Status, err)
	}
}

func (p *recordPeer) wantConfirmation() {
	p.t.Helper()
	if _, err := io.Copy(io.Discard, p); err != nil || p.under.ended {
		p.t.Fatalf("the connection ended without close_notify: %v", err)
	}
}

// keyUpdates returns a function whose records each request a key update (RFC 8446, 4.6.3), which
// crypto/tls can't send. They must follow the hello.
func (p *recordPeer) keyUpdates() func() []byte {
	if p.ConnectionState().CipherSuite != tls.TLS_AES_128_GCM_SHA256 {
		p.t.Skip("needs a processor with AES instructions")
	}
	logged := regexp.MustCompile(`CLIENT_TRAFFIC_SECRET_0 \S+ (\S+)`).FindStringSubmatch(p.keys.String())
	secret := must[[]byte](p.t)(hex.DecodeString(logged[1]))
	expand := func(label string, size byte) []byte {
		label = "tls13 " + label
		info := string([]byte{0, size, byte(len(label))}) + label + "\x00"
		key, _ := hkdf.Expand(sha256.New, secret, info, int(size)) // the sizes are valid
		return key
	}
	// The last byte of the content is the record's type.
	seal := func(sequence byte, content []byte) []byte {
		block, _ := aes.NewCipher(expand("key", 16))
		aead, _ := cipher.NewGCM(block)
		nonce := expand("iv", 12)
		nonce[11] ^= sequence
		header := []byte{0x17, 3, 3, 0, byte(len(content) + aead.Overhead())}
		return append(header, aead.Seal(nil, nonce, content, header)...)
	}
	return func() []byte {
		request := seal(1, []byte{0x18, 0, 0, 1, 1, recordHandshake})
		secret = expand("traffic upd", 32)
		// crypto/tls ends a connection that has no data between its key updates.
		return append(request, seal(0, append(encodeProbe(codec.LaneControl), 0x17))...)
	}
}

// tlsPair returns a peer, and the other end of its connection before the hello.
func tlsPair(t *testing.T, node *TCP) (*recordPeer, *peerConn) {
	listener := must[net.Listener](t)(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	raw := rawTCP(t, listener.Addr().String())
	c := must[net.Conn](t)(listener.Accept())
	t.Cleanup(func() { _ = c.Close() })
	accepted := make(chan *peerConn, 1)
	go func() {
		s, _ := node.secureAccepted(c) // the peer's handshake fails too
		accepted <- s
	}()
	return newRecordPeer(t, raw), <-accepted
}

// TestTLSResumesAfterATimeout pins what events_tls.go assumes of crypto/tls: it takes all input
// before it reports the timeout, returns that error unchanged, and loses nothing by it.
func TestTLSResumesAfterATimeout(t *testing.T) {
	t.Parallel()
	p, s := tlsPair(t, start(t, tlsConfig(t, 2), newSink()))
	input := &loopInput{Conn: s.raw}
	s.under.Conn = input
	s.begin(gatherOutput)
	for cut := range 60 {
		records := slices.Concat(p.seal([]byte("first record,")), p.seal([]byte("second")))
		var got bytes.Buffer
		for _, input.unread = range [][]byte{records[:cut], nil, records[cut:]} {
			if _, err := got.ReadFrom(s); err != os.ErrDeadlineExceeded || len(input.unread) > 0 {
				t.Fatalf("cut at %d: error %v with %d bytes unread, want the timeout and none", cut, err, len(input.unread))
			}
		}
		if got.String() != "first record,second" {
			t.Fatalf("cut at %d: read %q", cut, &got)
		}
	}
}

// directConn is the writing side of a loop's connection.
type directConn struct {
	gnet.Conn
	raw net.Conn
}

func (c directConn) OutboundBuffered() int            { return 0 }
func (c directConn) Write(b []byte) (int, error)      { return c.raw.Write(b) }
func (c directConn) SetWriteDeadline(time.Time) error { return nil }

// A socket may join the pieces of a record, so this test calls the loop's function itself.
func TestLoopTakesRecordsCutAtAnyByte(t *testing.T) {
	if eventLoops == 0 || repeatsItself() {
		return
	}
	t.Parallel()
	got := newSink()
	b := start(t, tlsConfig(t, 2), got)
	var want []codec.Packet
	for size, total := 1, 1; size <= total; size++ {
		p, s := tlsPair(t, b)
		in := &inConn{t: b, from: s, parser: parser{from: 1, stream: codec.LaneControl, limit: 1 << 10}}
		if _, _, err := b.takeSlot(in); err != nil {
			t.Fatal(err)
		}
		in.slot.replace(in)
		c := directConn{raw: s.raw}
		action := in.openTLS(c)

		want = append(want, heartbeat(2, size))
		message := wire(heartbeat(2, size))
		records := slices.Concat(p.seal(message[:10]), p.seal(message[10:]), p.closeNotify())
		total = len(records)
		for chunk := range slices.Chunk(records, size) {
			if action != gnet.None {
				t.Fatalf("pieces of %d bytes: the connection was closed early", size)
			}
			action = in.decrypt(c, chunk)
			clear(chunk) // gnet reuses its buffer
		}
		p.wantConfirmation()
		_, _ = p.raw.Close(), s.raw.Close()
	}
	same(t, got.received(), want, 1)
}

func TestRecordsThatArriveWithTheHello(t *testing.T) {
	t.Parallel()
	got := newSink()
	p := newRecordPeer(t, rawTCP(t, start(t, tlsConfig(t, 2), got).Addr()))
	p.greet(p.hello(), p.seal(encodeProbe(codec.LaneControl)), p.seal(wire(heartbeat(2, 1))))
	got.wait(t, "the packet", func() bool { return len(got.packets) == 1 })
	var answer [1]byte
	if _, err := p.Read(answer[:]); err != nil || answer[0] != receipt {
		t.Errorf("read %v and %v, want a receipt", answer, err)
	}
}

// If a connection left its slot twice, the slot could be deleted under the next one.
func TestFinishedConnectionLeavesItsSlotOnce(t *testing.T) {
	t.Parallel()
	b := start(t, tlsConfig(t, 2), newSink())
	p := newRecordPeer(t, rawTCP(t, b.Addr()))
	p.greet(p.hello())
	b.mu.Lock()
	s := b.slots[slotKey{1, codec.LaneControl}]
	b.mu.Unlock()
	write(t, p.raw, p.closeNotify())
	p.wantConfirmation()
	wantEnd(t, p.raw)
	b.mu.Lock()
	defer b.mu.Unlock()
	if s.users != 0 {
		t.Errorf("the slot has %d users, want 0", s.users)
	}
}

func TestDamagedRecordEndsOnlyItsConnection(t *testing.T) {
	t.Parallel()
	got := newSink()
	b := start(t, tlsConfig(t, 2), got)
	for n := range 2 {
		p := newRecordPeer(t, rawTCP(t, b.Addr()))
		p.greet(p.hello())
		good, damaged := p.seal(wire(heartbeat(2, n))), p.seal(wire(heartbeat(2, 8)))
		damaged[len(damaged)/2] ^= 1
		write(t, p.raw, slices.Concat(good, damaged, p.seal(wire(heartbeat(2, 9)))))
		if _, err := readPastReceipts(p); !trust.IsAlert(err) {
			t.Errorf("got %v, want an alert", err)
		}
		wantEnd(t, p.raw)
	}
	same(t, got.received(), []codec.Packet{heartbeat(2, 0), heartbeat(2, 1)}, 1)
	if err := b.Alive(); err != nil {
		t.Error(err)
	}
}

// smallSendBuffers lets a few replies fill the socket of an accepted connection.
type smallSendBuffers struct{ net.Listener }

func (l smallSendBuffers) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		err = c.(*net.TCPConn).SetWriteBuffer(4 << 10)
	}
	return c, err
}

func TestLoopBoundsRepliesToAPeerThatNeverReads(t *testing.T) {
	if eventLoops == 0 || repeatsItself() {
		return
	}
	t.Parallel()
	got := newSink()
	b := start(t, tlsConfig(t, 2), got, func(b *TCP) {
		b.wrapListener = func(l net.Listener) net.Listener { return smallSendBuffers{l} }
	})
	// Linux would otherwise grow the peer's buffer to hold up to 32 MiB of replies.
	raw := rawTCP(t, b.Addr())
	if err := raw.(*net.TCPConn).SetReadBuffer(128 << 10); err != nil {
		t.Fatal(err)
	}
	p := newRecordPeer(t, raw)
	p.greet(p.hello())
	next := p.keyUpdates()
	var err error
	for sent := 0; err == nil; sent++ {
		if sent > 1<<20 {
			t.Fatalf("the node still reads after %d key updates", sent)
		}
		renewDeadline(p.raw)
		_, err = p.raw.Write(next())
	}
	if n := b.Stats().By[StreamUnexpected]; isTimeout(err) || n != 1 {
		t.Errorf("got %v, and %d connections were closed for unread replies; want one", err, n)
	}

	p = newRecordPeer(t, rawTCP(t, b.Addr()))
	p.greet(p.hello(), p.seal(wire(heartbeat(2, 1))))
	got.wait(t, "a packet on the next connection", func() bool { return len(got.packets) == 1 })
}
