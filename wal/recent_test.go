package wal

import (
	"testing"

	"github.com/millrace/millrace/codec"
)

// Groups that share the limit keep no more than that together, and a group that was busy makes room
// for others when it is trimmed.
func TestGroupsShareRecentFrames(t *testing.T) {
	t.Parallel()
	const limit = 256 << 10
	w := newWorldOf(3)
	w.cfg.RecentBytesMax, w.cfg.RecentShared, w.cfg.SegmentBytes = limit, true, limit
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	fill := func(id codec.GroupID) int {
		for range 2 * limit / 4096 {
			w.groups[id].append(1, 4096)
			w.pump()
		}
		return w.groups[id].group.held.bytes
	}
	alone := fill(0)
	if alone < limit/2-16<<10 || alone > limit/2+16<<10 {
		t.Errorf("one busy group keeps %d bytes of %d, want half", alone, limit)
	}
	second := fill(1)
	w.groups[0].group.Trim()
	if first := w.groups[0].group.held.bytes; second < limit/4-16<<10 || first >= alone {
		t.Errorf("the first group keeps %d bytes beside one with %d, and kept %d before", first, second, alone)
	}
	if all := w.log.Stats().RecentBytes; all > limit {
		t.Errorf("all groups keep %d bytes, limit %d", all, limit)
	}
	for _, p := range w.groups {
		if err := p.shutGroup(); err != nil {
			t.Fatal(err)
		}
	}
	if held := w.log.recent.Held(); held != 0 {
		t.Errorf("closed groups hold %d bytes", held)
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
}

// Released frames leave memory, apart from a few. Frames that are still needed, or not durable,
// stay.
func TestReleasedFramesLeaveMemory(t *testing.T) {
	t.Parallel()
	const limit, size = 1 << 20, 4096
	w := newWorldOf(1)
	w.cfg.RecentBytesMax, w.cfg.SegmentBytes = limit, limit
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	p := w.groups[0]
	for range 100 {
		p.append(1, size)
	}
	inMemory := func(i codec.Index) bool { _, ok := p.group.Frame(i); return ok }
	if p.group.Release(100); !inMemory(1) {
		t.Error("a frame that is not durable has left memory")
	}
	w.pump()
	if p.group.Release(30); inMemory(30) || !inMemory(31) {
		t.Errorf("released up to 30: frame 30 in memory %v, frame 31 %v", inMemory(30), inMemory(31))
	}
	p.group.Release(100)
	if held := w.log.Stats().RecentBytes; held > limit/releasedPart || held < limit/releasedPart-2*size {
		t.Errorf("%d bytes in memory, want nearly %d", held, limit/releasedPart)
	}
	if f, err := p.group.readNow(1); err != nil || f.Meta().First != 1 {
		t.Errorf("a released frame from disk: %+v, %v", f.Meta(), err)
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
}
