package wal

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/codec"
)

// relieved opens a log with three groups, and records which ones it asks for snapshots. Those that
// can purge, do so soon.
func relieved(t *testing.T, liveBytesMax int64, can ...codec.GroupID) (w *world, asked, urgently *[]codec.GroupID, pump func()) {
	t.Helper()
	w = newWorldOf(3)
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	asked, urgently = new([]codec.GroupID), new([]codec.GroupID)
	var purges []codec.GroupID
	w.log.AskSnapshots(liveBytesMax, func(id codec.GroupID, urgent bool) bool {
		if urgent {
			*urgently = append(*urgently, id)
		} else {
			*asked = append(*asked, id)
		}
		if !slices.Contains(can, id) {
			return false
		}
		purges = append(purges, id)
		return true
	})
	return w, asked, urgently, func() {
		for w.log.Pump() { // until there is nothing left to do
		}
		for _, id := range purges {
			w.groups[id].purge(0)
		}
		purges = nil
		for w.log.Pump() {
		}
	}
}

// TestOldestSegmentAsksForASnapshot: the group is asked that has the most to move, of those that
// can free something.
func TestOldestSegmentAsksForASnapshot(t *testing.T) {
	t.Parallel()
	w, asked, urgently, pump := relieved(t, 1<<40, 1)
	busy, lags, stuck := w.groups[0], w.groups[1], w.groups[2]
	for range 12 {
		lags.append(1, 100)
		stuck.append(1, 200)
	}
	for range 60 {
		busy.append(1, 900)
		busy.purge(1)
		pump()
	}
	if len(*asked) < 5 || !slices.Equal((*asked)[:2], []codec.GroupID{2, 1}) || len(*urgently) > 0 {
		t.Fatalf("asked %v and urgently %v, want 2, which can't, then 1", *asked, *urgently)
	}
	if slices.Contains((*asked)[4:], 1) {
		t.Errorf("asked %v: group 1 again, which has nothing left", *asked)
	}
	if s := w.log.Stats(); s.MovedRecords == 0 || s.Segments > 5 {
		t.Errorf("%d records were moved and %d segments are left: moving waits for snapshots", s.MovedRecords, s.Segments)
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
}

// TestLargeLogAsksForSnapshots: above the limit, the largest groups are asked until enough would be
// free, and again only after the log has grown.
func TestLargeLogAsksForSnapshots(t *testing.T) {
	t.Parallel()
	const limit = 32 << 10
	w, _, urgently, pump := relieved(t, limit, 0, 1)
	fill := func(id codec.GroupID, kib int) {
		for range kib {
			w.groups[id].append(1, 1000)
			pump()
		}
	}
	fill(2, 16) // can't
	fill(1, 10)
	if len(*urgently) > 0 {
		t.Fatalf("asked %v below the limit", *urgently)
	}
	fill(0, 8)
	if want := []codec.GroupID{2, 1}; !slices.Equal(*urgently, want) || w.groups[1].group.held.base.Index == 0 {
		t.Fatalf("asked %v, want %v", *urgently, want)
	}
	fill(0, 4)
	if len(*urgently) > 2 {
		t.Fatalf("asked %v, although there is room again", *urgently)
	}
	fill(2, 40) // above the limit for good
	calls := len(*urgently)
	for range 100 {
		w.groups[2].submit(codec.LogWrite{Commit: 1})
		pump()
	}
	if calls > 2*2*(40/2) || len(*urgently) != calls || w.groups[0].last() != w.groups[0].group.held.base.Index {
		t.Errorf("asked %d times while the log grew, and %d times afterwards", calls, len(*urgently)-calls)
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
}

// TestLogThatStaysLargeAsksBelowItsLastPeak: a purge has freed much, but not enough.
func TestLogThatStaysLargeAsksBelowItsLastPeak(t *testing.T) {
	t.Parallel()
	w, _, urgently, pump := relieved(t, 32<<10)
	fill := func(id codec.GroupID, kib int) {
		for range kib {
			w.groups[id].append(1, 1000)
			pump()
		}
	}
	fill(0, 40)
	fill(1, 40)
	w.groups[0].purge(1)
	pump()
	calls := len(*urgently)
	if fill(1, 10); len(*urgently) == calls {
		t.Error("no group was asked, although the log grew above its limit")
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
}

// TestNearlyFullDiskAsksForSnapshots: all groups are asked while there is still room for their
// purges, once for each new segment.
func TestNearlyFullDiskAsksForSnapshots(t *testing.T) {
	t.Parallel()
	w, _, urgently, pump := relieved(t, 1<<40, 0, 1)
	fill := func(segments int) {
		for begun := w.log.catalog.tail().first; segments > 0; pump() {
			w.groups[0].append(1, 1000)
			if now := w.log.catalog.tail().first; now != begun {
				begun, segments = now, segments-1
			}
		}
	}
	w.groups[1].append(1, 2000)
	w.fault.SetFree(1 << 30)
	if fill(3); len(*urgently) > 0 {
		t.Fatalf("asked %v, although a gigabyte is free", *urgently)
	}
	w.fault.SetFree(16 << 20)
	if fill(1); !slices.Equal(*urgently, []codec.GroupID{0, 1}) {
		t.Errorf("asked %v, want all groups with entries, the largest first", *urgently)
	}
	if w.groups[0].group.held.base.Index == 0 || w.groups[1].group.held.base.Index == 0 {
		t.Error("the groups have not purged their logs")
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
}
