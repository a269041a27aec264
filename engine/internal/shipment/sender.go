package shipment

import (
	"cmp"
	"fmt"
	"io"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/snapshot"
)

// draftPollEvery is how often a sender that waits for the writer of its draft looks again.
const draftPollEvery = 10 * time.Millisecond

// SenderConfig configures a [Sender]. All fields are required unless they say otherwise.
type SenderConfig struct {
	Peer codec.NodeID
	// Header has the fields of every message: kind, group, vote, mode and the snapshot's log ID.
	// The sender sets Stream and Stamp.
	Header codec.Message
	// ID identifies the snapshot, and Open opens its file. A step calls Open, and a later one
	// closes the file.
	ID   codec.SnapshotID
	Open func() (File, error)
	// Draft, if not 0, is the [codec.SnapshotChunk].Draft of all chunks. ID may then have only its
	// log ID, and Written reports the progress of the writer, as [snapshot.Draft.Written] does.
	// Open is called again once the snapshot is complete.
	Draft   uint64
	Written func() (bytes int64, id codec.SnapshotID, err error)
	// Base is sent alone, without a file, to a witness, which has no state. ID then has only its
	// log ID, and Open is nil. Nil for other peers.
	Base *codec.LogBase
	// SnapshotChunkBytes is the number of bytes per message, at most [codec.SnapshotChunkBytesMax].
	SnapshotChunkBytes int
	// SnapshotWindowBytes bounds the bytes that are sent but not yet written by the peer. It is at
	// least one chunk.
	SnapshotWindowBytes int
	// Limit is shared by all senders of a node. Its burst must be at least one chunk. Nil for no
	// limit.
	Limit *rate.Limiter
	// Pace, if not nil, sets the rate instead of Limit.
	Pace *Pace
	// RetryMin and RetryMax bound the time between two requests for how much the peer holds. The
	// sender asks at the start, after a broken connection, and when a reply takes twice as long as
	// usual: the peer drops what it has no room for.
	RetryMin, RetryMax time.Duration
	// SilenceMax is how long the peer may answer nothing before the sender stops.
	SilenceMax time.Duration
	// Send sends packets on the snapshot stream, directly, so that chunks don't pass through the
	// member's rounds. It must not block.
	Send func([]codec.Packet)
	// Ended is called once by a step with the reason why the sender stopped, unless [Sender.Stop]
	// stopped it.
	Ended func(error)
	// Drive runs the sender, and Now is its clock.
	Drive Driver
	Now   Clock
}

// File is a snapshot's file.
type File interface {
	io.ReaderAt
	io.Closer
}

// Sender sends one snapshot to one peer.
//
// Owner: its steps. mu guards the fields that the member's rounds set, or that other goroutines
// read, because those must not wait for a disk.
type Sender struct {
	cfg     SenderConfig
	running Running

	mu       sync.Mutex
	stopped  bool
	id       codec.SnapshotID // only its log ID while the snapshot is written; the steps change it
	stream   uint64
	broken   bool  // packets on the stream may be lost
	replied  bool  // since the last step
	held     int64 // by the newest reply
	stamp    int64 // of the newest reply
	refusal  error
	progress Progress

	// Owner: the steps.
	file     File
	now      time.Time
	throttle Throttle
	readable int64     // bytes of the file
	sent     int64     // offset of the next chunk
	asking   bool      // waits to learn how much the peer holds
	nextAsk  time.Time // when to ask again
	retry    time.Duration
	stamps   int64         // that of the newest message
	newest   time.Time     // when that was sent
	usual    time.Duration // time to the reply of a newest message; it falls slowly
	heard    time.Time     // last reply, or the start
	waiting  time.Time     // start of the wait for any reply; zero if nothing is unanswered
	furthest int64         // greatest offset ever sent
}

// Progress is the progress of a [Sender].
type Progress struct {
	Began time.Time
	Size  int64 // of the file, so far if it is still being written
	Held  int64 // by the peer, according to its last reply
	Sent  int64 // sent bytes of the file, including repeated ones
	Again int64 // repeated bytes
}

