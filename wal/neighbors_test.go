package wal

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// interleaved returns a log in which groups have taken turns to write frames of about 1 KiB.
func interleaved(t *testing.T, disk vfs.FS, groups int, frames codec.Index) (*Log, []*Group) {
	t.Helper()
	return interleavedRuns(t, disk, groups, frames, 1)
}

// interleavedRuns is like interleaved, but a group writes several frames in each turn.
func interleavedRuns(t *testing.T, disk vfs.FS, groups int, frames, run codec.Index) (*Log, []*Group) {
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
	for first := codec.Index(1); first <= frames; first += run {
		for _, g := range all {
			for i := first; i < first+run; i++ {
				f := makeFrame(t, g.id, codec.LeaderID{Term: 1, Node: 7}, i, codec.EntryNormal, make([]byte, 1000))
				g.Submit(&codec.LogWrite{Seq: uint64(i), Frame: f})
			}
		}
		l.Pump()
	}
	return l, all
}

// frameAt gets a frame from memory or else from disk, as a replay, a peer that catches up and
// ReadLog all do.
func frameAt(l *Log, g *Group, i codec.Index) (f codec.Frame, err error) {
	f, ok := g.Frame(i)
	if !ok {
		g.ReadFrame(i, func(got codec.Frame, failed error) { f, err = got, failed })
		l.Pump()
	}
	return f, err
}

// mustReadFrames returns a group's frames from one index to another, and their size.
func mustReadFrames(t *testing.T, l *Log, g *Group, from, to codec.Index) (frames []codec.Frame, bytes int64) {
	t.Helper()
	for i := from; i <= to; i++ {
		f, err := frameAt(l, g, i)
		if err != nil {
			t.Fatalf("index %d: %v", i, err)
		}
		if m := f.Meta(); m.First != i || m.Group != g.id {
			t.Fatalf("index %d of group %d: got %+v", i, g.id, m)
		}
		frames = append(frames, f)
		bytes += int64(len(f.Bytes()))
	}
	return frames, bytes
}

// hints is how a system answers a request to prefetch.
type hints string

const (
	hintsTaken   hints = "taken"
	hintsRefused hints = "refused"
	hintsMissing hints = "missing"
)

// coldDisk has nothing in its cache but the range of the last hint. It counts the requests that
// reach the disk, and the bytes that reads copy. It is for logs without goroutines.
type coldDisk struct {
	vfs.FS
	hints            hints
	requests, copied int64
	largest          int64 // size of the largest request
	badSector        int64 // offset at which reads fail, unless it is 0
	quickHints       int   // calls of PrefetchAgain
}

type coldFile struct {
	vfs.File
	disk                 *coldDisk
	cachedFrom, cachedTo int64
}

type hintedFile struct{ *coldFile }

func (d *coldDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	if d.hints == hintsMissing {
		return &coldFile{File: f, disk: d}, nil
	}
	return hintedFile{&coldFile{File: f, disk: d}}, nil
}

func (d *coldDisk) request(bytes int) {
	d.requests++
	d.largest = max(d.largest, int64(bytes))
}

func (f *coldFile) ReadAt(b []byte, offset int64) (int, error) {
	end := offset + int64(len(b))
	if offset < f.cachedFrom || end > f.cachedTo {
		f.disk.request(len(b))
	}
	if bad := f.disk.badSector; bad != 0 && offset <= bad && bad < end {
		return 0, syscall.EIO
	}
	f.disk.copied += int64(len(b))
	return f.File.ReadAt(b, offset)
}

func (f hintedFile) Prefetch(offset int64, bytes int) error {
	if f.disk.hints == hintsRefused {
		return fs.ErrPermission
	}
	f.disk.request(bytes)
	f.cachedFrom, f.cachedTo = offset, offset+int64(bytes)
	return nil
}

func (f hintedFile) PrefetchAgain(offset int64, bytes int) error {
	f.disk.quickHints++
	return f.Prefetch(offset, bytes)
}

