package node

import (
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/clock"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/pipeline"
)

// Stages measures how long sampled writes take between the Intake and their commit. Without any it
// does nothing.
//
// Owner: the goroutine that drives the member.
type Stages struct {
	open     []tracedFrame // submitted and not committed, oldest first
	inFlight map[codec.NodeID][]sentFrame
}

// tracedFrame is a frame with sampled writes.
type tracedFrame struct {
	meta   codec.FrameMeta
	traces pipeline.Traces
	at     time.Time // when it was submitted
}

// sentFrame is a frame in flight to a peer. The peer's window limits their number.
type sentFrame struct {
	last   codec.Index
	traces pipeline.Traces
	at     consensus.Instant
}

// Submitted records a batch that became a frame, before the frame goes anywhere.
func (s *Stages) Submitted(meta codec.FrameMeta, traces pipeline.Traces) {
	now := time.Now()
	traces.Pass(contract.StageIntake, now)
	s.open = append(s.open, tracedFrame{meta, traces, now})
}

// find returns the frame that meta describes, nil if it has no sampled writes.
func (s *Stages) find(meta *codec.FrameMeta) *tracedFrame {
	for i := len(s.open) - 1; i >= 0; i-- { // usually the newest
		if f := &s.open[i]; f.meta.First == meta.First && f.meta.Leader == meta.Leader {
			return f
		}
	}
	return nil
}

// Timed returns the function for the log to call once the frame is durable, nil for most frames.
func (s *Stages) Timed(frame codec.Frame) func(written, durable time.Time) {
	if len(s.open) == 0 {
		return nil
	}
	meta := frame.Meta()
	f := s.find(&meta)
	if f == nil {
		return nil
	}
	traces, at := f.traces, f.at
	return func(written, durable time.Time) {
		traces.Tell(contract.StageTime{Stage: contract.StageWALWrite, Duration: written.Sub(at), End: written})
		traces.Tell(contract.StageTime{Stage: contract.StageWALSync, Duration: durable.Sub(written), End: durable})
	}
}

// Sent records frames that are passed to the transport. A repeated frame starts anew, as do those
// after it.
func (s *Stages) Sent(packets []codec.Packet, now *clock.Clock) {
	if len(s.open) == 0 {
		return
	}
	for i := range packets {
		p := &packets[i]
		if p.Frame.IsZero() {
			continue
		}
		meta := p.Frame.Meta()
		f := s.find(&meta)
		if f == nil {
			continue
		}
		if s.inFlight == nil {
			s.inFlight = map[codec.NodeID][]sentFrame{}
		}
		frames := s.inFlight[p.Node]
		for len(frames) > 0 && frames[len(frames)-1].last >= f.meta.Last() {
			frames = frames[:len(frames)-1]
		}
		s.inFlight[p.Node] = append(frames, sentFrame{f.meta.Last(), f.traces, now.Now()})
	}
}

// Read looks at a round's inbox for answers of peers, and for broken connections.
func (s *Stages) Read(m *replica.Inbox, vote codec.Vote, now consensus.Instant) {
	if len(s.inFlight) == 0 {
		return
	}
	for _, peer := range m.Downs {
		delete(s.inFlight, peer)
	}
	for i := range m.Packets {
		s.answered(&m.Packets[i], vote, now)
	}
}

// answered handles a peer's confirmation, to this leadership, that it has everything up to the
// message's log ID durably.
func (s *Stages) answered(p *codec.Packet, vote codec.Vote, now consensus.Instant) {
	m := &p.Message
	if m.Kind != codec.MessageAppendReply || m.Status != codec.StatusOK || m.Vote != vote {
		return
	}
	frames, n := s.inFlight[p.Node], 0
	for n < len(frames) && frames[n].last <= m.Log.Index {
		frames[n].traces.Tell(contract.StageTime{Stage: contract.StageNetwork, Duration: time.Duration(now - frames[n].at), Peer: p.Node, End: time.Now()})
		n++
	}
	if n > 0 {
		s.inFlight[p.Node] = slices.Delete(frames, 0, n)
	}
}

// Committed ends the quorum stage of all entries up to index.
func (s *Stages) Committed(index codec.Index) {
	n := 0
	for n < len(s.open) && s.open[n].meta.Last() <= index {
		n++
	}
	if n == 0 {
		return
	}
	now := time.Now()
	for i := range n {
		s.open[i].traces.Pass(contract.StageQuorum, now)
	}
	s.open = slices.Delete(s.open, 0, n)
}

// End discards everything when this node's leadership ends.
func (s *Stages) End() { *s = Stages{} }
