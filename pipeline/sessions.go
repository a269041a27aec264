package pipeline

import (
	"encoding/binary"
	"io"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/session"
)

// Sessions is the session table as of a capture, not yet encoded; [Captured].Sessions has the
// encoded form. Any goroutine may write it while entries are applied. Until Release the applier has
// to copy each session that it changes.
type Sessions struct {
	head    []byte
	share   *session.Share
	applier *Applier
	table   *session.Table
}

// Layout of [Captured].Sessions: version; term, node and index of the last entry that the state
// machine was given, 8 bytes little endian each; in version 2, from [RecordLevel] on, the [sums]; the
// table.
const (
	sessionsVersion    = 1
	sessionsVersion2   = 2
	sessionsHeaderSize = 25
)

func sessionsHeader(given codec.LogID) []byte {
	head := append(make([]byte, 0, sessionsHeaderSize), sessionsVersion)
	head = binary.LittleEndian.AppendUint64(head, uint64(given.Leader.Term))
	head = binary.LittleEndian.AppendUint64(head, uint64(given.Leader.Node))
	return binary.LittleEndian.AppendUint64(head, uint64(given.Index))
}

func (a *Applier) shareSessions() *Sessions {
	head := sessionsHeader(a.state.given)
	if a.state.hasSums() {
		head[0] = sessionsVersion2
		head = a.state.sums.appendTo(head)
	}
	return &Sessions{
		head:    head,
		share:   a.state.sessions.Share(),
		applier: a,
		table:   a.state.sessions,
	}
}

// NoSessions returns a [Captured].Sessions without any session, for a state that ends with the
// entry given.
func NoSessions(given codec.LogID) []byte {
	return session.NewTable().AppendTo(sessionsHeader(given))
}

// OnlyTime returns the encoded sessions of a new log whose state and time continue those of another
// one: it keeps only the clock from sessions, the other log's [Captured].Sessions. It is nil if
// there is no time. Errors are those of [SessionsGiven].
func OnlyTime(sessions []byte) ([]byte, error) {
	before, err := readState(codec.LogBase{}, sessions)
	if err != nil || before.sessions.Time() == 0 {
		return nil, err
	}
	only := session.NewTable()
	only.SetTime(before.sessions.Time())
	return only.AppendTo(sessionsHeader(codec.LogID{})), nil
}

// WithoutSums returns a [Captured].Sessions without what depends on the node's
// [contract.Comparison] and restarts. The rest is the same on all nodes.
func WithoutSums(sessions []byte) []byte {
	if len(sessions) < sessionsHeaderSize+recordSize || sessions[0] != sessionsVersion2 {
		return sessions
	}
	return slices.Concat([]byte{sessionsVersion}, sessions[1:sessionsHeaderSize], sessions[sessionsHeaderSize+recordSize:])
}

// Size returns the number of bytes that WriteTo writes.
func (s *Sessions) Size() int64 { return int64(len(s.head)) + s.share.Size() }

// WriteTo implements [io.WriterTo].
func (s *Sessions) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(s.head)
	if err != nil {
		return int64(n), err
	}
	written, err := s.share.WriteTo(w)
	return int64(n) + written, err
}

// sweepMax bounds the sessions swept in one callback, so that entries don't wait behind many.
const sweepMax = 1024

// Release lets the applier free the sessions that it kept for the capture. Every capture needs it,
// on any goroutine; further calls do nothing.
func (s *Sessions) Release() {
	if s.share.Release() {
		s.sweep()
	}
}

func (s *Sessions) sweep() {
	// A sweep has no cost. A snapshot may release its sessions after the applier has closed, and
	// nobody would give those bytes back to the host's limit.
	s.applier.enqueue(applyItem{callback: func(error) error {
		if s.table.Sweep(sweepMax) {
			s.sweep()
		}
		return nil
	}})
}
