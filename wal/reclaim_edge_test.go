package wal

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// fill returns the data size with which a frame of one entry ends the given number of bytes before
// the segment is full.
func (w *world) fill(p *promises, before int) int {
	size := int(w.log.catalog.tail().bytes)
	for n := 1; ; n++ {
		rec := headerSize + len(p.frame(p.last(), 1, n).Bytes())
		if size+uvarintSize(uint64(rec))+rec == w.cfg.SegmentBytes-before {
			return n
		}
	}
}

// The only segment with records is dead, and the next one empty. It must stay until the next one
// has a record, because tidwall/wal can't open a log of one empty file.
func TestReclaimKeepsTheLastRecord(t *testing.T) {
	t.Parallel()
	w := newWorld()
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	p := w.groups[0]
	p.append(1, w.fill(p, 30))
	w.pump()
	p.submit(codec.LogWrite{HasTruncate: true})
	for range 5 {
		w.pump()
	}
	c := w.log.catalog
	if len(c.segments) != 2 || c.live != 0 || c.tail().bytes != 0 {
		t.Fatalf("%d segments, %d bytes live, %d in the tail", len(c.segments), c.live, c.tail().bytes)
	}
	if err := w.survives(w.mem.Crash(vfstest.KeepAll())); err != nil {
		t.Fatal(err)
	}
	p.append(1, 10)
	for range 5 {
		w.pump()
	}
	if s := w.log.Stats(); s.Segments != 1 || s.ReclaimedSegments != 1 {
		t.Fatalf("%+v", s)
	}
	if err := w.survives(w.mem.Crash(vfstest.LoseAll())); err != nil {
		t.Fatal(err)
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
}

// A segment is exactly full, and a power failure loses the only record of the next one. The first
// segment then gets another record, which the mark must include.
func TestReclaimOfASegmentThatWasContinued(t *testing.T) {
	t.Parallel()
	w := newWorld()
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	p := w.groups[0]
	p.append(1, w.fill(p, 0))
	w.pump()
	p.append(1, 100)
	continued := 0
	w.fault.Before(func(o vfstest.Op, name string) {
		if o != vfstest.OpSync {
			return
		}
		for seed := range uint64(20) {
			next := w.on(w.mem.Crash(vfstest.Crash{Seed: seed, KeepName: 1, KeepBlock: 0.5, Garbage: 0.5}))
			if err := next.open(); err != nil {
				t.Fatal(err)
			}
			if len(next.broken()) > 0 { // the torn segment was renamed
				continued++
			}
			afterContinued(t, next)
		}
	})
	w.pump()
	w.fault.Before(nil)
	if continued == 0 {
		t.Fatal("no segment was continued")
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
}

func afterContinued(t *testing.T, w *world) {
	t.Helper()
	p := w.groups[0]
	for range 6 {
		p.append(1, 900)
		w.pump()
		if err := checkCatalog(w); err != nil {
			t.Fatal(err)
		}
	}
	p.purge(1)
	for range 5 {
		w.pump()
	}
	if s := w.log.Stats(); s.ReclaimedSegments == 0 {
		t.Fatalf("%+v", s)
	}
	if err := w.survives(w.mem.Crash(vfstest.KeepAll())); err != nil {
		t.Fatal(err)
	}
}

// The reader closes deleted files, so that their space is freed.
func TestReclaimClosesOpenSegments(t *testing.T) {
	t.Parallel()
	w := newWorldOf(3)
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	lags, busy := w.groups[2], w.groups[0]
	for range 3 {
		lags.append(1, 700)
	}
	w.pump()
	lags.append(1, 10)
	files := 0
	for i := range 60 {
		busy.append(1, 900)
		if i%3 == 2 {
			busy.purge(0)
		}
		lags.group.ReadFrame(1+codec.Index(i%3), func(f codec.Frame, err error) {
			if err != nil {
				t.Errorf("index %d: %v", 1+i%3, err)
			}
		})
		w.pump()
		files += len(w.log.reader.open)
		for _, s := range w.log.reader.open {
			if _, err := w.mem.Stat(s.name); err != nil {
				t.Fatalf("%s is gone, and open", s.name)
			}
		}
	}
	if s := w.log.Stats(); files == 0 || s.ColdReads < 30 || s.ReclaimedSegments < 5 {
		t.Fatalf("%d files open in all, %+v", files, s)
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
}

// crowd fills the oldest segment with live records of one group and a larger number of dead ones.
func crowd(t *testing.T) *world {
	t.Helper()
	w := newWorldOf(3)
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	w.groups[2].append(1, 500)
	for range 4 {
		w.groups[0].append(1, 900)
	}
	w.pump()
	if s := w.log.Stats(); s.Segments != 2 || s.ReclaimedSegments != 0 {
		t.Fatalf("%+v", s)
	}
	w.groups[0].purge(0)
	return w
}

// A read error that does not come from the disk is logged once and harms nothing. The next batches
// try again.
func TestReclaimGoesOnAfterAReadError(t *testing.T) {
	t.Parallel()
	w := crowd(t)
	var told bytes.Buffer
	w.log.cfg.Logger = slog.New(slog.NewTextHandler(&told, nil))
	failing := true
	for _, op := range []vfstest.Op{vfstest.OpRead, vfstest.OpOpen} {
		w.fault.InjectIf(op, func() bool { return failing }, vfstest.Fail, syscall.ENOMEM)
		for range 4 {
			w.groups[1].append(1, 10)
			w.pump()
		}
	}
	if s := w.log.Stats(); s.ReclaimedSegments != 0 || w.log.queue.poisoned.Load() || w.fault.Injected() < 4 {
		t.Fatalf("%d faults, %+v", w.fault.Injected(), s)
	}
	if n := strings.Count(told.String(), "old segments of the log could not be read"); n != 1 {
		t.Fatalf("reported %d times: %s", n, told.String())
	}
	failing = false
	for range 4 {
		w.groups[1].append(1, 10)
		w.pump()
	}
	if s := w.log.Stats(); s.ReclaimedSegments != 1 || s.MovedRecords == 0 {
		t.Fatalf("%+v", s)
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
}

// A damaged live frame stops a log that has nobody to ask for a purge: it can't be moved, and Open
// would fail.
func TestReclaimMeetsDamage(t *testing.T) {
	t.Parallel()
	for what, harm := range map[string]func(mem *vfs.Mem, name string) error{
		"a bit": func(mem *vfs.Mem, name string) error { return vfstest.Flip(mem, name, 300, 1) },
		"the end": func(mem *vfs.Mem, name string) error {
			f, err := mem.OpenFile(name, os.O_RDWR, 0)
			if err != nil {
				return err
			}
			return errors.Join(f.Truncate(600), f.Close())
		},
	} {
		w := crowd(t)
		name := w.log.catalog.segments[0].name
		if err := harm(w.mem, name); err != nil {
			t.Fatal(err)
		}
		for range 4 {
			w.pump()
		}
		for _, p := range w.groups {
			if p.told != 1 || !errors.Is(p.err, ErrPoisoned) || !errors.Is(p.err, codec.ErrCorrupt) || !strings.Contains(p.err.Error(), name) {
				t.Errorf("%s: group %d was notified %d times, %v", what, p.id, p.told, p.err)
			}
		}
		if err := w.close(); !errors.Is(err, codec.ErrCorrupt) {
			t.Errorf("%s: close: %v", what, err)
		}
		if _, err := w.openLog(w.mem); !errors.Is(err, codec.ErrCorrupt) {
			t.Errorf("%s: opened again: %v", what, err)
		}
	}
}

// A simulated log can have segments of one record, and move live records as soon as there is a dead
// one.
func TestReclaimOfTinyFiles(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	l, err := OpenSimulation(testConfig("node"), Simulation{
		FS: mem, Random: bytes.NewReader(make([]byte, 16)), Manual: true, SegmentBytes: 50, ReclaimPercent: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	g, _, err := l.Group(1, func(uint64, error) {})
	if err != nil {
		t.Fatal(err)
	}
	p := promises{id: 1}
	for seq := range uint64(40) {
		w := codec.LogWrite{Seq: seq + 1, HasVote: true, Vote: codec.Vote{Leader: codec.LeaderID{Term: codec.Term(seq + 1), Node: 1}}}
		if seq == 0 {
			w.Frame = p.frame(0, 1, 10)
		}
		g.Submit(&w)
		l.Pump()
	}
	if s := l.Stats(); s.Records != 42+s.MovedRecords || s.Segments > 6 || s.ReclaimedSegments < 40 || s.MovedRecords < 10 {
		t.Fatalf("%+v", s)
	}
	if f, ok := g.Frame(1); !ok || f.Meta().First != 1 {
		t.Fatalf("the frame is %+v, %v", f.Meta(), ok)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}

// A segment in which only a vote is live is freed without being read.
func TestReclaimMovesValuesUnread(t *testing.T) {
	t.Parallel()
	w := newWorldOf(1)
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	p := w.groups[0]
	p.elect(0)
	for len(w.log.catalog.segments) < 4 {
		p.append(1, 500)
		w.pump()
	}
	reads := w.fault.Count(vfstest.OpRead)
	p.purge(0)
	for range 10 {
		w.pump()
	}
	if stats := w.log.Stats(); stats.ReclaimedSegments < 3 || stats.MovedRecords == 0 || w.fault.Count(vfstest.OpRead) != reads {
		t.Errorf("%+v after %d reads, want three segments freed by moves, and no read", stats, w.fault.Count(vfstest.OpRead)-reads)
	}
	if err := w.survives(w.mem.Crash(vfstest.KeepAll())); err != nil {
		t.Fatal(err)
	}
}
