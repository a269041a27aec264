package pipeline

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

func TestLaterBatchesLeaveFramesIntact(t *testing.T) {
	const capacity = 8 * spareBytesMin
	sizes := []int{10, capacity / 4, capacity/2 + 1, 2 * capacity, 100}
	dataOf := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, sizes[i%len(sizes)]) }
	var frames []codec.Frame
	forwarded := map[int][]byte{}
	for i := range 100 {
		b := newBatch(attrs{kind: codec.EntryNormal, forward: i%3 == 0}, capacity)
		b.add(dataOf(i))
		if b.attrs.forward {
			forwarded[i] = b.Encoded()
		}
		f, err := b.Seal(1, codec.LeaderID{Term: 1, Node: 1}, codec.Index(i+1), codec.CompressionNone)
		if err != nil {
			t.Fatal(err)
		}
		frames = append(frames, f)
		b.free()
	}
	for i, f := range frames {
		if _, _, err := codec.ReadFrame(f.Bytes()); err != nil || !bytes.HasSuffix(f.Bytes(), dataOf(i)) {
			t.Errorf("frame %d was overwritten: %v", i, err)
		}
		if size, kept := len(f.Bytes()), cap(f.Bytes()); kept > 2*size {
			t.Errorf("frame %d of %d bytes keeps %d", i, size, kept)
		}
		if encoded, ok := forwarded[i]; ok && !bytes.HasSuffix(encoded, dataOf(i)) {
			t.Errorf("the forwarded bytes of batch %d were overwritten", i)
		}
	}
}

// A driver may keep the entries of a batch, for example for an audit trail.
func TestEncodedOutlastsSeal(t *testing.T) {
	in, err := NewIntake(IntakeConfig{})
	if err != nil {
		t.Fatal(err)
	}
	var kept, copies [][]byte
	for i := range 50 {
		size := 100
		if i%10 == 0 {
			size = 50_000 // so that the next batches leave their buffers mostly empty
		}
		if err := in.SubmitAsync(context.Background(), &Proposal{Data: bytes.Repeat([]byte{byte(i)}, size)}, func(Result, error) {}); err != nil {
			t.Fatal(err)
		}
		b := in.Take(nil)[0]
		kept = append(kept, b.Encoded())
		copies = append(copies, bytes.Clone(b.Encoded()))
		if _, err := b.Seal(1, codec.LeaderID{}, 1, codec.CompressionNone); err != nil {
			t.Fatal(err)
		}
		b.Fail(contract.ErrStopped)
	}
	if !slices.EqualFunc(kept, copies, bytes.Equal) {
		t.Error("the bytes that Encoded returned have changed")
	}
}
