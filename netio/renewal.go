package netio

import (
	"crypto/tls"
	"io"
	"time"
)

// A TLS key may encrypt 2^24.5 records (RFC 9846, 5.5), which takes an hour at 100 MB/s. crypto/tls neither counts
// records nor lets a program request a new key, so the stream replaces the connection. Nothing is lost, and Link.Down
// isn't called:
//
//	this node                                  peer
//	stops writing, ends TLS (close_notify) --> reads and delivers everything before that
//	continues with the queue              <--  leaves its slot, ends TLS too
//	on a new connection
//
// Packets sent meanwhile wait for a few round trips. A peer of a version before 0.3 just closes the connection. It may
// not have read everything then, so that counts as a loss, like any other end.

// recordsMax is the number of records after which a connection is replaced. Packets that the writer has already
// taken, at most a few thousand records, are still written.
const recordsMax = 1 << 24

func (o *outConn) exhausted() bool { return o.to.sealed >= o.stream.t.recordsMax }

// retire stops writing to an exhausted connection and reports whether it was one. The stream's field writing stays
// set, so nothing is written until there is a new connection.
func (o *outConn) retire() bool {
	if !o.exhausted() {
		return false
	}
	s := o.stream
	s.mu.Lock()
	o.retired = true
	s.setUnsent(0)
	s.mu.Unlock()
	err := o.to.finish()
	if deadline := o.to.raw.SetDeadline(time.Now().Add(s.t.cfg.PeerTimeout)); err == nil { // also limits the wait for the answer; finish leaves an expired deadline
		err = deadline
	}
	if err == nil {
		_, err = o.to.raw.Write(o.to.under.take())
	}
	if err != nil {
		_ = o.to.raw.Close()
	}
	return true
}

// finish ends TLS in this direction.
func (s *peerConn) finish() error { return s.Conn.(*tls.Conn).CloseWrite() }

// finished reports whether the error of a read means that the peer called finish. crypto/tls returns the same error
// if the connection itself ends between two records.
func (s *peerConn) finished(err error) bool {
	return err == io.EOF && s.under != nil && !s.under.ended
}

// renews reports whether the connection that just ended left its queue for the next one.
func (s *stream) renews() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conn != nil
}

// abandon discards that queue if there is no next connection.
func (s *stream) abandon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != nil {
		s.discard(0)
	}
}
