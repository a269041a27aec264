package wal

import (
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// busy runs a script with reclamation: groups 0 and 1 write and purge, group 2 lags behind, and
// group 3, which is only opened in the first run, has a vote, a base, a membership, and frames, one
// of them truncated.
func (w *world) busy(rounds int) error {
	for life := range 3 {
		w.idle = map[codec.GroupID]bool{3: life > 0}
		if err := w.open(); err != nil {
			return err
		}
		a, b, lags, idle := w.groups[0], w.groups[1], w.groups[2], w.groups[3]
		for _, p := range w.groups {
			p.term++
		}
		if life == 0 {
			w.remember(9)
			w.remember(0) // not a valid ID, but stored like one
			idle.elect(0)
			idle.member()
			idle.append(5, 60)
			idle.append(3, 60)
			idle.purge(9)
			idle.submit(codec.LogWrite{HasTruncate: true, Truncate: idle.last() - 1, Commit: 4})
			lags.jump(3)
			lags.member()
		}
		for i := range rounds {
			a.append(1+i%3, 400)
			w.pump()
			b.append(1, 900)
			switch i % 5 {
			case 1:
				a.purge(3)
				b.purge(2)
			case 2:
				if lags.append(1+i%2, 300); i%10 == 7 {
					lags.member()
				}
			case 3:
				lags.elect(codec.Index(i % 7))
			case 4:
				b.elect(1)
				lags.submit(codec.LogWrite{Commit: lags.last(), HasVote: true, Vote: codec.Vote{Leader: codec.LeaderID{Term: lags.term, Node: 3}, Committed: true}})
			}
			w.pump()
			if i == rounds-2 || life == 2 && i%10 == 8 {
				lags.purge(4)
			}
			if life == 2 && i == 3 {
				w.remember(8)
				b.jump(5)
			}
		}
		for w.log.Pump() { // until there is nothing left to do
		}
		if !w.log.queue.poisoned.Load() {
			w.look()
			if err := checkCatalog(w); err != nil {
				return err
			}
		}
		if err := w.close(); err != nil {
			return err
		}
	}
	return nil
}

func (w *world) remember(id codec.NodeID) {
	incarnation := codec.Incarnation{byte(id), 1} // not zero, which means missing
	w.log.RememberPeer(id, incarnation, func(err error) {
		if err == nil {
			w.peers[id] = incarnation
		}
	})
}

func (p *promises) member() {
	i := p.last() + 1
	m := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 3, Address: fmt.Sprint("at:", i)})
	buf := codec.AppendEntry(make([]byte, codec.FrameHeaderSize), codec.AppendMembership(nil, &m))
	f, err := codec.SealFrame(buf, codec.FrameMeta{Group: p.id, Leader: codec.LeaderID{Term: p.term, Node: 3}, First: i, Count: 1,
		Kind: codec.EntryMembership}, codec.CompressionNone)
	if err != nil {
		panic(err)
	}
	p.submit(codec.LogWrite{Frame: f, Commit: i - 1})
}

// Cut the power before each operation of three runs with constant reclamation. No acknowledged
// write is lost, reclaimed space stays free, and the log can always be opened.
func TestCrashWhileReclaiming(t *testing.T) {
	t.Parallel()
	seeds, step := testenv.Pick[uint64](3, 10), stride(3, 1, 1)
	w := newWorldOf(4)
	cuts, op, unlinks := 0, 0, 0
	w.fault.Before(func(o vfstest.Op, name string) {
		if op++; !changes(o) {
			return
		}
		if o == vfstest.OpRemove || o == vfstest.OpRename && within("(*spares).keep") {
			unlinks++
		}
		if op%step != 0 {
			return
		}
		for seed := range seeds {
			c := vfstest.RandomCrash(uint64(op)*seeds + seed)
			switch seed {
			case 0:
				c = vfstest.LoseAll()
			case 1:
				c = vfstest.KeepAll()
			}
			cuts++
			if err := w.survives(w.mem.Crash(c)); err != nil {
				t.Fatalf("power cut %+v before operation %d, %v %s: %v", c, op, o, name, err)
			}
		}
	})
	if err := w.busy(25); err != nil {
		t.Fatal(err)
	}
	if moved := movedKinds(t, w); moved < 3 {
		t.Fatalf("records of %d moved kinds in the files, want 3", moved)
	}
	s := w.log.Stats()
	if unlinks < 15 || s.MovedRecords < 20 || s.Segments > 12 {
		t.Fatalf("%d files removed, in the last run %+v", unlinks, s)
	}
	t.Logf("%d power cuts at %d operations, %d files removed, in the last run %+v", cuts, op, unlinks, s)
}

