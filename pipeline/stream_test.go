package pipeline

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// recorder is a transport that records its packets.
type recorder struct {
	contract.Transport
	sent []string
}

func (r *recorder) Send(lane codec.Lane, packets []codec.Packet) {
	for _, p := range packets {
		what := "empty"
		if !p.Frame.IsZero() {
			what = fmt.Sprint(p.Frame.Meta().First)
		} else if p.Message.Kind != 0 {
			what = p.Message.Kind.String()
		}
		r.sent = append(r.sent, fmt.Sprintf("%v>%d:%s", lane, p.Node, what))
	}
}

type streamHarness struct {
	log   *fakeLog
	net   *recorder
	stage *StreamStage
	cold  []ColdFrame
	err   error // returned by Loaded
}

func newStreamHarness(t *testing.T) *streamHarness {
	h := &streamHarness{net: &recorder{}, log: &fakeLog{hot: map[codec.Index]codec.Frame{}, cold: map[codec.Index]codec.Frame{}}}
	h.stage = NewStreamStage(h.log, h.net, func(c ColdFrame) { h.cold = append(h.cold, c) })
	for i := codec.Index(1); i <= 6; i++ {
		f := testFrame(t, 1, i, "entry")
		h.log.cold[i] = f
		if i > 3 {
			h.log.hot[i] = f
		}
	}
	return h
}

func (h *streamHarness) send(to codec.NodeID, index codec.Index) {
	h.stage.Send(codec.LaneAppend, &codec.Packet{Node: to}, new(h.log.cold[index].Meta()))
}

// finishReads answers every pending read and passes the frames to Loaded.
func (h *streamHarness) finishReads() {
	reads := h.log.reads
	h.log.reads = nil
	for _, read := range reads {
		read()
	}
	cold := h.cold
	h.cold = nil
	for _, c := range cold {
		if err := h.stage.Loaded(c); err != nil {
			h.err = err
		}
	}
}

func (h *streamHarness) flushed() string {
	h.net.sent = nil
	h.stage.Flush()
	return fmt.Sprint(h.net.sent)
}

func TestLaneKeepsItsOrderBehindColdFrames(t *testing.T) {
	h := newStreamHarness(t)
	h.send(2, 4)
	h.send(2, 2)
	h.send(2, 5)
	h.send(2, 3)
	h.stage.Send(codec.LaneAppend, &codec.Packet{Node: 2}, nil)
	h.send(3, 6)
	h.stage.Send(codec.LaneControl, &codec.Packet{Node: 2}, nil)
	if got := h.flushed(); got != "[control>2:empty append>2:4 append>3:6]" {
		t.Fatalf("before the read: %s", got)
	}
	h.finishReads()
	if got := h.flushed(); got != "[append>2:2 append>2:5]" {
		t.Fatalf("after the first read: %s", got)
	}
	h.finishReads()
	if got := h.flushed(); got != "[append>2:3 append>2:empty]" {
		t.Fatalf("after the second read: %s", got)
	}
	h.send(2, 6)
	if got := h.flushed(); got != "[append>2:6]" {
		t.Fatalf("the stream is still blocked: %s", got)
	}
	if n := h.stage.ColdReads(); n != 2 {
		t.Fatalf("%d cold reads, want 2", n)
	}
}

func TestOverwrittenFrameEndsTheStream(t *testing.T) {
	h := newStreamHarness(t)
	meta := h.log.cold[5].Meta()
	h.log.hot[5] = testFrame(t, 2, 5, "another leader's")
	h.stage.Send(codec.LaneAppend, &codec.Packet{Node: 2}, &meta)
	if lost := h.stage.Lost(nil); len(lost) != 1 || lost[0] != 2 {
		t.Fatalf("lost %v, want peer 2", lost)
	}

	h.send(3, 1)
	h.send(3, 4)
	h.log.cold[1] = testFrame(t, 2, 1, "another leader's")
	h.finishReads()
	if lost := h.stage.Lost(nil); len(lost) != 1 || lost[0] != 3 {
		t.Fatalf("lost %v, want peer 3", lost)
	}
	if got := h.flushed(); got != "[]" {
		t.Fatalf("%s was sent on a stream that has ended", got)
	}
	h.send(3, 4)
	if got := h.flushed(); got != "[append>3:4]" {
		t.Fatalf("the next stream: %s", got)
	}
}

