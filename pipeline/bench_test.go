package pipeline

import (
	"context"
	"fmt"
	"testing"
	"unsafe"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// BenchmarkBatch measures the intake and the sealing of a frame, per entry of 128 bytes.
func BenchmarkBatch(b *testing.B) {
	for _, entries := range []int{1, 64, 1024} {
		b.Run(fmt.Sprintf("entries=%d", entries), func(b *testing.B) {
			in := newTestIntake(b, IntakeConfig{FrameBytesMax: 1 << 20}) // room for all in one batch
			data, results := make([]byte, 128), make([]Result, entries)
			fn := func(Result, error) {}
			first := codec.Index(1)
			var batches []*Batch
			b.ReportAllocs()
			for n := 1; b.Loop(); n++ {
				if err := in.SubmitAsync(context.Background(), &Proposal{Data: data}, fn); err != nil {
					b.Fatal(err)
				}
				if n%entries > 0 {
					continue
				}
				batches = in.Take(batches[:0])
				if _, err := batches[0].Seal(1, codec.LeaderID{Term: 1, Node: 1}, first, codec.CompressionNone); err != nil {
					b.Fatal(err)
				}
				batches[0].Answer(results)
				first += codec.Index(entries)
			}
		})
	}
}

// counting is a state machine that only counts entries.
type counting struct{ entries int }

func (c *counting) Apply(entries []Entry, _ []Result) error {
	c.entries += len(entries)
	return nil
}

// BenchmarkApply measures the applier with frames of 128-byte entries and a state machine that does
// nothing.
func BenchmarkApply(b *testing.B) {
	for _, entries := range []int{1, 64, 1024} {
		b.Run(fmt.Sprintf("entries=%d", entries), func(b *testing.B) {
			sm := &counting{}
			a, err := NewApplier(sm, ApplierStart{Manual: true}, ApplierEvents{})
			if err != nil {
				b.Fatal(err)
			}
			text := make([]string, entries)
			for i := range text {
				text[i] = string(make([]byte, 128))
			}
			f := testFrame(b, 1, 1, text...)
			b.ReportAllocs()
			frames := 0
			for b.Loop() {
				a.Push(f, nil)
				for a.Pump() {
				}
				frames++
			}
			if sm.entries != frames*entries {
				b.Fatalf("%d entries applied of %d frames of %d", sm.entries, frames, entries)
			}
			a.Close()
		})
	}
}

// count is a transport that counts packets.
type count struct {
	contract.Transport
	packets int
}

func (c *count) Send(_ codec.Lane, packets []codec.Packet) { c.packets += len(packets) }

// BenchmarkStream sends one frame from memory to two peers.
func BenchmarkStream(b *testing.B) {
	f := testFrame(b, 1, 1, "entry")
	net := &count{}
	s := NewStreamStage(&fakeLog{hot: map[codec.Index]codec.Frame{1: f}}, net, nil)
	b.ReportAllocs()
	frames := 0
	for b.Loop() {
		for peer := codec.NodeID(2); peer <= 3; peer++ {
			s.Send(codec.LaneAppend, &codec.Packet{Node: peer}, new(f.Meta()))
		}
		s.Flush()
		frames++
	}
	if net.packets != 2*frames {
		b.Fatalf("%d packets of %d frames to two peers", net.packets, frames)
	}
}

// BenchmarkCommitStage submits a write and releases the acknowledgement that waits for it.
func BenchmarkCommitStage(b *testing.B) {
	log := &fakeLog{}
	s := NewCommitStage(log)
	f := testFrame(b, 1, 1, "entry")
	released := 0
	send := func(codec.Lane, *codec.Packet) { released++ }
	b.ReportAllocs()
	seq := uint64(0)
	for b.Loop() {
		seq++
		log.writes = log.writes[:0]
		s.Submit(&codec.LogWrite{Seq: seq, Frame: f})
		s.Hold(codec.LaneAppend, new(ack(2, 1, 1)))
		s.Flushed(seq)
		s.Release(send)
	}
	if released != int(seq) {
		b.Fatalf("%d of %d acknowledgements released", released, seq)
	}
}

// TestCallFillsTwoCacheLines: a third cache line would travel between the cores of the caller and
// of the answering goroutine for every proposal.
func TestCallFillsTwoCacheLines(t *testing.T) {
	if size := unsafe.Sizeof(call{}); size > 128 {
		t.Errorf("a call has %d bytes, want at most 128", size)
	}
}

// BenchmarkResultSums measures the cost of comparing results, per entry.
func BenchmarkResultSums(b *testing.B) {
	data := make([]byte, 16)
	for i := codec.Index(1); b.Loop(); i++ {
		hashResult(i, data, &checksummer{})
	}
}
