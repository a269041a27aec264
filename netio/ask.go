package netio

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/millrace/millrace/codec"
)

// A node that is not a member yet asks others to add it to their cluster. It knows addresses, but
// not which nodes listen there, and must not become their peer. So it makes a connection for one
// request:
//
//	asker                                  node at the address
//	  hello, RoleAsker, To 0  ------->
//	                          <-------     accepted, or refused
//	  request                 ------->
//	                          <-------     answer, then both disconnect
//
// All of it must complete within Config.HandshakeTimeout, under the limits for connections without
// a completed handshake. Each side counts from when it has the connection. The context of
// Link.Answer gets a timeout of the same length, which starts later and does not extend the
// connection's deadline. Link.Answer defines the meaning of the bytes.

// QuestionBytesMax limits a request of [TCP.Ask], and its answer. The answering node does not check
// the size of its answer: the asker rejects a larger one with [codec.ErrCorrupt].
const QuestionBytesMax = 64 << 10

// Ask sends a request to whichever node listens at an address. It returns that node's handshake,
// with an address at which it can be reached, and its answer. If that node is a peer, Ask also
// notes its address, and has the transport redial it without waiting.
//
// Errors: the context's, those of the connection, and one that wraps [ErrRefused] or [ErrUntrusted]
// if one of the two nodes refuses the other. It logs nothing. The transport must have been started,
// and not be closed during the call.
//
// If the node accepts the request but has no answer, the error is [io.EOF]. If the context ends
// during a second attempt without TLS, the error may be the connection's instead of the context's.
func (t *TCP) Ask(ctx context.Context, address string, request []byte) (codec.Handshake, []byte, error) {
	if len(request) > QuestionBytesMax {
		return codec.Handshake{}, nil, fmt.Errorf("question of %d bytes, limit %d: %w",
			len(request), QuestionBytesMax, codec.ErrTooLarge)
	}
	from, answer, err := t.askOnce(ctx, address, request, t.trust != nil)
	mayFallBack := t.trust != nil && t.cfg.TLS.AllowPlain
	if mayFallBack && ctx.Err() == nil && isTLSFailure(err) {
		plainFrom, plainAnswer, plainErr := t.askOnce(ctx, address, request, withoutTLS)
		// If the node requires TLS, the first error is the one that says what is wrong.
		if !errors.Is(plainErr, ErrUntrusted) {
			return plainFrom, plainAnswer, plainErr
		}
	}
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return from, answer, err
}

func (t *TCP) askOnce(
	ctx context.Context, address string, request []byte, secure bool,
) (from codec.Handshake, answer []byte, err error) {
	err = t.dial(ctx, address, func(c net.Conn) (err error) {
		defer c.Close()
		// closeOnEnd starts to watch ctx now. Only the function that ends the watch is deferred.
		defer closeOnEnd(ctx, c)()
		from, answer, err = t.askOn(c, request, secure)
		return err
	})
	return from, answer, err
}

func (t *TCP) askOn(c net.Conn, request []byte, secure bool) (from codec.Handshake, answer []byte, err error) {
	if err := c.SetDeadline(time.Now().Add(t.cfg.HandshakeTimeout)); err != nil {
		return from, nil, err
	}
	s := &peerConn{Conn: c, raw: c}
	if secure {
		// The asker does not know who listens there. Node ID 0 accepts any node of the cluster.
		if s, err = t.secureDialed(c, 0); err != nil {
			return from, nil, err
		}
	}
	hello := codec.Handshake{
		Status: codec.HandshakeHello, Role: codec.RoleAsker, Lane: codec.LaneControl, From: t.cfg.Node,
		Incarnation: t.cfg.Incarnation, ClusterID: t.cfg.ClusterID, Address: t.Addr(),
	}
	if _, err := s.Write(codec.AppendHandshake(nil, &hello)); err != nil {
		return from, nil, err
	}
	from, err = readHandshake(s)
	if errors.Is(err, ErrUntrusted) {
		return from, nil, err
	}
	if err != nil {
		return from, nil, fmt.Errorf("it is not a node, or its version is too old to help others join: %w", err)
	}
	if err := t.checkAnswerer(s, &from); err != nil {
		return from, nil, err
	}
	remote := hostOf(c.RemoteAddr())
	from.Address = reachable(from.Address, remote)
	// The node that answered may be a peer. If all members have moved, such requests are how they
	// find each other.
	if p := t.peer(from.From); p != nil && from.Address != "" {
		p.where.heard(from.Address, remote)
		p.redialNow()
	}
	// Lift the handshake's limit on bytes read, and let TLS write straight to the connection.
	s.begin(writeThrough)
	if err := writeBlock(s, request); err != nil {
		return from, nil, err
	}
	answer, err = readBlock(s)
	return from, answer, err
}

