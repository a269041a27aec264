package netio

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/trust"
)

// TLS selects the certificates for mutual TLS 1.3 between nodes. docs/security.md says how to
// create them, and how to introduce TLS without an outage.
//
// Prefer elliptic curves: with RSA keys, each new connection costs several times as much CPU time.
// If a certificate has an extended key usage, it must include both serverAuth and clientAuth.
//
// The manual's certificates are valid X.509-SVIDs, so other software that uses SPIFFE accepts them.
// Unlike SPIFFE, nodes also accept a certificate with several URIs, for several nodes or clusters,
// and a cluster ID with characters that must be escaped in a URL.
type TLS struct {
	// Certificate, Key and Authorities are PEM files: this node's certificate, followed by
	// intermediate ones if there are any; its private key; and the certificates of all accepted
	// authorities, including its own. The certificate names the node by a URI among its subject
	// alternative names: spiffe://DOMAIN/millrace/CLUSTER/peer/NODE, with any DOMAIN.
	//
	// The files are in UTF-8, with LF or CRLF line endings, and the key has no passphrase. If one
	// is unusable at the start, the error names the file and the problem.
	//
	// The node checks the files every two seconds and uses new ones for new connections. If they
	// can't be used, it logs why and keeps the old ones.
	Certificate, Key, Authorities string
	// Config is the program's own configuration instead of files. It needs RootCAs, and either
	// Certificates or both GetCertificate and GetClientCertificate, which may return a different
	// certificate for each connection. ClientCAs defaults to RootCAs.
	//
	// Renew certificates with those two functions. They take precedence over Certificates, and if
	// only one is set, it serves both directions. If a function fails or returns a certificate for
	// another name, the node warns, and uses the first of Certificates. GetConfigForClient applies
	// only to incoming connections, so it can't renew a certificate by itself.
	//
	// With InsecureSkipVerify and without RootCAs, VerifyConnection or VerifyPeerCertificate must
	// verify the certificates of both incoming and outgoing connections; use that for authorities
	// that change. Certificates name nodes by the URI above in any case. Host names are ignored.
	Config *tls.Config
	// AllowPlain is for moving a cluster from plain connections to TLS or back: the node accepts
	// both kinds, and connects without TLS to peers that don't accept it. Since that protects
	// nothing, a listen address beyond loopback then needs Insecure. No plain connection is left
	// once [Stats].ConnectionsTLS equals the sum of ConnectionsIn and ConnectionsOut.
	AllowPlain bool
}

func (c *Config) credentials() (*trust.Credentials, error) {
	if c.TLS == nil {
		return nil, nil
	}
	t := c.TLS
	from := trust.Source{Certificate: t.Certificate, Key: t.Key, Authorities: t.Authorities, Config: t.Config}
	found, err := trust.Open(from, c.ClusterID, c.Node, c.Logger)
	if err != nil {
		return nil, fmt.Errorf("setting TLS: %w: %w", brief.Error(err), ErrConfig)
	}
	return found, nil
}

// handshakeBytesMax limits what a peer may send before it has proved its identity. Nodes send about
// 3 KiB; crypto/tls alone would accept a quarter of a megabyte.
const handshakeBytesMax = 32 << 10

// sealBytesMax limits one write with TLS, and so the two buffers that a connection keeps for
// encrypted data. It is as fast as writeBytesMax.
const sealBytesMax = 64 << 10

const recordBytes = 16 << 10

// The first byte of TLS records, and an alert for a peer that doesn't use TLS.
const (
	recordAlert     = 0x15
	recordHandshake = 0x16
	alertNotTLS     = "\x15\x03\x03\x00\x02\x02\x0a" // fatal, unexpected_message
)

// These are the values of the parameter secure, which says whether an attempt to connect uses TLS.
const (
	withTLS    = true
	withoutTLS = false
)

// peerConn is a connection after the handshake, plain or with TLS. The output of crypto/tls is
// collected in memory and written like the data of a plain connection: by the sender itself or by
// the connection's goroutine, in equally large writes.
type peerConn struct {
	net.Conn
	raw    net.Conn    // as it was accepted or dialed
	under  *socket     // the connection below TLS, nil without it
	party  trust.Party // the peer, by its certificate
	record []byte
	sealed uint64 // number of records encrypted with the current key
}

// socket sits between TLS and the connection.
type socket struct {
	net.Conn
	first []byte // read in advance to detect TLS
	ended bool   // reading has failed; used by the reader
	// allowed is the number of bytes that may still be read, or below 0 for no limit. It doesn't
	// change after the handshake.
	allowed int

	// mu guards the fields below. A lock and not an owner, because a reader may have to answer with
	// a record while another goroutine writes.
	mu      sync.Mutex
	gathers bool // written bytes are collected in out
	out     []byte
	taken   []byte // previous records, whose buffer is reused
}

// Read reads at most the allowed number of bytes.
func (s *socket) Read(b []byte) (int, error) {
	if len(s.first) > 0 {
		n := copy(b, s.first)
		s.first = s.first[n:]
		return n, nil
	}
	if s.allowed < 0 {
		n, err := s.Conn.Read(b)
		s.ended = err != nil
		return n, err
	}
	b = b[:min(len(b), s.allowed)]
	if len(b) == 0 {
		return 0, errHandshakeTooLarge
	}
	n, err := s.Conn.Read(b)
	s.allowed -= n
	return n, err
}

