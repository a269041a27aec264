package pipeline

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/blocks"
)

// ColdFrame is the result of reading a frame from the log for a [StreamStage].
type ColdFrame struct {
	Peer   codec.NodeID
	Ticket uint64 // identifies the read
	Frame  codec.Frame
	Err    error
	// Last is the last entry of the frame, also if it could not be read.
	Last codec.Index

	truncations uint64 // number of truncations when the log still held it
}

// StreamStage passes packets to the transport. A packet whose frame is no longer in the log's
// memory waits until that is read, and so does everything behind it on that peer's append stream,
// to keep the order.
//
// Owner: the group's loop.
type StreamStage struct {
	log       contract.GroupLog
	transport contract.Transport
	loaded    func(ColdFrame) // called by the log, from any goroutine
	out       [codec.LaneEnd][]codec.Packet
	waiting   map[codec.NodeID]*coldStream
	lost      []codec.NodeID
	newest    codec.Frame // newest frame given to the log since the last Flush, or zero
	reads     uint64      // number of frames requested from the log

	// truncations counts the calls of Truncated. A read may fail only if it has changed meanwhile.
	truncations uint64
}

// Connected is [StreamStage.ConnectedOn] for the append stream.
func (s *StreamStage) Connected(id codec.NodeID) bool { return s.ConnectedOn(id, codec.LaneAppend) }

// ConnectedOn reports whether a packet to the node would be sent now, if the transport has a method
// Connected. Otherwise it returns true.
func (s *StreamStage) ConnectedOn(id codec.NodeID, lane codec.Lane) bool {
	t, knows := s.transport.(interface {
		Connected(codec.NodeID, codec.Lane) bool
	})
	return !knows || t.Connected(id, lane)
}

// coldStream queues a peer's append messages while the frame of the first is read from disk.
type coldStream struct {
	readID  uint64
	packets []streamPacket // the first waits for the read that readID identifies
	data    int            // bytes of their [codec.Data], without frames
}

// streamPacket is a waiting packet, with the number of truncations when the log still held its
// frame.
type streamPacket struct {
	packet      codec.Packet
	meta        codec.FrameMeta
	truncations uint64
}

// NewStreamStage returns a stage that takes frames from log. log calls loaded once for each frame
// it was asked to read, on any goroutine; the loop then calls [StreamStage.Loaded].
func NewStreamStage(log contract.GroupLog, transport contract.Transport, loaded func(ColdFrame)) *StreamStage {
	return &StreamStage{log: log, transport: transport, loaded: loaded, waiting: map[codec.NodeID]*coldStream{}}
}

// Wrote remembers the newest frame given to the log, so that it needn't be looked up.
func (s *StreamStage) Wrote(f codec.Frame) {
	if !f.IsZero() {
		s.newest = f
	}
}

// Send queues a copy of a packet, which must not carry a frame yet. meta describes the frame to send
// with it, and may be nil or zero. A witness gets only the frame's header, which is made from meta
// and never read from the log. Nothing is sent before [StreamStage.Flush].
func (s *StreamStage) Send(lane codec.Lane, p *codec.Packet, meta *codec.FrameMeta) {
	if lane != codec.LaneAppend {
		blocks.Add(&s.out[lane], p)
		return
	}
	if meta == nil {
		meta = &noFrame
	}
	if c := s.waiting[p.Node]; c != nil {
		c.packets = append(c.packets, streamPacket{*p, *meta, s.truncations})
		c.data += len(p.Data.Bytes())
		return
	}
	s.sendAppend(p, meta, s.truncations)
}

// noFrame is never modified.
var noFrame codec.FrameMeta

// sendAppend queues the packet with its frame. It returns false if the packets behind it can't
// follow, because the frame must be read first or no longer exists.
func (s *StreamStage) sendAppend(p *codec.Packet, meta *codec.FrameMeta, truncations uint64) bool {
	var f codec.Frame
	switch {
	case meta.IsZero():
	case meta.HeaderOnly:
		f = codec.HeaderFrame(*meta)
	case describes(meta, s.newest):
		f = s.newest
	default:
		var ok bool
		if f, ok = s.log.Frame(meta.First); !ok {
			s.awaitCold(streamPacket{*p, *meta, truncations})
			return false
		}
		if !describes(meta, f) {
			s.lose(p.Node)
			return false
		}
	}
	blocks.Add(&s.out[codec.LaneAppend], p).Frame = f
	return true
}

// describes reports whether f is the frame that meta describes. Another one may have replaced it in
// the log.
func describes(meta *codec.FrameMeta, f codec.Frame) bool {
	m := f.Meta()
	return m.Leader == meta.Leader && m.First == meta.First && m.Count == meta.Count
}