// movedKinds returns the number of kinds of moved records in the files.
func movedKinds(t *testing.T, w *world) int {
	t.Helper()
	kinds := map[kind]bool{}
	p := place{fs: w.mem, cfg: w.cfg}
	for _, name := range p.segments(t) {
		b := p.read(t, name)
		starts := recordStarts(t, b)
		for _, at := range starts[:len(starts)-1] {
			r, err := readRecord(b[at:], w.log.fingerprint)
			if err != nil {
				t.Fatal(err)
			}
			if r.kind >= kindMovedFrame {
				kinds[r.kind] = true
			}
		}
	}
	return len(kinds)
}

// Cut the power in the run after a crash. It completes the interrupted reclamation, and its repair
// finds files that are missing or have reappeared.
func TestCrashAfterACrashWhileReclaiming(t *testing.T) {
	t.Parallel()
	step := testenv.Pick(307, 11)
	var points []int // at regular steps, and whenever a mark is written or a file deleted
	probe, op := newWorldOf(4), 0
	probe.fault.Before(func(o vfstest.Op, name string) {
		if op++; op%step == 0 || o == vfstest.OpRename || o == vfstest.OpRemove && testenv.Long() || o == vfstest.OpSyncDir && label(name) == "wal" {
			points = append(points, op)
		}
	})
	if err := probe.busy(12); err != nil {
		t.Fatal(err)
	}
	cuts, swept := 0, 0
	for i, n := range points {
		sampled := testenv.Long() || i%testenv.Sample(45, 15) == 0
		if !sampled || !inPart(t, i) {
			continue
		}
		first := newWorldOf(4)
		if killed, err := first.until(n, func() error { return first.busy(12) }); err != nil || !killed {
			t.Fatalf("operation %d: killed %v, %v", n, killed, err)
		}
		for seed := range uint64(2) {
			how := tearing(uint64(n)*2 + seed)
			how.KeepName = float64(seed)/2 + 0.4
			w := first.on(first.mem.Crash(how))
			c, s := lifeAfter(t, w, fmt.Sprintf("first life cut at %d (seed %d)", n, seed))
			cuts, swept = cuts+c, swept+s
		}
	}
	if swept == 0 {
		t.Fatal("no file came back")
	}
	t.Logf("%d power cuts, %d files that were reclaimed came back", cuts, swept)
}

// Kill the process at each step of reclaiming, then cut the power at each step of the next Open.
// Unlike a power cut, a kill leaves names that are visible but not durable, such as a new mark.
func TestCrashAfterAKillWhileReclaiming(t *testing.T) {
	t.Parallel()
	rounds := reclaimSteps(t)
	// The first round creates the mark, and the second one replaces it.
	rounds = rounds[:min(len(rounds), testenv.Sample(2, 8))]
	swept := 0
	for _, n := range slices.Concat(rounds...) {
		first := newWorldOf(4)
		if killed, err := first.until(n, func() error { return first.busy(12) }); err != nil || !killed {
			t.Fatalf("operation %d: killed %v, %v", n, killed, err)
		}
		w := first.on(first.mem)
		cuts := uint64(0)
		w.fault.Before(func(o vfstest.Op, name string) {
			if !changes(o) {
				return
			}
			if o == vfstest.OpRemove && label(name) == "segment" {
				swept++
			}
			cuts++
			for _, c := range []vfstest.Crash{vfstest.LoseAll(), vfstest.RandomCrash(uint64(n)<<16 + cuts)} {
				if err := w.survives(w.mem.Crash(c)); err != nil {
					t.Fatalf("killed at %d, then %+v before %v %s: %v", n, c, o, name, err)
				}
			}
		})
		if err := w.open(); err != nil {
			t.Fatalf("killed at %d: %v", n, err)
		}
		w.fault.Before(nil)
		if err := w.close(); err != nil {
			t.Fatalf("killed at %d: %v", n, err)
		}
	}
	if swept == 0 {
		t.Fatal("no Open deleted a segment")
	}
}

// reclaimSteps returns the numbers of the operations that change the disk in each round of
// reclaiming in [world.busy], from the new mark to the sync of the segment folder.
func reclaimSteps(t *testing.T) (rounds [][]int) {
	t.Helper()
	var steps []int
	probe, op := newWorldOf(4), 0
	probe.fault.Before(func(o vfstest.Op, name string) {
		op++
		reclaiming := len(steps) > 0 || filepath.Base(name) == markName+tempSuffix
		if !reclaiming || !changes(o) {
			return
		}
		steps = append(steps, op)
		if o == vfstest.OpSyncDir && name == segmentFolderOf(&probe.cfg) {
			rounds = append(rounds, steps)
			steps = nil
		}
	})
	if err := probe.busy(12); err != nil {
		t.Fatal(err)
	}
	return rounds
}