func TestFailedReadIsAnErrorUnlessTruncated(t *testing.T) {
	h := newStreamHarness(t)
	h.send(2, 1)
	delete(h.log.cold, 1)
	h.finishReads()
	if lost := h.stage.Lost(nil); h.err == nil || len(lost) != 0 || h.flushed() != "[]" {
		t.Fatalf("error %v, lost %v: the log lost a frame, want only that error", h.err, lost)
	}

	h = newStreamHarness(t)
	h.send(2, 1)
	delete(h.log.cold, 1)
	h.stage.Truncated()
	h.finishReads()
	if lost := h.stage.Lost(nil); h.err != nil || len(lost) != 1 || h.flushed() != "[]" {
		t.Fatalf("error %v, lost %v: a truncation explains the missing frame, want peer 2 lost and no error", h.err, lost)
	}
}

func TestAnswersAfterResetAreDropped(t *testing.T) {
	h := newStreamHarness(t)
	h.send(2, 1)
	h.stage.Reset(2)
	h.send(2, 2)
	h.finishReads()
	if got := h.flushed(); got != "[append>2:2]" {
		t.Fatalf("%s was sent, want only the new stream", got)
	}
}

// TestFrameForWitnessIsItsHeader: the frame for a witness is made from its description, even if the
// log no longer has it in memory. It keeps its place behind a frame that must be read.
func TestFrameForWitnessIsItsHeader(t *testing.T) {
	h := newStreamHarness(t)
	header := h.log.cold[2].Meta()
	header.HeaderOnly, header.Size = true, codec.FrameHeaderSize
	h.stage.Send(codec.LaneAppend, &codec.Packet{Node: 2}, &header)
	if got := h.flushed(); got != "[append>2:2]" || len(h.log.reads) != 0 {
		t.Fatalf("sent %s after %d reads, want the header of frame 2 at once", got, len(h.log.reads))
	}
	h.send(3, 1)
	h.stage.Send(codec.LaneAppend, &codec.Packet{Node: 3}, &header)
	if got := h.flushed(); got != "[]" {
		t.Fatalf("sent %s before the frame ahead of it was read", got)
	}
	h.finishReads()
	if got := h.flushed(); got != "[append>3:1 append>3:2]" {
		t.Fatalf("sent %s", got)
	}
	f := codec.HeaderFrame(header)
	if m := f.Meta(); m != header || len(f.Bytes()) != codec.FrameHeaderSize {
		t.Errorf("header frame %+v of %d bytes, want %+v", m, len(f.Bytes()), header)
	}
}

// TestFramePurgedWhileItWaits: packets behind a frame that is being read may lose their own frames
// to a purge. That ends the stream without an error.
func TestFramePurgedWhileItWaits(t *testing.T) {
	h := newStreamHarness(t)
	h.send(2, 1)
	h.send(2, 2)
	delete(h.log.cold, 2)
	h.stage.Truncated()
	h.finishReads()
	h.finishReads()
	if lost := h.stage.Lost(nil); h.err != nil || len(lost) != 1 || lost[0] != 2 {
		t.Errorf("lost %v, error %v; want the stream of node 2, and no error", lost, h.err)
	}
}

