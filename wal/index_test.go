package wal

import (
	"testing"

	"github.com/millrace/millrace/codec"
)

// TestIndexOfSmallFrames checks the content and the memory usage of the index of a long log.
func TestIndexOfSmallFrames(t *testing.T) {
	const frames = 200_000
	at := func(i int) frameRef {
		leader := codec.LeaderID{Term: codec.Term(i/70_000 + 1), Node: 1}
		meta := codec.FrameMeta{Group: 7, Leader: leader, First: codec.Index(i + 1), Count: 1, Kind: codec.EntryNormal, Size: 90}
		record := headerSize + meta.Size
		bytes := uvarintSize(uint64(record)) + record
		return frameRef{meta: meta, at: location{seq: uint64(i + 3), offset: uint32(i % 30_000 * bytes), bytes: uint32(bytes)}, sum: uint32(i) * 0x9e3779b1}
	}
	before := heap()
	x := newIndex(7, codec.LogID{})
	for i := range frames {
		if err := x.append(at(i)); err != nil {
			t.Fatal(err)
		}
	}
	if n := int(heap()-before) / frames; n > 12 {
		t.Errorf("%d bytes a frame, want at most 12", n)
	}
	for i := range frames {
		if got := x.ref(i); got != at(i) {
			t.Fatalf("frame %d is %+v, want %+v", i, got, at(i))
		}
	}
	for i := 1; i < frames; i += 9973 {
		if got := x.find(codec.Index(i)); got != i-1 {
			t.Fatalf("entry %d is found in frame %d", i, got)
		}
	}
	x.truncate(frames / 2)
	if got := x.ref(x.frames.Len() - 1); got != at(frames/2-1) {
		t.Fatalf("after a truncation the last frame is %+v", got)
	}
}
