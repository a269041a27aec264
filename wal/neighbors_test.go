package wal

import (
	"crypto/rand"
	"runtime"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
)

// interleaved returns a log in which groups have taken turns to write frames of about 1 KiB.
func interleaved(t *testing.T, disk vfs.FS, groups int, frames codec.Index) (*Log, []*Group) {
	t.Helper()
	cfg := Config{Dir: "node", ClusterID: "neighbors", Node: 7, SpareBytes: -1, RecentBytesMax: 1}
	l, err := OpenSimulation(cfg, Simulation{FS: disk, Random: rand.Reader, Manual: true})
	if err != nil {
		t.Fatal(err)
	}
	all := make([]*Group, groups)
	for i := range all {
		if all[i], _, err = l.Group(codec.GroupID(i+1), func(uint64, error) {}); err != nil {
			t.Fatal(err)
		}
	}
	for i := codec.Index(1); i <= frames; i++ {
		for _, g := range all {
			f := makeFrame(t, g.id, codec.LeaderID{Term: 1, Node: 7}, i, codec.EntryNormal, make([]byte, 1000))
			g.Submit(&codec.LogWrite{Seq: uint64(i), Frame: f})
		}
		l.Pump()
	}
	return l, all
}

// A replay, a peer that catches up and ReadLog all read like this.
func TestReadCostDoesNotGrowWithGroups(t *testing.T) {
	const frames = 300
	for _, groups := range []int{1, 2, 8, 32} {
		disk := &readCounter{FS: vfs.NewMem()}
		l, all := interleaved(t, disk, groups, frames)
		disk.bytes.Store(0)
		var kept []codec.Frame
		own, before := int64(0), heap()
		for i := codec.Index(1); i <= frames; i++ {
			f, ok := all[0].Frame(i)
			var err error
			if !ok {
				all[0].ReadFrame(i, func(got codec.Frame, failed error) { f, err = got, failed })
				l.Pump()
			}
			if m := f.Meta(); err != nil || m.First != i || m.Group != 1 {
				t.Fatalf("index %d: %+v, %v", i, m, err)
			}
			kept = append(kept, f)
			own += int64(len(f.Bytes()))
		}
		if read := disk.bytes.Load(); read < own/2 || read > 3*own {
			t.Errorf("%d groups: read %d bytes for frames of %d", groups, read, own)
		}
		if held := heap() - before; held > 3*own {
			t.Errorf("%d groups: frames of %d bytes keep %d in memory", groups, own, held)
		}
		runtime.KeepAlive(kept)
		mustClose(t, l)
	}
}

func TestMovedFramesDoNotKeepTheirNeighbors(t *testing.T) {
	const frames = 150
	l, all := interleaved(t, vfs.NewMem(), 32, frames)
	defer mustClose(t, l)
	// Purge in the catalog alone, so that the reclaimer runs only when the test calls it.
	for _, g := range all[1:] {
		stored := l.catalog.groups[g.id]
		delete(l.catalog.groups, g.id)
		defer func() { l.catalog.groups[g.id] = stored }()
	}
	l.reclaimer.ownBytes.Store(0)
	oldest, before := l.catalog.segments[0], heap()
	if _, err := l.reclaimer.collect(oldest.segment, oldest.bytes); err != nil || len(l.queue.moves) < 30 {
		t.Fatalf("%d records to move, want at least 30: %v", len(l.queue.moves), err)
	}
	if held := heap() - before; held > 2*walkBytes {
		t.Errorf("%d frames of 1 KiB keep %d bytes in memory", len(l.queue.moves), held)
	}
}
