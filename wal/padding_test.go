package wal

import (
	"bytes"
	"testing"
)

// With tidwall/wal, the newest segment seldom grows. The zeros that keep it from that are gone
// after Close.
func TestPaddingSparesGrowth(t *testing.T) {
	t.Parallel()
	eachPlace(t, func(t *testing.T, p place) {
		if p.cfg.Backend != BackendTidwall {
			return
		}
		l := p.mustOpen(t)
		a := newAwaiter()
		g, _, err := l.Group(1, a.flushed)
		if err != nil {
			t.Fatal(err)
		}
		q := promises{id: 1, term: 1, states: []groupState{{}}, at: map[uint64]int{}, group: g}
		for i := range 20 {
			q.append(1, 30)
			if err := a.wait(q.seq); err != nil {
				t.Fatal(err)
			}
			if size := len(p.read(t, p.tail(t))); size != p.cfg.SegmentBytes {
				t.Fatalf("the segment has %d bytes after write %d, want its full %d", size, i+1, p.cfg.SegmentBytes)
			}
		}
		mustClose(t, l)
		if tail := p.read(t, p.tail(t)); bytes.HasSuffix(tail, make([]byte, headerSize)) {
			t.Errorf("the closed segment of %d bytes ends with zeros", len(tail))
		}
	})
}