// lifeAfter cuts the power at each operation of a short run. It returns the number of cuts, and of
// files that repairs deleted.
func lifeAfter(t *testing.T, w *world, what string) (cuts, swept int) {
	t.Helper()
	opening, op := true, 0
	w.fault.Before(func(o vfstest.Op, name string) {
		if o == vfstest.OpRemove && opening && label(name) == "segment" {
			swept++
		}
		if op++; !changes(o) || op%stride(1, 1, 1) != 0 {
			return
		}
		cuts++
		c := tearing(uint64(cuts))
		if cuts%2 == 0 {
			c = vfstest.RandomCrash(uint64(cuts))
		}
		if err := w.survives(w.mem.Crash(c)); err != nil {
			t.Fatalf("%s, then %+v before %v %s: %v", what, c, o, name, err)
		}
	})
	if err := w.open(); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	opening = false
	for i := range 6 {
		w.groups[0].append(1, 900)
		w.groups[0].purge(1)
		w.groups[2].append(i%2+1, 30)
		w.pump()
	}
	if err := checkCatalog(w); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
	return cuts, swept
}

// Make each operation fail during reclamation. The log stops, except after read errors, and a
// restart finds all acknowledged writes.
func TestFaultWhileReclaiming(t *testing.T) {
	t.Parallel()
	step := stride(151, 37, 3)
	start := newWorldOf(4)
	for op := range vfstest.OpEnd {
		injected := 0
		for n := 1; faultsIn(t, start, func(w *world) error { return w.busy(10) }, op, n); n += step {
			injected++
		}
		t.Logf("%v: %d operations failed, 4 ways each", op, injected)
		if injected == 0 && op != vfstest.OpTruncate && op != vfstest.OpMkdir {
			t.Errorf("%v: nothing was injected", op)
		}
	}
}

// One group lags forever, one is never opened, and six write and purge. The log takes up at most
// about twice its live data and writes at most twice the new data. The lagging group can read all
// its entries.
func TestLaggingGroupsDoNotPinTheLog(t *testing.T) {
	t.Parallel()
	eachPlace(t, func(t *testing.T, p place) {
		p.cfg.SegmentBytes = 16 << 10
		l := openPlace(t, p)
		idle, _ := drive(t, l, 50)
		idle.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: idle.leader}})
		idle.append(20, 300)
		idle.must(idle.append(3, 3000))
		mustClose(t, l)
		l = openPlace(t, p)
		lags, _ := drive(t, l, 40)
		lags.append(30, 1000)
		lags.must(lags.append(3, 100))
		var busy []*driver
		for id := range codec.GroupID(6) {
			d, _ := drive(t, l, id)
			busy = append(busy, d)
		}
		worst := int64(0)
		for i := range 100_000 {
			if s := l.Stats(); i >= 500 && s.ReclaimedSegments >= 100 {
				break
			}
			for _, d := range busy {
				d.append(1, 1000)
				if i%8 == 7 {
					d.purge(d.last() - 4)
				}
			}
			if i%50 == 7 {
				lags.append(1, 100)
			}
			for _, d := range busy {
				d.must(d.seq)
			}
			s := l.Stats()
			worst = max(worst, s.LiveBytes+s.DeadBytes)
			// Without disk I/O the writer may be far ahead of the reclaimer, which has to catch up.
			for deadline := time.Now().Add(20 * time.Second); s.LiveBytes+s.DeadBytes > 3*(2*s.LiveBytes+12*int64(p.cfg.SegmentBytes)); s = l.Stats() {
				if time.Now().After(deadline) {
					t.Fatalf("round %d: %d bytes live, %d dead", i, s.LiveBytes, s.DeadBytes)
				}
				busy[0].must(busy[0].append(1, 1))
			}
		}
		s := l.Stats()
		if own := s.BytesWritten - s.MovedBytes; s.MovedBytes > own || s.MovedRecords == 0 || s.ReclaimedSegments < 100 {
			t.Errorf("%d bytes written, %d again: %+v", own, s.MovedBytes, s)
		}
		lags.check(lags.read)
		mustClose(t, l)
		l = openPlace(t, p)
		for _, d := range append(busy, lags, idle) {
			d.checkState(d.reopen(l))
			d.check(d.read)
		}
		mustClose(t, l)
		t.Logf("at most %d bytes, at the end %+v", worst, s)
	})
}

