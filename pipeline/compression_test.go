package pipeline

import (
	"bytes"
	"testing"

	"github.com/millrace/millrace/codec"
)

// hoarder keeps the data of its entries without a copy.
type hoarder struct{ datas [][]byte }

func (h *hoarder) Apply(entries []Entry, _ []Result) error {
	for _, e := range entries {
		h.datas = append(h.datas, e.Data)
	}
	return nil
}

// TestOwnFramesAreNotUnpacked: the state machine gets the batch's bytes, which are counted and never reused.
func TestOwnFramesAreNotUnpacked(t *testing.T) {
	sm, in := &hoarder{}, newTestIntake(t, IntakeConfig{})
	a, err := NewApplier(sm, ApplierStart{Manual: true}, ApplierEvents{})
	if err != nil {
		t.Fatal(err)
	}
	const size = 4096
	for i, c := range []codec.Compression{codec.CompressionS2, codec.CompressionZstd, codec.CompressionNone} {
		if err := in.ProposeAsync(bytes.Repeat([]byte{byte(i)}, size), func(Result, error) {}); err != nil {
			t.Fatal(err)
		}
		b := in.Take(nil)[0]
		own, want := &b.buf[len(b.buf)-size], b.cost()+itemOverhead
		f, err := b.Seal(1, codec.LeaderID{Term: 1, Node: 1}, codec.Index(i+1), c)
		if err != nil || f.Compression() != c {
			t.Fatalf("no frame with %v: %v", c, err)
		}
		if a.Push(f, b); a.QueuedBytes() != want {
			t.Errorf("%v: %d bytes are counted, want %d", c, a.QueuedBytes(), want)
		}
		if a.Pump(); &sm.datas[i][0] != own || a.QueuedBytes() != 0 {
			t.Errorf("%v: the entry is a copy, or %d bytes remain", c, a.QueuedBytes())
		}
	}
	for i, data := range sm.datas {
		if bytes.Count(data, []byte{byte(i)}) != size {
			t.Errorf("entry %d has changed", i+1)
		}
	}
}
