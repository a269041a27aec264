package wal

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// purgesDamage makes the groups of a world purge what the log reports as damaged. The result runs
// the log until it is idle.
func purgesDamage(w *world) (settle func()) {
	asked := map[codec.GroupID]codec.Index{}
	w.log.OnDamage(func(id codec.GroupID, upTo codec.Index, _ error) { asked[id] = max(asked[id], upTo) })
	return func() {
		for w.log.Pump() {
			for id := range codec.GroupID(len(w.groups)) {
				if p := w.groups[id]; asked[id] > p.now().base.ID.Index {
					p.purge(p.last() - asked[id])
				}
			}
		}
	}
}

// crowdWithEveryKind is [crowd] with a live record of each kind in the oldest segment.
func crowdWithEveryKind(t *testing.T) *world {
	t.Helper()
	w := newWorldOf(4)
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	w.groups[1].elect(0)
	w.groups[1].jump(5)
	w.groups[1].append(1, 20)
	w.groups[2].append(1, 100)
	w.groups[2].append(2, 100)
	w.groups[3].elect(0)
	w.groups[3].remove()
	w.log.RememberPeer(9, codec.Incarnation{9}, func(error) { w.peers[9] = codec.Incarnation{9} })
	for range 4 {
		w.groups[0].append(1, 900)
	}
	w.pump()
	w.groups[0].append(1, 10) // proves the rest durable, so that damage can't pass for a torn write
	w.pump()
	w.groups[0].purge(0)
	return w
}

// Wherever the oldest segment is damaged, the log goes on, loses nothing that was not purged, and
// opens again.
func TestDamageIsSalvagedWhereverItIs(t *testing.T) {
	t.Parallel()
	for offset := int64(0); offset < 2000; offset += 23 {
		w := crowdWithEveryKind(t)
		settle, name := purgesDamage(w), w.log.catalog.segments[0].name
		if err := vfstest.Flip(w.mem, name, offset, 0x80); err != nil {
			t.Fatal(err)
		}
		settle()
		if _, err := w.mem.Stat(name); err == nil {
			t.Fatalf("offset %d: the damaged segment is still there: %+v", offset, w.log.Stats())
		}
		if err := errors.Join(w.close(), w.survives(w.mem)); err != nil {
			t.Fatalf("offset %d: %v", offset, err)
		}
	}
}

// A power cut during a salvage leaves a log that is still refused as damaged, or one that has
// everything.
func TestCrashDuringSalvage(t *testing.T) {
	t.Parallel()
	w := crowdWithEveryKind(t)
	settle := purgesDamage(w)
	frame, _ := w.log.catalog.find(2, 1)
	if err := vfstest.Flip(w.mem, w.log.catalog.segments[0].name, int64(frame.at.offset+frame.at.bytes-1), 1); err != nil {
		t.Fatal(err)
	}
	refused, opened := 0, 0
	w.fault.Before(func(o vfstest.Op, name string) {
		for _, cut := range []vfstest.Crash{vfstest.LoseAll(), vfstest.KeepAll(), vfstest.RandomCrash(uint64(refused + opened))} {
			switch err := w.survives(w.mem.Crash(cut)); {
			case err == nil:
				opened++
			case errors.Is(err, codec.ErrCorrupt):
				refused++
			default:
				t.Fatalf("power cut %+v before %v %s: %v", cut, o, name, err)
			}
		}
	})
	settle()
	w.fault.Before(nil)
	if err := w.survives(w.mem.Crash(vfstest.LoseAll())); err != nil || refused == 0 || opened == 0 {
		t.Errorf("in the end: %v; before, %d logs were refused and %d opened, want some of each", err, refused, opened)
	}
}

// A frame on a bad sector is purged like one with a wrong checksum, and the file is not used again.
func TestUnreadableSegmentIsNotRecycled(t *testing.T) {
	t.Parallel()
	w := crowd(t)
	settle, name, reading := purgesDamage(w), w.log.catalog.segments[0].name, ""
	recycled := false
	w.fault.Before(func(o vfstest.Op, file string) {
		reading = file
		recycled = recycled || o == vfstest.OpRename && file == name
	})
	w.fault.InjectIf(vfstest.OpRead, func() bool { return reading == name }, vfstest.Fail, syscall.EIO)
	settle()
	if _, err := w.mem.Stat(name); err == nil || recycled || w.groups[2].now().base.ID.Index != 1 {
		t.Errorf("the segment: %v, recycled: %v; its group has %v", err, recycled, w.groups[2].now())
	}
}