// checkAnswerer returns an error unless a node of this cluster accepts the request. With TLS,
// which is when s.under is set, the certificate must also be valid for the ID that the node claims.
func (t *TCP) checkAnswerer(s *peerConn, from *codec.Handshake) error {
	switch {
	case s.under != nil && !s.party.Speaks(from.From):
		return fmt.Errorf("the peer says that it is node %d, but its certificate is for %v: %w",
			from.From, s.party, ErrUntrusted)
	case from.ClusterID != t.cfg.ClusterID:
		return fmt.Errorf("node %d there belongs to cluster %q, want %q: %w",
			from.From, from.ClusterID, t.cfg.ClusterID, ErrRefused)
	case from.Status != codec.HandshakeAccepted:
		return fmt.Errorf("node %d there does not answer join requests: %w", from.From, ErrRefused)
	}
	return nil
}

// answerRequest serves the connection of a node that asks. As in a handshake, a connection that
// breaks counts as [HandshakeTimedOut], whether or not its time was up.
func (t *TCP) answerRequest(ctx context.Context, s *peerConn, hello *codec.Handshake, remote string) (Cause, error) {
	refuse := func(status codec.HandshakeStatus, cause Cause, err error) (Cause, error) {
		_ = t.answer(s, hello, status) // refused, even if it doesn't hear why
		return cause, err
	}
	switch {
	case s.under != nil && !s.party.Speaks(hello.From):
		// The connection has TLS, and its certificate is not valid for the ID that the asker
		// claims.
		err := fmt.Errorf("the peer says that it is node %d, but its certificate is for %v: %w",
			hello.From, s.party, ErrUntrusted)
		t.reportUntrusted(hello.From, err)
		return refuse(codec.HandshakeUnknownPeer, RefusedTLS, err)
	case hello.Status != codec.HandshakeHello:
		return refuse(codec.HandshakeUnknownPeer, HandshakeCorrupt,
			fmt.Errorf("status %q, want %q", hello.Status, codec.HandshakeHello))
	case hello.ClusterID != t.cfg.ClusterID:
		return refuse(codec.HandshakeWrongCluster, RefusedWrongCluster,
			fmt.Errorf("node %d of cluster %q asks to join, but this is cluster %q: correct the cluster ID of one of the two, or the address",
				hello.From, hello.ClusterID, t.cfg.ClusterID))
	case t.link.Answer == nil:
		return refuse(codec.HandshakeUnknownPeer, RefusedUnknownPeer,
			fmt.Errorf("node %d asks to join, but this node does not answer join requests", hello.From))
	}
	if err := t.answer(s, hello, codec.HandshakeAccepted); err != nil {
		return HandshakeTimedOut, err
	}
	s.begin(writeThrough)
	request, err := readBlock(s)
	if errors.Is(err, codec.ErrCorrupt) {
		return HandshakeCorrupt, err
	} else if err != nil {
		return HandshakeTimedOut, err
	}
	hello.Address = reachable(hello.Address, remote)
	answer := t.callAnswer(ctx, hello, request)
	if answer == nil {
		// The protocol has no message for this. The asker only sees the connection end.
		return 0, nil
	}
	if err := writeBlock(s, answer); err != nil {
		return HandshakeTimedOut, err
	}
	return 0, nil
}

// callAnswer calls Link.Answer. If that panics, there is no answer.
func (t *TCP) callAnswer(ctx context.Context, from *codec.Handshake, request []byte) (answer []byte) {
	defer t.contain("Answer", func() { answer = nil })
	ctx, cancel := context.WithTimeout(ctx, t.cfg.HandshakeTimeout)
	defer cancel()
	return t.link.Answer(ctx, *from, request)
}

// A block is a length (4 bytes), that many bytes, and the CRC32C of all before.

func writeBlock(c net.Conn, b []byte) error {
	out := binary.LittleEndian.AppendUint32(make([]byte, 0, len(b)+8), uint32(len(b)))
	out = append(out, b...)
	_, err := c.Write(binary.LittleEndian.AppendUint32(out, codec.Checksum(out)))
	return err
}

// readBlock reads one block and nothing behind it.
func readBlock(c net.Conn) ([]byte, error) {
	head := make([]byte, 4)
	if _, err := io.ReadFull(c, head); err != nil {
		return nil, err
	}
	n := binary.LittleEndian.Uint32(head)
	if n > QuestionBytesMax {
		return nil, fmt.Errorf("question or answer of %d bytes, limit %d: %w", n, QuestionBytesMax, codec.ErrCorrupt)
	}
	all := append(head, make([]byte, int(n)+4)...)
	if _, err := io.ReadFull(c, all[4:]); err != nil {
		return nil, err
	}
	end := len(all) - 4
	if got, want := codec.Checksum(all[:end]), binary.LittleEndian.Uint32(all[end:]); got != want {
		return nil, fmt.Errorf("question or answer with checksum %08x, stored %08x: %w", got, want, codec.ErrCorrupt)
	}
	return all[4:end], nil
}