// A seccomp filter can end the process for the quick hint. The first hint finds a filter that is
// already there, and a program that installs one later turns io_uring off.
func TestQuickHintsNeedAnEarlierOneAndIOUring(t *testing.T) {
	t.Parallel()
	const frames = 300
	for _, c := range []struct {
		writes WriteMode
		hints  hints
		quick  bool
	}{{WritesAuto, hintsTaken, true}, {WritesAuto, hintsRefused, false}, {WritesNoIOUring, hintsTaken, false}} {
		disk := &coldDisk{FS: vfs.NewMem(), hints: c.hints}
		l, all := interleaved(t, disk, 8, frames)
		l.cfg.Writes = c.writes
		mustReadFrames(t, l, all[0], 1, frames)
		if (disk.quickHints > 0) != c.quick {
			t.Errorf("writes %s, hints %s: %d quick hints", c.writes, c.hints, disk.quickHints)
		}
		mustClose(t, l)
	}
}

func TestReadCostDoesNotGrowWithGroups(t *testing.T) {
	const frames = 300
	for _, groups := range []int{1, 2, 8, 32} {
		disk := &coldDisk{FS: vfs.NewMem()}
		l, all := interleaved(t, disk, groups, frames)
		for _, disk.hints = range []hints{hintsTaken, hintsRefused, hintsMissing} {
			l.reader.close()
			all[0].ahead.clear()
			disk.requests, disk.copied, disk.largest = 0, 0, 0
			name, before := fmt.Sprintf("%d groups, hints %s", groups, disk.hints), heap()
			kept, own := mustReadFrames(t, l, all[0], 1, frames)
			if held := heap() - before - int64(cap(l.reader.window.bytes)); held > 3*own {
				t.Errorf("%s: frames of %d bytes keep %d in memory", name, own, held)
			}
			runtime.KeepAlive(kept)

			// No system needs more requests than it would to read the whole log in pieces of 64
			// KiB.
			if most := l.Stats().BytesWritten/(64<<10) + 2; disk.requests == 0 || disk.requests > most {
				t.Errorf("%s: %d requests to the disk, want 1 to %d", name, disk.requests, most)
			}
			largest := int64(64 << 10)
			if disk.hints == hintsTaken {
				largest = 256 << 10
				if disk.copied < own/2 || disk.copied > 3*own {
					t.Errorf("%s: read %d bytes for frames of %d", name, disk.copied, own)
				}
			}
			if disk.largest > largest {
				t.Errorf("%s: a request for %d bytes, want at most %d", name, disk.largest, largest)
			}
		}
		mustClose(t, l)
	}
}

// Three runs of three frames are read together, and each frame is damaged in turn. A later frame
// must never take its place, and the others must stay readable.
func TestReadStopsAtDamageAmongOtherGroups(t *testing.T) {
	t.Parallel()
	const frames, run = 9, 3
	for _, hints := range []hints{hintsTaken, hintsMissing} {
		mem := vfs.NewMem()
		l, all := interleavedRuns(t, &coldDisk{FS: mem, hints: hints}, 3, frames+run, run)
		g := all[1]
		refs, in := l.catalog.adjacent(nil, g.id, 1, readBytes)
		if len(refs) < frames || len(firstRun(refs)) != run {
			t.Fatalf("%d frames are read together, in runs of %d", len(refs), len(firstRun(refs)))
		}
		for _, ref := range refs[:frames] {
			flip := func() {
				if err := vfstest.Flip(mem, in.name, int64(ref.at.offset+ref.at.bytes/2), 1); err != nil {
					t.Fatal(err)
				}
			}
			flip()
			g.ahead.clear()
			bad := ref.meta.First
			mustReadFrames(t, l, g, 1, bad-1)
			_, err := frameAt(l, g, bad)
			if !errors.Is(err, codec.ErrCorrupt) || !strings.Contains(err.Error(), fmt.Sprint("offset ", ref.at.offset)) {
				t.Fatalf("hints %s, frame %d is damaged at offset %d: %v", hints, bad, ref.at.offset, err)
			}
			mustReadFrames(t, l, g, bad+1, frames)
			flip()
		}
		mustClose(t, l)
	}
}

func TestBadSectorOfAnotherGroupFailsNoRead(t *testing.T) {
	t.Parallel()
	disk := &coldDisk{FS: vfs.NewMem(), hints: hintsMissing}
	l, all := interleaved(t, disk, 4, 6)
	defer mustClose(t, l)
	ref, _ := l.catalog.find(all[2].id, 2)
	disk.badSector = int64(ref.at.offset)
	mustReadFrames(t, l, all[0], 1, 5)
	if _, err := frameAt(l, all[2], 2); !errors.Is(err, syscall.EIO) {
		t.Errorf("the frame with the bad sector: %v, want %v", err, syscall.EIO)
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
