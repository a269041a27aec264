package shipment

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/snapshot"
)

// ReceiverConfig configures a [Receiver]. All fields are required unless they say otherwise.
type ReceiverConfig struct {
	// Store holds the files; nil on a witness, which only accepts bases.
	Store *snapshot.Store
	// AcceptsBase says whether a node with a Store accepts a base without a state. A step calls it.
	// Nil: never.
	AcceptsBase func(*codec.LogBase) bool
	// QueueBytesMax bounds the chunks that wait to be written; a single one always fits. Others are
	// dropped.
	QueueBytesMax int
	// Send sends packets on the snapshot stream. It must not block.
	Send func([]codec.Packet)
	// Complete is called by a step when a snapshot is complete, verified and durable, and again
	// each time its sender asks about it. It returns false if the file is missing or damaged; it is
	// then received again.
	Complete func(Arrival) bool
	// Admit says whether a part of a snapshot may be written now. If not, call [Receiver.Wake] once
	// it may. Ended is called when the snapshot is complete or refused. Steps call both. Nil:
	// always.
	Admit func() bool
	Ended func()
	// Refused, if not nil, is called by a step that refuses a snapshot, with the reason.
	Refused func(error)
	// Pace, if not nil, sets the rate at which chunks are written, for the sake of this node's log.
	// The sender's window passes that rate on.
	Pace *Pace
	// Logger logs refused snapshots with the reason.
	Logger *slog.Logger
	// Drive runs the receiver, starting with the first chunk. Now is its clock.
	Drive Driver
	Now   Clock
}

// Arrival is a complete snapshot, with the message that completed it.
type Arrival struct {
	Base    codec.LogBase
	Info    snapshot.Info // zero for a base without a state
	Peer    codec.NodeID
	Message codec.Message
}

// Receiver receives snapshots from a node's leader. It keeps an incomplete one until another one
// comes.
//
// Owner: its steps. mu guards the queue, because the member's rounds fill it and must not wait for
// a disk.
type Receiver struct {
	cfg     ReceiverConfig
	running *Running // nil before the first chunk; written by Take, with mu locked

	mu       sync.Mutex
	queue    []queuedChunk
	bytes    int // of queue
	closed   bool
	dropped  uint64
	progress Intake

	// Owner: the steps.
	in       *snapshot.Receiver // incomplete snapshot, nil for none
	finished *snapshot.Info     // last complete one, until the next one starts
	draft    draftName          // of the newest snapshot that was begun; zero if it had none
	draftID  codec.SnapshotID   // of that draft, only its log ID until a chunk has told the rest
	refused  codec.SnapshotID   // last one whose refusal was logged
	waits    queuedChunk        // newest chunk that was not admitted; zero for none
	throttle Throttle
	owed     int // bytes that were written, and that the throttle has not granted yet
}

// queuedChunk is a chunk with the fields for its reply.
type queuedChunk struct {
	peer    codec.NodeID
	message codec.Message
	chunk   codec.SnapshotChunk
	vote    codec.Vote
}

// draftName identifies a snapshot whose size and hash may be unknown.
type draftName struct {
	peer  codec.NodeID
	log   codec.LogID
	draft uint64
}

// draftName returns the name of the chunk's draft, zero for none.
func (p *queuedChunk) draftName() draftName {
	if p.chunk.Draft == 0 {
		return draftName{}
	}
	return draftName{p.peer, p.chunk.ID.Log, p.chunk.Draft}
}

// isDraft reports whether the chunk's snapshot has no size and hash yet.
func (p *queuedChunk) isDraft() bool { return p.chunk.Draft != 0 && p.chunk.ID.Size == 0 }

// Intake is the progress of a snapshot that is being received.
type Intake struct {
	ID    codec.SnapshotID // zero if none is; only the log ID while its sender is still writing it
	From  codec.NodeID
	Began time.Time
	Held  int64 // bytes of the file
	Bytes int64 // received bytes, including repeated ones
}

// NewReceiver returns a receiver that waits for its first chunk.
func NewReceiver(cfg ReceiverConfig) *Receiver {
	r := &Receiver{cfg: cfg}
	if cfg.Pace != nil {
		r.throttle = cfg.Pace.Throttle(Receiving)
	}
	return r
}

// Take queues a chunk that came under the node's current vote, which the reply contains. It returns
// an error if the chunk can't be decoded. A chunk beyond the queue's limit is dropped and counted.
func (r *Receiver) Take(p *codec.Packet, vote codec.Vote) error {
	chunk, err := codec.ReadSnapshotChunk(p.Data.Payload(), p.Message.Log)
	if err != nil {
		return err
	}
	if !r.add(queuedChunk{p.Node, p.Message, chunk, vote}) {
		return nil
	}
	if r.running == nil {
		running := r.cfg.Drive(r.step)
		r.mu.Lock()
		r.running = &running
		r.mu.Unlock()
	} else {
		r.running.Wake()
	}
	return nil
}