// Write writes to the connection, or collects.
func (s *socket) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.gathers {
		return s.Conn.Write(b)
	}
	s.out = append(s.out, b...)
	return len(b), nil
}

// take returns the collected records. They are valid until the next call.
func (s *socket) take() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out, s.taken = s.taken[:0], s.out
	return s.taken
}

// These are the arguments of [peerConn.begin].
const (
	gatherOutput = true
	writeThrough = false
)

// begin lifts the limits of the handshake. If gathers is set, the output of TLS is collected from
// now on, for seal on a dialed connection, or for an event loop.
func (s *peerConn) begin(gathers bool) {
	if s.under != nil {
		s.under.allowed = -1
		s.under.mu.Lock()
		s.under.gathers = gathers
		s.under.mu.Unlock()
	}
}

// seal encrypts the slices of one write and returns the bytes to send. All records but the last are
// full.
func (s *peerConn) seal(slices [][]byte) ([]byte, error) {
	record := s.record[:0]
	for _, b := range slices {
		if len(record) > 0 {
			n := min(len(b), recordBytes-len(record))
			record, b = append(record, b[:n]...), b[n:]
			if len(record) < recordBytes {
				continue
			}
			if err := s.encrypt(record); err != nil {
				return nil, err
			}
			record = record[:0]
		}
		whole := len(b) - len(b)%recordBytes
		if whole > 0 {
			if err := s.encrypt(b[:whole]); err != nil {
				return nil, err
			}
		}
		record = append(record, b[whole:]...)
	}
	s.record = record
	if len(record) > 0 {
		if err := s.encrypt(record); err != nil {
			return nil, err
		}
	}
	return s.under.take(), nil
}

func (s *peerConn) encrypt(b []byte) error {
	s.sealed += uint64((len(b) + recordBytes - 1) / recordBytes)
	_, err := s.Write(b)
	return err
}

// secureDialed starts TLS with a peer, or with any node of the cluster if peer is 0.
func (t *TCP) secureDialed(c net.Conn, peer codec.NodeID) (*peerConn, error) {
	k := &socket{Conn: c, allowed: handshakeBytesMax}
	s, err := t.secure(tls.Client(k, t.trust.Client()), k)
	switch {
	case errors.As(err, new(tls.RecordHeaderError)), trust.IsBroken(err) && !isTimeout(err):
		// The peer answered with something other than TLS, or hung up, as a node without TLS does.
		return nil, fmt.Errorf("%w: %w", errNoTLS, err)
	case trust.IsBroken(err):
		return nil, err
	case err != nil:
		return nil, &adviceError{advice: "one of the two nodes refuses the other's TLS",
			error: fmt.Errorf("%w: %w: %w", err, ErrUntrusted, ErrRefused)}
	case peer != 0 && !s.party.Speaks(peer):
		return nil, &adviceError{advice: adviceOn(codec.HandshakeWrongNode),
			error: fmt.Errorf("the peer's certificate is for %v, want node %d: %w: %w",
				s.party, peer, ErrUntrusted, ErrRefused)}
	}
	return s, nil
}

// secureAccepted starts TLS on an accepted connection, unless it is plain and may be.
func (t *TCP) secureAccepted(c net.Conn) (*peerConn, error) {
	if t.trust == nil {
		return &peerConn{Conn: c, raw: c}, nil
	}
	k := &socket{Conn: c, allowed: handshakeBytesMax}
	first := make([]byte, 1)
	if _, err := io.ReadFull(k, first); err != nil {
		return nil, err
	}
	k.first = first
	if first[0] != recordHandshake {
		if t.cfg.TLS.AllowPlain {
			k.allowed = -1
			return &peerConn{Conn: k, raw: c}, nil
		}
		_, _ = io.WriteString(c, alertNotTLS) // refused, even if it doesn't hear why
		hangUp(c)
		return nil, fmt.Errorf("the peer doesn't use TLS, which this node requires: %w", ErrUntrusted)
	}
	s, err := t.secure(tls.Server(k, t.trust.Server(trust.Peer)), k)
	if err == nil || trust.IsBroken(err) {
		return s, err
	}
	hangUp(c)
	err = fmt.Errorf("%w: %w", trust.Explain(err), ErrUntrusted)
	if trust.IsAlert(err) {
		err = &adviceError{advice: otherRefuses, error: err}
	}
	return nil, err
}

// hangUp lets the peer read why it is refused: if unread bytes were left at the close, the system
// would discard the answer. It waits no longer than a handshake may take.
func hangUp(c net.Conn) {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
	_, _ = io.CopyN(io.Discard, c, handshakeBytesMax)
}

// secure does the TLS handshake. A panic in a function of [TLS].Config refuses the peer.
func (t *TCP) secure(c *tls.Conn, k *socket) (s *peerConn, err error) {
	defer t.contain("TLS.Config", func() { s, err = nil, errors.New("a function of TLS.Config panicked") })
	if err := c.Handshake(); err != nil {
		return nil, err
	}
	state := c.ConnectionState()
	return &peerConn{Conn: c, raw: k.Conn, under: k, party: t.trust.PartyOf(&state)}, nil
}

// otherRefuses is the advice for a peer that ended the TLS handshake, nearly always because of this
// node's certificate.
const otherRefuses = "it refuses this node's certificate; its own log says why"

func isTimeout(err error) bool {
	var timeout net.Error
	return errors.As(err, &timeout) && timeout.Timeout()
}