// The connection still works when a frame is gone, and nothing repeats a forwarded write or its
// answer. If they were dropped with the appends, their callers would wait until a timeout.
func TestOnlyAppendsAreLostWithAFrame(t *testing.T) {
	// Each case spoils frame 1 or 2, and returns what is sent before the other packets.
	for name, spoil := range map[string]func(h *streamHarness) []string{
		"purged": func(h *streamHarness) []string {
			delete(h.log.cold, 1)
			h.stage.Truncated()
			return nil
		},
		"overwritten": func(h *streamHarness) []string {
			h.log.cold[1] = testFrame(t, 2, 1, "another leader's")
			return nil
		},
		"unreadable": func(h *streamHarness) []string {
			delete(h.log.cold, 1)
			return nil
		},
		"overwritten in memory, behind the first": func(h *streamHarness) []string {
			h.log.hot[2] = testFrame(t, 2, 2, "another leader's")
			return []string{"append>2:1"}
		},
	} {
		h := newStreamHarness(t)
		send := func(kind codec.MessageKind) {
			p := codec.Packet{Node: 2, Message: codec.Message{Kind: kind}}
			if kind != codec.MessageAppend {
				p.Data = codec.SealData(make([]byte, codec.DataHeaderSize+1))
			}
			h.stage.Send(codec.LaneAppend, &p, nil)
		}
		h.send(2, 1)
		h.send(2, 2)
		send(codec.MessageForwardReply)
		h.send(2, 4)
		send(codec.MessageAppend)
		send(codec.MessageForward)
		want := spoil(h)
		h.finishReads()
		held := h.stage.HeldData(2)
		if h.err != nil {
			h.stage.Reset(2)
		}
		want = append(want, "append>2:forward-reply", "append>2:forward")
		if got := h.flushed(); got != fmt.Sprint(want) || held != 0 {
			t.Errorf("%s: sent %s and holds %d bytes, want %s and none", name, got, held, want)
		}
	}
}

func TestDataBehindAColdFrameIsCounted(t *testing.T) {
	h := newStreamHarness(t)
	data := codec.SealData(make([]byte, codec.DataHeaderSize+10))
	send := func(to codec.NodeID) {
		h.stage.Send(codec.LaneAppend, &codec.Packet{Node: to, Data: data}, nil)
	}
	send(2) // nothing is waiting before it
	h.send(2, 1)
	send(2)
	h.send(2, 2)
	send(2)
	send(3)
	size := len(data.Bytes())
	for _, want := range []int{2 * size, size, 0} {
		if held := h.stage.HeldData(2); held != want || h.stage.HeldData(3) != 0 {
			t.Fatalf("%d bytes wait, want %d", held, want)
		}
		h.finishReads()
	}
	h.send(2, 1)
	send(2)
	h.stage.Reset(2)
	if held := h.stage.HeldData(2); held != 0 {
		t.Errorf("%d bytes wait on a stream after Reset", held)
	}
}

// TestNewestFrameIsNotLookedFor: the frame just written goes to all followers without a lookup in
// the log. Another frame at its index needs one.
func TestNewestFrameIsNotLookedFor(t *testing.T) {
	h := newStreamHarness(t)
	h.stage.Wrote(h.log.cold[2])
	h.send(2, 2)
	h.send(3, 2)
	h.send(3, 3)
	if got := h.flushed(); got != "[append>2:2 append>3:2]" || len(h.log.reads) != 1 {
		t.Fatalf("sent %s, %d frames are being read; want frame 2 twice, and a read for frame 3", got, len(h.log.reads))
	}
	h.send(2, 2)
	if got := h.flushed(); got != "[]" || len(h.log.reads) != 2 {
		t.Fatalf("after the next Flush: sent %s, %d frames are being read", got, len(h.log.reads))
	}
}

func TestStagesFreeTheBuffersOfABurst(t *testing.T) {
	const burst = 10_000
	streams, commits := newStreamHarness(t).stage, NewCommitStage(&fakeLog{})
	for range burst {
		commits.Hold(codec.LaneAppend, &codec.Packet{Node: 2})
	}
	commits.Release(func(lane codec.Lane, p *codec.Packet) { streams.Send(lane, p, nil) })
	streams.Flush()
	if kept := cap(commits.held) + cap(streams.out[codec.LaneAppend]); kept >= burst {
		t.Errorf("the stages keep room for %d packets", kept)
	}
}