// A group that can't purge holds up reclamation, but the log goes on, and asks again with each new
// segment.
func TestDamageThatNobodyPurges(t *testing.T) {
	t.Parallel()
	w, asked := crowd(t), 0
	w.log.OnDamage(func(codec.GroupID, codec.Index, error) { asked++ })
	if err := vfstest.Flip(w.mem, w.log.catalog.segments[0].name, 300, 1); err != nil {
		t.Fatal(err)
	}
	for range 20 {
		w.groups[0].append(1, 900)
		w.groups[0].purge(0)
		for w.log.Pump() {
		}
	}
	segments := int(w.log.Stats().Segments)
	if w.log.queue.poisoned.Load() || asked < 2 || asked > segments {
		t.Fatalf("poisoned: %v; asked %d times with %d segments", w.log.queue.poisoned.Load(), asked, segments)
	}
	w.groups[2].purge(0)
	for w.log.Pump() {
	}
	if err := errors.Join(w.close(), w.survives(w.mem)); err != nil {
		t.Error(err)
	}
}

// Damage that a read finds in the newest segment ends that segment early, with real files and
// either backend.
func TestDamagedTailIsEnded(t *testing.T) {
	t.Parallel()
	for _, backend := range []Backend{BackendDirect, BackendTidwall} {
		cfg := testConfig(t.TempDir())
		cfg.Backend, cfg.SegmentBytes = backend, 1<<20
		l, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		asked := make(chan codec.Index, 10)
		l.OnDamage(func(_ codec.GroupID, upTo codec.Index, _ error) { asked <- upTo })
		d, _ := drive(t, l, 1)
		for range 10 {
			d.must(d.append(1, 900))
		}
		name := segmentName(segmentFolderOf(&cfg), 1)
		f, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err == nil {
			_, err = f.WriteAt([]byte("rot"), 500)
			err = errors.Join(err, f.Close())
		}
		if _, read := d.read(1); err != nil || !errors.Is(read, codec.ErrCorrupt) {
			t.Fatalf("%s: %v, and the read: %v", backend, err, read)
		}
		d.must(d.purge(<-asked))
		l.AwaitReclaim(t.Context())
		d.must(d.append(1, 10))
		mustClose(t, l)
		if l, err = Open(cfg); err != nil {
			t.Fatalf("%s: %v", backend, err)
		}
		_, state := openGroup(t, l, 1, func(uint64, error) {})
		d.checkState(state)
		mustClose(t, l)
	}
}

// A segment that somebody has deleted is damage too, whether a read or the reclaimer misses it.
func TestMissingSegmentIsSalvaged(t *testing.T) {
	t.Parallel()
	for _, read := range []bool{false, true} {
		w := crowdWithEveryKind(t)
		settle, first := purgesDamage(w), w.log.catalog.segments[0]
		if err := w.mem.Remove(first.name); err != nil {
			t.Fatal(err)
		}
		if read {
			_, err := w.log.reader.read(2, 1, 1)
			if lost := w.log.Damage(); !errors.Is(err, codec.ErrCorrupt) || len(lost) != 1 || lost[0].Group != 2 {
				t.Fatalf("the read: %v; the damage: %v", err, lost)
			}
		}
		settle()
		if lost := w.log.Damage(); w.log.catalog.segments[0] == first || len(lost) > 0 {
			t.Fatalf("read %v: the log still needs the segment, for %v", read, lost)
		}
		if err := errors.Join(w.close(), w.survives(w.mem)); err != nil {
			t.Fatalf("read %v: %v", read, err)
		}
	}
}

// A missing segment without live records is no loss, although it can't be recycled.
func TestMissingDeadSegment(t *testing.T) {
	t.Parallel()
	w := crowd(t)
	first := w.log.catalog.segments[0]
	w.fault.Before(func(o vfstest.Op, name string) {
		if name == first.name && (o == vfstest.OpRename || o == vfstest.OpRemove) {
			_ = w.mem.Remove(name)
		}
	})
	for w.log.Pump() {
	}
	if err := errors.Join(w.close(), w.survives(w.mem)); err != nil || w.log.catalog.segments[0] == first {
		t.Errorf("%v, with %+v", err, w.log.Stats())
	}
}