// Wake tries again to write a chunk that was not admitted. It may be called from any goroutine. The
// sender asks again anyway.
func (r *Receiver) Wake() {
	r.mu.Lock()
	running := r.running
	r.mu.Unlock()
	if running != nil {
		running.Wake()
	}
}

func (r *Receiver) add(p queuedChunk) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.closed:
		return false
	case r.bytes > 0 && r.bytes+len(p.chunk.Bytes) > r.cfg.QueueBytesMax:
		r.dropped++
		return false
	}
	r.bytes += len(p.chunk.Bytes)
	r.queue = append(r.queue, p)
	return true
}

// Refuse returns the reply to a chunk that came under another vote than the node's.
func Refuse(p *codec.Packet, vote codec.Vote) codec.Packet {
	return reply(&queuedChunk{peer: p.Node, message: p.Message, vote: vote}, codec.StatusRefused, 0)
}

// Intake returns the progress of the current snapshot.
func (r *Receiver) Intake() Intake {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.progress
}

// Dropped returns how many chunks did not fit into the queue.
func (r *Receiver) Dropped() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.dropped
}

// Close stops the receiver and waits for its last step. An incomplete snapshot stays on disk,
// unless it is a draft. Close must be called from the same goroutine as Take.
func (r *Receiver) Close() {
	r.mu.Lock()
	r.closed, r.queue, r.bytes = true, nil, 0
	r.mu.Unlock()
	if r.running != nil {
		r.running.Wake()
		r.running.Wait()
	}
}

// idle is the time to the next step of a receiver without a chunk.
const idle = time.Hour

func (r *Receiver) step() (again time.Duration, over bool) {
	if wait := r.pay(); wait > 0 {
		return wait, false
	}
	p, ok := r.next()
	if p.isDraft() && p.draftName() == r.draft {
		p.chunk.ID = r.draftID // a late chunk must not start the draft again
	}
	switch {
	case ok && p.message.Kind == 0:
		if p = r.waits; p.message.Kind == 0 || r.mustWait(&p) {
			return idle, false
		}
		r.take(&p)
		return 0, false
	case ok && r.mustWait(&p):
		r.askAgain(&p)
		return 0, false
	case ok:
		r.take(&p)
		return 0, false
	}
	if r.in != nil {
		if err := r.in.Close(); err != nil {
			r.cfg.Logger.Warn("could not close an incomplete snapshot", "snapshot", r.in.ID().Log, "error", err)
		}
	}
	return 0, true
}

// pay returns how long the next chunk must wait because of the previous one.
func (r *Receiver) pay() time.Duration {
	r.mu.Lock()
	waiting := len(r.queue) > 0
	r.mu.Unlock()
	if !waiting || r.owed == 0 {
		return 0
	}
	wait := r.throttle.Wait(r.cfg.Now(), r.owed)
	if wait == 0 {
		r.owed = 0
	}
	return wait
}

// next returns the next chunk, a zero queuedChunk if none waits, and false once the receiver is
// closed.
func (r *Receiver) next() (p queuedChunk, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queue) > 0 {
		p = r.queue[0]
		r.queue[0] = queuedChunk{}
		r.queue = r.queue[1:]
		r.bytes -= len(p.chunk.Bytes)
	}
	return p, !r.closed
}

// take writes a chunk and replies. The acknowledged bytes may not be synced: a peer that loses
// power continues from what its disk kept, and the file only counts once it is complete and
// durable.
func (r *Receiver) take(p *queuedChunk) {
	held, err := r.write(p)
	r.owed += len(p.chunk.Bytes)
	complete := held == p.chunk.ID.Size && !p.isDraft()
	if r.cfg.Ended != nil && (err != nil || complete) {
		r.cfg.Ended()
	}
	if err != nil {
		if r.refused != p.chunk.ID {
			r.refused = p.chunk.ID
			r.cfg.Logger.Warn("snapshot refused", "peer", p.peer, "snapshot", p.message.Log, "bytes", p.chunk.ID.Size, "held", held, "error", err)
		}
		if r.cfg.Refused != nil {
			r.cfg.Refused(err)
		}
		// A refusal with all bytes held tells the sender to verify its copy. An unknown version may
		// be a damaged byte on its disk, but a failed sync here is not.
		if errors.Is(err, codec.ErrCorrupt) || errors.Is(err, codec.ErrVersion) {
			held = max(held, p.chunk.ID.Size)
		} else if complete && held > 0 {
			held--
		}
		r.cfg.Send([]codec.Packet{reply(p, codec.StatusRefused, held)})
		return
	}
	r.note(p, held)
	r.cfg.Send([]codec.Packet{reply(p, codec.StatusOK, held)})
	if !complete {
		return
	}
	arrival := Arrival{Peer: p.peer, Message: p.message}
	if p.chunk.Base != nil {
		arrival.Base = *p.chunk.Base
	} else {
		arrival.Base, arrival.Info = r.finished.Base, *r.finished
	}
	if !r.cfg.Complete(arrival) {
		r.finished = nil
	}
}