// awaitCold starts to read a packet's frame from the log, and holds the peer's stream until
// [StreamStage.Loaded].
func (s *StreamStage) awaitCold(sp streamPacket) {
	s.reads++
	c := s.waiting[sp.packet.Node]
	if c == nil {
		c = &coldStream{packets: []streamPacket{sp}}
		s.waiting[sp.packet.Node] = c
	}
	c.readID = s.reads
	cold := ColdFrame{
		Peer: sp.packet.Node, Ticket: s.reads, Last: sp.meta.Last(), truncations: sp.truncations,
	}
	s.log.ReadFrame(sp.meta.First, func(f codec.Frame, err error) {
		cold.Frame, cold.Err = f, err
		s.loaded(cold)
	})
}

// HeldData returns the bytes of [codec.Data] that wait for a peer behind a frame that is being
// read. Answers to forwarded writes share the append stream, and the caller uses this to bound
// them.
func (s *StreamStage) HeldData(peer codec.NodeID) int {
	if c := s.waiting[peer]; c != nil {
		return c.data
	}
	return 0
}

// Truncated notes that the log was truncated at either end, so frames that are being read may be
// gone.
func (s *StreamStage) Truncated() { s.truncations++ }

// Truncations returns how often the log was truncated.
func (s *StreamStage) Truncations() uint64 { return s.truncations }

// Loaded continues the stream that waited for the frame, if it still does. It returns the error of
// a read that should have succeeded: the log lost a frame. The stream then stays blocked until the
// caller calls [StreamStage.Reset]. Whenever a frame is missing, the waiting packets that are not
// appends are still sent.
func (s *StreamStage) Loaded(cold ColdFrame) error {
	c := s.waiting[cold.Peer]
	// Only a truncation excuses a failed read. Check that first, so that damage is reported even if
	// no stream waits for the frame any more.
	if cold.Err != nil && cold.truncations == s.truncations {
		s.sendAllButAppends(c)
		return cold.Err
	}
	// The stream may have been reset during the read, and may wait for another frame by now.
	if c == nil || c.readID != cold.Ticket {
		return nil
	}
	first := c.packets[0]
	if cold.Err != nil || !describes(&first.meta, cold.Frame) {
		s.lose(cold.Peer)
		return nil
	}
	first.packet.Frame = cold.Frame
	s.out[codec.LaneAppend] = append(s.out[codec.LaneAppend], first.packet)
	c.packets = c.packets[1:]
	for len(c.packets) > 0 {
		next := c.packets[0]
		if !s.sendAppend(&next.packet, &next.meta, next.truncations) {
			// The stream has ended, or next stays first and waits for its own frame.
			return nil
		}
		c.data -= len(next.packet.Data.Bytes())
		c.packets = c.packets[1:]
	}
	delete(s.waiting, cold.Peer)
	return nil
}

// sendAllButAppends releases the other packets of a stream whose appends are about to be dropped.
// c may be nil. The protocol repeats appends, but nothing repeats a forwarded write or its answer:
// its caller would wait until a timeout, although the connection works.
func (s *StreamStage) sendAllButAppends(c *coldStream) {
	if c == nil {
		return
	}
	var appends []streamPacket
	for _, sp := range c.packets {
		if !sp.meta.IsZero() || sp.packet.Message.Kind == codec.MessageAppend {
			appends = append(appends, sp)
		} else {
			s.out[codec.LaneAppend] = append(s.out[codec.LaneAppend], sp.packet)
		}
	}
	c.packets = appends
	c.data = 0
}

// lose ends a peer's stream: it drops the waiting appends, and [StreamStage.Lost] reports the peer.
func (s *StreamStage) lose(peer codec.NodeID) {
	s.sendAllButAppends(s.waiting[peer])
	delete(s.waiting, peer)
	if !slices.Contains(s.lost, peer) {
		s.lost = append(s.lost, peer)
	}
}

// Reset drops the packets that wait for a peer whose connection broke; the sender probes again.
func (s *StreamStage) Reset(peer codec.NodeID) { delete(s.waiting, peer) }

// Lost appends the peers whose streams ended since the last call because a frame was missing. The
// caller must treat each like a broken connection, since the protocol counts the dropped appends as
// in flight.
func (s *StreamStage) Lost(dst []codec.NodeID) []codec.NodeID {
	dst = append(dst, s.lost...)
	s.lost = s.lost[:0]
	return dst
}

// HasLost reports whether [StreamStage.Lost] would append a peer.
func (s *StreamStage) HasLost() bool { return len(s.lost) > 0 }

// ColdReads returns how many frames were read back from the log.
func (s *StreamStage) ColdReads() uint64 { return s.reads }

// Flush passes everything queued to the transport.
func (s *StreamStage) Flush() {
	s.newest = codec.Frame{}
	for lane := codec.LaneControl; lane < codec.LaneEnd; lane++ {
		if len(s.out[lane]) == 0 {
			continue
		}
		s.transport.Send(lane, s.out[lane])
		clear(s.out[lane])
		s.out[lane] = blocks.Trim(s.out[lane][:0])
	}
}