// NewSender starts to send under a stream number.
func NewSender(cfg SenderConfig, stream uint64) *Sender {
	s := &Sender{cfg: cfg, id: cfg.ID, readable: cfg.ID.Size, stream: stream, asking: true, retry: cfg.RetryMin, now: cfg.Now()}
	s.heard, s.throttle = s.now, Fixed(cfg.Limit)
	if cfg.Pace != nil {
		s.throttle = cfg.Pace.Throttle(Sending)
	}
	s.progress = Progress{Began: s.now, Size: cfg.ID.Size}
	s.running = cfg.Drive(s.step)
	return s
}

// SetStream sets the stream number of later messages.
func (s *Sender) SetStream(stream uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stream = stream
}

// Broken reports that packets on the peer's snapshot stream may be lost.
func (s *Sender) Broken() {
	s.mu.Lock()
	s.broken = true
	s.mu.Unlock()
	s.running.Wake()
}

// Reply handles a reply of the peer. Replies about other snapshots are ignored.
func (s *Sender) Reply(m *codec.Message) {
	if m.Log != s.cfg.Header.Log {
		return
	}
	s.mu.Lock()
	switch {
	case m.Status == codec.StatusOK:
		s.replied = true
		s.held, s.stamp = int64(min(m.Commit, codec.Index(s.progress.Size))), m.Stamp
		s.progress.Held = s.held
	case m.Vote.Leader.Compare(s.cfg.Header.Vote.Leader) > 0:
		s.refusal = fmt.Errorf("%w: %v", ErrSuperseded, m.Vote)
	case m.Vote != s.cfg.Header.Vote: // it does not follow this leader yet
	case int64(m.Commit) >= s.id.Size && s.id.Size > 0:
		s.refusal = fmt.Errorf("%w: %w", ErrRefused, ErrDamaged)
	default:
		s.refusal = fmt.Errorf("%w at %d of %d bytes", ErrRefused, m.Commit, s.progress.Size)
	}
	s.mu.Unlock()
	s.running.Wake()
}

func (s *Sender) Progress() Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.progress
}

// Vote returns the vote under which it sends.
func (s *Sender) Vote() codec.Vote { return s.cfg.Header.Vote }

// Stop stops the sender without waiting for it. [SenderConfig.Ended] is not called afterwards, but
// may still be running.
func (s *Sender) Stop() {
	s.mu.Lock()
	s.stopped = true
	s.mu.Unlock()
	s.running.Wake()
}

// step sends what it can, and returns the time until the next step. Once everything is sent it
// still asks now and then: the peer may have lost something, or this node's core may not have heard
// that the snapshot is installed.
func (s *Sender) step() (again time.Duration, over bool) {
	s.mu.Lock()
	stopped := s.stopped
	s.mu.Unlock()
	var err error
	if !stopped {
		if again, err = s.send(); err == nil {
			return again, false
		}
	}
	if s.file != nil {
		err = cmp.Or(err, s.file.Close())
	}
	if !stopped {
		s.cfg.Ended(err)
	}
	return 0, true
}

func (s *Sender) send() (again time.Duration, err error) {
	if err := s.followWriter(); err != nil {
		return 0, err
	}
	if s.file == nil && s.cfg.Base == nil {
		file, err := s.cfg.Open()
		if err != nil {
			return 0, s.fileError(err)
		}
		s.file = file
	}
	s.now = s.cfg.Now()
	if err := s.listen(); err != nil {
		return 0, err
	}
	wait := s.ask()
	switch {
	case s.asking || s.sent-s.heldNow() >= int64(s.cfg.SnapshotWindowBytes):
		return wait, nil
	case s.sent < s.readable:
		return s.chunk()
	case s.isDraft():
		return min(wait, draftPollEvery), nil
	}
	return wait, nil
}

// isDraft reports whether the snapshot is still being written, as far as the sender knows.
func (s *Sender) isDraft() bool { return s.cfg.Draft != 0 && s.id.Size == 0 }

// followWriter finds out how much of a draft can be sent. Once it is complete, its file is closed:
// opening it again keeps it from being deleted.
func (s *Sender) followWriter() error {
	if !s.isDraft() {
		return nil
	}
	bytes, id, err := s.cfg.Written()
	if err != nil {
		return s.fileError(err)
	}
	s.mu.Lock()
	s.readable, s.progress.Size = bytes, bytes
	s.id = cmp.Or(id, s.id)
	s.mu.Unlock()
	if file := s.file; file != nil && !s.isDraft() {
		s.file = nil
		return file.Close()
	}
	return nil
}

