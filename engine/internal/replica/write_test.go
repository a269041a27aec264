package replica

import (
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

var (
	deposed = codec.LeaderID{Term: 1, Node: 2}
	leader  = codec.LeaderID{Term: 2, Node: 1}
)

// seal makes a frame whose entries hold their own index.
func seal(t *testing.T, by codec.LeaderID, kind codec.EntryKind, first codec.Index, count int) codec.Frame {
	t.Helper()
	buf := make([]byte, codec.FrameHeaderSize)
	for i := range count {
		buf = codec.AppendEntry(buf, []byte{byte(first) + byte(i)})
	}
	f, err := codec.SealFrame(buf, codec.FrameMeta{Group: 1, Leader: by, Kind: kind, First: first, Count: uint32(count)}, codec.CompressionNone)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// TestRefusedFrameIsNotWritten: a leader may refuse a deposed leader's append and append its own
// entry in the same step. It must write its own entry, at any pair of indexes.
func TestRefusedFrameIsNotWritten(t *testing.T) {
	membership := codec.NewMembership(codec.OneLeaderPerTerm, codec.Node{ID: 1}, codec.Node{ID: 2})
	size := codec.FrameHeaderSize + len(codec.AppendEntry(nil, codec.AppendMembership(nil, &membership)))
	for _, own := range []struct {
		meta       codec.FrameMeta
		membership *codec.Membership
	}{
		{codec.FrameMeta{Group: 1, Leader: leader, Kind: codec.EntryBlank, First: 5, Count: 1, Size: codec.FrameHeaderSize + 1}, nil},
		{codec.FrameMeta{Group: 1, Leader: leader, Kind: codec.EntryMembership, First: 5, Count: 1, Size: size}, &membership},
	} {
		for first := codec.Index(1); first <= 9; first++ {
			for count := 1; count <= 6; count++ {
				came := seal(t, deposed, codec.EntryNormal, first, count)
				var w codec.LogWrite
				err := logWriteTo(&w, &consensus.Write{Seq: 1, Frame: own.meta, Membership: own.membership}, came)
				if err != nil || w.Frame.Meta() != own.meta {
					t.Fatalf("%d entries from index %d came: wrote %+v, %v, want %+v", count, first, w.Frame.Meta(), err, own.meta)
				}
			}
		}
	}
}

// TestRestOfFrameIsWritten: if the log holds the start of a frame, the rest is written as the
// sender has it.
func TestRestOfFrameIsWritten(t *testing.T) {
	came := seal(t, leader, codec.EntryNormal, 3, 4)
	for first := codec.Index(3); first <= 6; first++ {
		meta := came.Meta()
		meta.First, meta.Count = first, uint32(7-first)
		var w codec.LogWrite
		err := logWriteTo(&w, &consensus.Write{Seq: 1, Frame: meta}, came)
		if err != nil {
			t.Fatal(err)
		}
		entries, err := w.Frame.AppendEntries(nil)
		if err != nil || len(entries) != int(7-first) {
			t.Fatalf("from index %d: %d entries, %v", first, len(entries), err)
		}
		for i, e := range entries {
			if want := first + codec.Index(i); e.ID != (codec.LogID{Leader: leader, Index: want}) || e.Data[0] != byte(want) {
				t.Errorf("entry %v holds %d, want index %d", e.ID, e.Data, want)
			}
		}
	}
}