// mustWait reports whether a chunk can't be written yet. It is then kept until it can be, or
// another one comes.
func (r *Receiver) mustWait(p *queuedChunk) bool {
	r.waits = queuedChunk{}
	if r.cfg.Admit == nil || r.cfg.Store == nil || p.chunk.Base != nil || r.finished != nil && r.finished.ID() == p.chunk.ID || r.cfg.Admit() {
		return false
	}
	r.waits = *p
	return true
}

// askAgain sends a reply to a chunk that must wait. It answers none of the sender's requests, but
// shows that this node is alive.
func (r *Receiver) askAgain(p *queuedChunk) {
	held := int64(0)
	if r.continues(p) {
		held = r.in.Offset()
	}
	wait := reply(p, codec.StatusOK, held)
	wait.Message.Stamp = -1
	r.cfg.Send([]codec.Packet{wait})
}

// write writes a chunk and returns how many bytes of its snapshot are held afterwards, even if the
// chunk was not the next one. After the last byte it completes the snapshot.
func (r *Receiver) write(p *queuedChunk) (held int64, err error) {
	id := p.chunk.ID
	switch {
	case p.chunk.Base != nil && r.cfg.Store != nil && (r.cfg.AcceptsBase == nil || !r.cfg.AcceptsBase(p.chunk.Base)):
		return 0, fmt.Errorf("the snapshot has no state, which only a witness accepts: %w", codec.ErrCorrupt)
	case p.chunk.Base != nil:
		return 0, nil
	case r.cfg.Store == nil:
		return 0, errors.New("this node is a witness and does not accept a state")
	case r.finished != nil && r.finished.ID() == id:
		return id.Size, nil
	case !r.continues(p):
		err = r.begin(p)
	case r.in.ID() != id:
		err = r.identify(id)
	}
	if err != nil {
		r.in = nil
		return 0, err
	}
	held = r.in.Offset()
	if bytes := p.chunk.Bytes; p.chunk.Offset <= held && p.chunk.Offset+int64(len(bytes)) > held {
		if err := r.in.Write(held, bytes[held-p.chunk.Offset:]); err != nil {
			r.in = nil
			return held, err
		}
		held = r.in.Offset()
	}
	if held < id.Size || p.isDraft() {
		return held, nil
	}
	in := r.in
	r.in = nil
	info, err := in.Finish()
	if err == nil {
		r.finished = &info
	}
	return held, err
}

// continues reports whether a chunk belongs to the incomplete snapshot.
func (r *Receiver) continues(p *queuedChunk) bool {
	switch {
	case r.in == nil:
		return false
	case r.in.ID().Size == 0:
		return p.draftName() == r.draft
	}
	return r.in.ID() == p.chunk.ID
}

// identify gives the incomplete snapshot the ID that its sender has learned.
func (r *Receiver) identify(id codec.SnapshotID) error {
	r.draftID = id
	r.mu.Lock()
	r.progress.ID = id
	r.mu.Unlock()
	return r.in.Identify(id)
}

// begin starts to receive the chunk's snapshot, which ends the previous one.
func (r *Receiver) begin(p *queuedChunk) (err error) {
	if r.in != nil && r.in.ID().Size == 0 { // the store would keep the draft if it has the new snapshot already
		if err := r.in.Abort(); err != nil {
			return err
		}
	}
	if p.isDraft() {
		r.in, err = r.cfg.Store.ReceiveDraft(p.chunk.ID.Log)
	} else {
		r.in, err = r.cfg.Store.Receive(p.chunk.ID)
	}
	if err != nil {
		return err
	}
	r.finished, r.draft, r.draftID = nil, p.draftName(), p.chunk.ID
	held := r.in.Offset()
	r.mu.Lock()
	r.progress = Intake{ID: p.chunk.ID, From: p.peer, Began: r.cfg.Now(), Held: held}
	r.mu.Unlock()
	r.cfg.Logger.Info("receiving snapshot", "peer", p.peer, "snapshot", p.message.Log, "bytes", p.chunk.ID.Size, "held", held)
	return nil
}

func (r *Receiver) note(p *queuedChunk, held int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.progress.ID == p.chunk.ID {
		r.progress.From, r.progress.Held = p.peer, held
		r.progress.Bytes += int64(len(p.chunk.Bytes))
	}
}

func reply(p *queuedChunk, status codec.Status, held int64) codec.Packet {
	m := codec.Message{
		Kind: codec.MessageSnapshotReply, Status: status, Group: p.message.Group, Vote: p.vote, Mode: p.message.Mode,
		Log: p.message.Log, Commit: codec.Index(held), Stream: p.message.Stream, Stamp: p.message.Stamp,
	}
	return codec.Packet{Node: p.peer, Message: m}
}
