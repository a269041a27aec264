package pipeline

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/blocks"
)

// CommitStage passes writes to the log and holds back every packet that promises durability until
// the log has synced the writes it depends on. The held packets correspond to msgsAfterAppend in
// etcd/raft.
type CommitStage struct {
	log       contract.GroupLog
	submitted uint64 // Seq of the newest write
	flushed   uint64 // Seq up to which everything is durable. Invariant: flushed <= submitted
	held      []heldPacket
	unflushed []sizedWrite // submitted, not yet durable, with a frame
	bytes     int          // of the frames in unflushed
}

type sizedWrite struct {
	seq  uint64
	size int
}

// heldPacket is a packet that is sent once the write seq is durable.
type heldPacket struct {
	seq    uint64
	lane   codec.Lane
	packet codec.Packet
}

// NewCommitStage returns a stage that writes to log.
func NewCommitStage(log contract.GroupLog) *CommitStage { return &CommitStage{log: log} }

// Submit queues a write.
func (s *CommitStage) Submit(w *codec.LogWrite) {
	if w.Seq <= s.submitted {
		panic("BUG: writes must have growing sequence numbers")
	}
	s.submitted = w.Seq
	if size := len(w.Frame.Bytes()); size > 0 {
		s.unflushed = append(s.unflushed, sizedWrite{w.Seq, size})
		s.bytes += size
	}
	s.log.Submit(w)
}

// Hold keeps the packet until everything submitted so far is durable.
func (s *CommitStage) Hold(lane codec.Lane, p *codec.Packet) {
	s.held = append(s.held, heldPacket{})
	h := &s.held[len(s.held)-1]
	h.seq, h.lane = s.submitted, lane
	h.packet = *p
}

// HoldsNothing reports whether no packet waits for a flush.
func (s *CommitStage) HoldsNothing() bool { return len(s.held) == 0 }

// Flushed notes that every write up to seq is durable.
func (s *CommitStage) Flushed(seq uint64) {
	s.flushed = max(s.flushed, seq)
	n := 0
	for n < len(s.unflushed) && s.unflushed[n].seq <= s.flushed {
		s.bytes -= s.unflushed[n].size
		n++
	}
	s.unflushed = blocks.Trim(slices.Delete(s.unflushed, 0, n))
}

// UnflushedBytes returns the size of the submitted frames that are not yet durable.
func (s *CommitStage) UnflushedBytes() int { return s.bytes }

// Release calls send for each held packet whose writes are durable, in order. A later append reply
// to the same peer on the same stream implies an earlier one, so only the last of a series is sent:
// one reply for each group commit.
func (s *CommitStage) Release(send func(codec.Lane, *codec.Packet)) {
	n := 0
	for n < len(s.held) && s.held[n].seq <= s.flushed {
		n++
	}
	if n == 0 {
		return
	}
	for i := range n {
		if !supersededBy(s.held[i+1:n], &s.held[i].packet) {
			send(s.held[i].lane, &s.held[i].packet)
		}
	}
	rest := copy(s.held, s.held[n:])
	clear(s.held[rest:])
	s.held = blocks.Trim(s.held[:rest])
}

// supersededBy reports whether the next reply to the same peer implies p. Stopping at that one
// keeps the search linear on a follower, whose replies all go to one leader.
func supersededBy(later []heldPacket, p *codec.Packet) bool {
	if p.Message.Kind != codec.MessageAppendReply || p.Message.Status != codec.StatusOK {
		return false
	}
	for i := range later {
		q := &later[i].packet
		if q.Node != p.Node {
			continue
		}
		return q.Message.Kind == codec.MessageAppendReply && q.Message.Status == codec.StatusOK &&
			q.Message.Stream == p.Message.Stream && q.Message.Vote == p.Message.Vote
	}
	return false
}