// fileError returns the sender's error for one of its file. That of a draft may be gone before its
// writer knows.
func (s *Sender) fileError(err error) error {
	if s.isDraft() {
		return fmt.Errorf("%w: %w", ErrAbandoned, err)
	}
	return err
}

func (s *Sender) heldNow() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held
}

// listen handles the newest reply and a broken stream. Packets and replies are in order, so when
// the reply to the newest message comes, known by its stamp, everything sent before has arrived or
// is lost.
func (s *Sender) listen() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refusal != nil {
		return s.refusal
	}
	if s.replied {
		s.replied = false
		s.heard, s.waiting, s.nextAsk = s.now, time.Time{}, s.now.Add(s.cfg.RetryMax)
		if s.stamp == s.stamps {
			s.asking, s.sent = false, s.held
			s.usual = max(s.now.Sub(s.newest), s.usual/2)
		}
		s.retry = min(max(2*s.usual, s.cfg.RetryMin), s.cfg.RetryMax)
		if !s.asking && s.sent > s.held {
			s.waiting, s.nextAsk = s.now, s.now.Add(s.retry)
		}
		s.sent = max(s.sent, s.held)
	}
	if s.broken {
		s.broken = false
		if !s.asking {
			s.asking, s.nextAsk = true, s.now.Add(s.cfg.RetryMin)
		}
	}
	if !s.waiting.IsZero() && s.now.Sub(s.waiting) > s.cfg.SilenceMax {
		return fmt.Errorf("%w; its last reply was %v ago", ErrSilent, s.now.Sub(s.heard).Round(time.Millisecond))
	}
	return nil
}

// ask asks how much the peer holds, if it is time, and returns the time until the next request.
func (s *Sender) ask() time.Duration {
	if wait := s.nextAsk.Sub(s.now); wait > 0 {
		return wait
	}
	s.asking = s.cfg.Base == nil
	chunk := codec.SnapshotChunk{ID: s.id, Base: s.cfg.Base, Draft: s.cfg.Draft}
	s.put(codec.AppendSnapshotChunk(make([]byte, codec.DataHeaderSize), &chunk))
	s.nextAsk = s.now.Add(s.retry)
	s.retry = min(2*s.retry, s.cfg.RetryMax)
	return s.nextAsk.Sub(s.now)
}

// chunk sends the next chunk, or returns how long the limit delays it.
func (s *Sender) chunk() (again time.Duration, err error) {
	n := int(min(int64(s.cfg.SnapshotChunkBytes), s.readable-s.sent))
	if wait := s.throttle.Wait(s.now, n); wait > 0 {
		return wait, nil
	}
	buf := make([]byte, codec.DataHeaderSize, codec.DataHeaderSize+codec.SnapshotChunkHeaderSize2+n)
	buf = codec.AppendSnapshotChunk(buf, &codec.SnapshotChunk{ID: s.id, Offset: s.sent, Draft: s.cfg.Draft})
	head := len(buf)
	buf = buf[:head+n]
	if read, err := s.file.ReadAt(buf[head:], s.sent); read < n {
		return 0, s.fileError(fmt.Errorf("%w: reading %d bytes at %d of snapshot %v: %w", snapshot.ErrUnreadable, n, s.sent, s.id.Log, err))
	}
	s.now = s.cfg.Now()
	s.put(buf)
	s.sent += int64(n)
	s.mu.Lock()
	s.progress.Sent += int64(n)
	s.progress.Again += min(int64(n), max(0, s.furthest-(s.sent-int64(n))))
	s.mu.Unlock()
	s.furthest = max(s.furthest, s.sent)
	s.nextAsk = s.now.Add(s.retry)
	return 0, nil
}

func (s *Sender) put(body []byte) {
	s.stamps++
	s.newest = s.now
	m := s.cfg.Header
	s.mu.Lock()
	m.Stream = s.stream
	s.mu.Unlock()
	m.Stamp = s.stamps
	if s.waiting.IsZero() {
		s.waiting = s.now
	}
	s.cfg.Send([]codec.Packet{{Node: s.cfg.Peer, Message: m, Data: codec.SealData(body)}})
}
