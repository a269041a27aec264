package pipeline

import (
	"bytes"
	"context"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// hoarder keeps the data of its entries without a copy.
type hoarder struct{ datas [][]byte }

func (h *hoarder) Apply(entries []Entry, _ []Result) error {
	for _, e := range entries {
		h.datas = append(h.datas, e.Data)
	}
	return nil
}

// TestOwnFramesAreNotUnpacked: the state machine gets the batch's bytes, which are never reused,
// unless they are also the log's. Only the compressed frame counts as queued.
func TestOwnFramesAreNotUnpacked(t *testing.T) {
	sm, in := &hoarder{}, newTestIntake(t, IntakeConfig{})
	a, err := NewApplier(sm, ApplierStart{Manual: true}, ApplierEvents{})
	if err != nil {
		t.Fatal(err)
	}
	const size = 4096
	for i, c := range []codec.Compression{codec.CompressionS2, codec.CompressionZstd, codec.CompressionNone} {
		if err := in.SubmitAsync(context.Background(), &Proposal{Data: bytes.Repeat([]byte{byte(i)}, size)}, func(Result, error) {}); err != nil {
			t.Fatal(err)
		}
		b := in.Take(nil)[0]
		own := &b.buf[len(b.buf)-size]
		f, err := b.Seal(1, codec.LeaderID{Term: 1, Node: 1}, codec.Index(i+1), c)
		if err != nil || f.Compression() != c {
			t.Fatalf("no frame with %v: %v", c, err)
		}
		want := len(f.Bytes()) + EntryOverhead + itemOverhead
		if a.Push(f, b); a.QueuedBytes() != want {
			t.Errorf("%v: %d bytes are counted, want %d", c, a.QueuedBytes(), want)
		}
		a.Pump()
		if copied := &sm.datas[i][0] != own; copied != (c == codec.CompressionNone) || a.QueuedBytes() != 0 {
			t.Errorf("%v: the entry is a copy: %t; %d bytes remain", c, copied, a.QueuedBytes())
		}
	}
	for i, data := range sm.datas {
		if bytes.Count(data, []byte{byte(i)}) != size {
			t.Errorf("entry %d has changed", i+1)
		}
	}
}

// A backlog keeps only some copies, and both applied and lost batches make room for new ones.
func TestUnpackedCopiesAreBounded(t *testing.T) {
	sm, in := &hoarder{}, newTestIntake(t, IntakeConfig{})
	a, err := NewApplier(sm, ApplierStart{Manual: true}, ApplierEvents{})
	if err != nil {
		t.Fatal(err)
	}
	const size, backlog = 32 << 10, 2 * UnpackedBytesMax / (32 << 10)
	data := bytes.Repeat([]byte{7}, size)
	for _, outcome := range []string{"lost", "applied", "applied"} {
		var ends []func()
		kept := 0
		for i := range codec.Index(backlog) {
			if err := in.SubmitAsync(context.Background(), &Proposal{Data: data}, func(Result, error) {}); err != nil {
				t.Fatal(err)
			}
			b := in.Take(nil)[0]
			f, err := b.Seal(1, codec.LeaderID{Term: 1, Node: 1}, a.Applied()+1+i, codec.CompressionS2)
			if err != nil {
				t.Fatal(err)
			}
			a.Expect(b)
			kept += len(b.own.unpacked.Bytes())
			if outcome == "lost" {
				ends = append(ends, func() { a.Lose(b, firstID(f), contract.ErrStopped) })
			} else {
				ends = append(ends, func() { a.Push(f, b) })
			}
		}
		if kept > UnpackedBytesMax || kept < UnpackedBytesMax-2*size {
			t.Errorf("copies of %d bytes are kept, want just under %d", kept, UnpackedBytesMax)
		}
		for _, end := range ends {
			end()
		}
		a.Pump()
	}
	if !bytes.Equal(bytes.Join(sm.datas, nil), bytes.Repeat(data, 2*backlog)) {
		t.Errorf("the %d applied entries are not the %d proposed ones", len(sm.datas), 2*backlog)
	}
}
