package netio

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/millrace/millrace/codec"
)

// TestRefusalTellsNothing: without TLS, the cluster ID and the incarnation identify a node, so a
// refusal must not reveal them.
func TestRefusalTellsNothing(t *testing.T) {
	t.Parallel()
	outsider := false
	link := newSink()
	link.verify = func(id codec.NodeID, _ codec.Incarnation) error {
		if outsider {
			return fmt.Errorf("node %d: %w", id, codec.ErrOtherCluster)
		}
		return errors.New("another disk")
	}
	cfg := plainConfig(2)
	cfg.ClusterID, cfg.Incarnation = "the-secret-name", codec.Incarnation{0xaa, 0xbb, 0xcc, 0xdd, 0xee}
	b := start(t, cfg, link, func(b *TCP) { b.cfg.Insecure = true }) // as if other machines could reach it
	for _, c := range []struct {
		name               string
		change             func(*codec.Handshake)
		status             codec.HandshakeStatus
		tellsID, tellsDisk bool
	}{
		{"another cluster", func(h *codec.Handshake) { h.ClusterID = "guess" }, codec.HandshakeWrongCluster, false, false},
		{"an answer", func(h *codec.Handshake) { h.ClusterID, h.Status = "guess", codec.HandshakeAccepted }, codec.HandshakeUnknownPeer, false, false},
		{"another node", func(h *codec.Handshake) { h.To = 3 }, codec.HandshakeWrongNode, true, false},
		{"own id", func(h *codec.Handshake) { h.From = 2 }, codec.HandshakeUnknownPeer, true, false},
		{"another disk", func(h *codec.Handshake) {}, codec.HandshakeUnknownPeer, true, false},
		{"an outsider", func(h *codec.Handshake) { outsider = true }, codec.HandshakeWrongCluster, true, true},
	} {
		h := helloFrom(1, 2, codec.LaneControl)
		h.ClusterID = cfg.ClusterID
		c.change(&h)
		conn := rawTCP(t, b.Addr())
		write(t, conn, codec.AppendHandshake(nil, &h))
		answer, err := readHandshake(conn)
		if err != nil || answer.Status != c.status {
			t.Errorf("%s: answered %v, %v, want %v", c.name, answer.Status, err, c.status)
		}
		said := codec.AppendHandshake(nil, &answer)
		if got := bytes.Contains(said, []byte(cfg.ClusterID)); got != c.tellsID {
			t.Errorf("%s: reveals the cluster ID: %t", c.name, got)
		}
		if got := bytes.Contains(said, cfg.Incarnation[:5]); got != c.tellsDisk {
			t.Errorf("%s: reveals the incarnation: %t", c.name, got)
		}
	}
}

// TestHeaderAloneTakesLittle: thousands of unknown peers may send just the header of a message.
func TestHeaderAloneTakesLittle(t *testing.T) {
	t.Parallel()
	p := newParser(codec.LaneAppend)
	m := codec.Message{Kind: codec.MessageAppend, Group: 1}
	if err := p.feed(codec.AppendMessage(nil, &m, codec.FrameHeaderSize+codec.FrameBodyMax), nil); err != nil {
		t.Fatal(err)
	}
	if room := cap(p.pending); room > 4<<10 {
		t.Errorf("%d bytes are kept for the header of a message", room)
	}
}