func openPlace(t *testing.T, p place) *Log {
	t.Helper()
	var l *Log
	var err error
	if _, real := p.fs.(vfs.OS); real {
		l, err = Open(p.cfg)
	} else {
		l, err = OpenSimulation(p.cfg, Simulation{FS: p.fs, Random: rand.Reader})
	}
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// Frames can be read while they are moved repeatedly and their old segments are deleted.
func TestColdReadsOfMovedFrames(t *testing.T) {
	t.Parallel()
	eachPlace(t, func(t *testing.T, p place) {
		l := p.mustOpen(t)
		defer mustClose(t, l)
		lags, _ := drive(t, l, 1)
		for range 20 {
			lags.append(2, 150)
		}
		lags.must(lags.append(1, 3000))
		lags.must(lags.append(1, 10)) // evicts all frames before the large one
		stop := make(chan struct{})
		reads := make(chan int)
		go func() {
			n := 0
			for {
				select {
				case <-stop:
					reads <- n
					return
				default:
				}
				i := codec.Index(1 + n*7%40)
				if f, err := lags.read(i); err != nil || f.Meta().First > i || f.Meta().Last() < i {
					t.Errorf("index %d: %+v, %v", i, f.Meta(), err)
				}
				n++
			}
		}()
		busy, _ := drive(t, l, 2)
		for i := range 100_000 {
			if s := l.Stats(); s.ReclaimedSegments >= 20 && s.MovedRecords >= 60 && s.ColdReads >= 100 {
				break
			}
			busy.append(1, 900)
			if i%4 == 3 {
				busy.purge(busy.last())
			}
			busy.must(busy.seq)
		}
		close(stop)
		n := <-reads
		s := l.Stats()
		if s.ReclaimedSegments < 20 || s.MovedRecords < 60 || s.ColdReads < 100 {
			t.Fatalf("%d reads while %+v", n, s)
		}
		lags.check(lags.read)
	})
}

// A read during a purge returns an error that says so. The next one names the bounds of the log.
func TestReadOvertakenByAPurge(t *testing.T) {
	t.Parallel()
	w, p := manualLog(t)
	var got error
	ask := func() { p.group.ReadFrame(3, func(_ codec.Frame, err error) { got = err }) }
	ask()
	p.purge(2)
	w.pump()
	if !errors.Is(got, ErrStale) || !strings.Contains(got.Error(), "purged") {
		t.Fatalf("%v, want ErrStale", got)
	}
	if ask(); !errors.Is(got, ErrNotHeld) || !strings.Contains(got.Error(), "the log holds 12 to 13:") {
		t.Fatalf("%v, want ErrNotHeld", got)
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
}

// A moved vote remembers that the log was closed uncleanly since it was written.
func TestMovedVoteKeepsTheCrash(t *testing.T) {
	t.Parallel()
	for _, crashed := range []bool{false, true} {
		w := newWorld()
		life := func(work func()) {
			t.Helper()
			if err := w.open(); err != nil {
				t.Fatal(err)
			}
			work()
			w.pump()
		}
		life(func() { w.groups[0].elect(0) })
		if crashed {
			w.mem.Kill()
		} else if err := w.close(); err != nil {
			t.Fatal(err)
		}
		life(func() {
			for range 30 {
				w.groups[1].append(1, 900)
				w.groups[1].purge(0)
				w.pump()
			}
		})
		if s := w.log.Stats(); s.ReclaimedSegments < 3 || w.log.catalog.segments[0].first == 1 {
			t.Fatalf("%+v", s)
		}
		if err := w.close(); err != nil {
			t.Fatal(err)
		}
		l, err := w.openLog(w.mem)
		if err != nil {
			t.Fatal(err)
		}
		_, state, err := l.Group(0, func(uint64, error) {})
		if err != nil || state.CleanClose == crashed || state.Vote.IsZero() {
			t.Errorf("crashed %v: %+v, %v", crashed, state, err)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// Use more segments than trigger a renewal of the appender.
func TestManySegments(t *testing.T) {
	t.Parallel()
	p := places(t)[0]
	l := p.mustOpen(t)
	d, _ := drive(t, l, 1)
	for n := 0; n < renewAfter+50 || n < 100_000 && l.Stats().ReclaimedSegments < renewAfter/2; n++ { // the reclaimer may lag behind
		d.append(1, SegmentBytesMin)
		d.must(d.purge(d.last()))
	}
	s := l.Stats()
	if s.DirSyncs < renewAfter || s.ReclaimedSegments < renewAfter/2 || l.writer.begun >= renewAfter {
		t.Fatalf("%+v", s)
	}
	mustClose(t, l)
	l = p.mustOpen(t)
	d.checkState(d.reopen(l))
	mustClose(t, l)
}
