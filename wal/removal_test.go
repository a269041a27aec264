package wal

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// comeAndGo runs the log several times with random writes of all groups, which are also closed,
// opened again and removed.
func (w *world) comeAndGo(seed uint64, lives, steps int) error {
	random := rand.New(rand.NewPCG(seed, 29))
	for range lives {
		if err := w.open(); err != nil {
			return err
		}
		for _, p := range w.groups {
			p.term++
		}
		for range steps {
			if err := w.groups[codec.GroupID(random.IntN(len(w.groups)))].step(w, random); err != nil {
				return err
			}
			if random.IntN(3) == 0 {
				w.pump()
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

// step does something random to a group.
func (p *promises) step(w *world, random *rand.Rand) error {
	if p.shut {
		if random.IntN(2) == 0 {
			return nil
		}
		return p.openAgain(w.log)
	}
	if p.group.held.ended != "" {
		return p.shutGroup()
	}
	if random.IntN(12) == 0 {
		return p.shutGroup()
	}
	if random.IntN(12) == 0 {
		p.remove()
		return nil
	}
	switch some := random.IntN(7); random.IntN(10) {
	case 0:
		p.elect(codec.Index(some))
	case 1:
		p.member()
	case 2, 3:
		p.purge(codec.Index(some))
	case 4:
		p.submit(codec.LogWrite{HasTruncate: true, Truncate: p.last() - min(codec.Index(len(p.now().entries)), codec.Index(some))})
	case 5:
		if some == 0 {
			p.jump(codec.Index(random.IntN(9)))
		}
	default:
		p.append(1+some%3, random.IntN(700))
	}
	return nil
}

// Cut the power before each operation of a log whose groups come and go. No acknowledged write or
// removal is lost, nothing of a removed group comes back, and the neighbours keep everything.
func TestCrashWhileGroupsComeAndGo(t *testing.T) {
	t.Parallel()
	runs, seeds := testenv.Pick[uint64](6, 100), testenv.Pick[uint64](2, 6)
	step := uint64(stride(7, 1, 1))
	cuts, moved, reclaimed := 0, int64(0), int64(0)
	for run := range runs {
		if !inPart(t, int(run)) {
			continue
		}
		w := newWorldOf(4)
		if run%3 == 0 {
			w.cfg.Backend = BackendTidwall
		}
		op := uint64(0)
		w.fault.Before(func(o vfstest.Op, name string) {
			if op++; !changes(o) || op%step != 0 {
				return
			}
			for seed := range seeds {
				c := vfstest.RandomCrash(run<<32 + op*seeds + seed)
				switch seed {
				case 0:
					c = vfstest.LoseAll()
				case 1:
					c = vfstest.KeepAll()
				}
				cuts++
				if err := w.survives(w.mem.Crash(c)); err != nil {
					t.Fatalf("run %d: power cut %+v before operation %d, %v %s: %v", run, c, op, o, name, err)
				}
			}
		})
		if err := w.comeAndGo(run, 3, 70); err != nil {
			t.Fatalf("run %d: %v", run, err)
		}
		s := w.log.Stats()
		moved, reclaimed = moved+s.MovedRecords, reclaimed+s.ReclaimedSegments
	}
	t.Logf("%d power cuts; in the last lives %d records moved, %d segments reclaimed", cuts, moved, reclaimed)
	if moved < 20 || reclaimed < 20 {
		t.Fatalf("%d records moved, %d segments reclaimed", moved, reclaimed)
	}
}

// Crash at some operation, continue with other groups that come and go, and cut the power there
// too.
func TestCrashAfterACrashWhileGroupsComeAndGo(t *testing.T) {
	t.Parallel()
	step := stride(293, 97, 7)
	cuts := 0
	for n := 1; ; n += step {
		first := newWorldOf(4)
		killed, err := first.until(n, func() error { return first.comeAndGo(uint64(n), 2, 60) })
		if err != nil {
			t.Fatalf("operation %d: %v", n, err)
		}
		if !killed {
			break
		}
		w := first.on(first.mem.Crash(tearing(uint64(n))))
		w.fault.Before(func(o vfstest.Op, name string) {
			if !changes(o) {
				return
			}
			cuts++
			c := vfstest.RandomCrash(uint64(cuts))
			if err := w.survives(w.mem.Crash(c)); err != nil {
				t.Fatalf("first life cut at %d, then %+v before %v %s: %v", n, c, o, name, err)
			}
		})
		if err := w.comeAndGo(uint64(n)+1, 2, 30); err != nil {
			t.Fatalf("first life cut at %d: %v", n, err)
		}
	}
	t.Logf("%d power cuts", cuts)
}

// Make each operation fail while groups come and go.
func TestFaultWhileGroupsComeAndGo(t *testing.T) {
	t.Parallel()
	step := stride(53, 17, 3)
	start := newWorldOf(4)
	for op := range vfstest.OpEnd {
		injected := 0
		for n := 1; faultsIn(t, start, func(w *world) error { return w.comeAndGo(5, 2, 50) }, op, n); n += step {
			injected++
		}
		if injected == 0 && op != vfstest.OpTruncate && op != vfstest.OpMkdir {
			t.Errorf("%v: nothing was injected", op)
		}
	}
}

// A group can be closed, opened again and removed while its log stays open. The log remembers its
// vote.
func TestContractGroupsComeAndGo(t *testing.T) {
	t.Parallel()
	eachForm(t, func(t *testing.T, f form) {
		l := f.open(t)
		d, _ := drive(t, l, 1)
		other, _ := drive(t, l, 2)
		again := func() {
			t.Helper()
			if !f.forgets {
				mustClose(t, l)
				l = f.open(t)
				other.checkState(other.reopen(l))
				d.checkState(d.reopen(l))
			}
			other.check(other.read)
			d.check(d.read)
		}
		bug := func(w codec.LogWrite) {
			t.Helper()
			defer func() {
				if r, ok := recover().(string); !ok || !strings.HasPrefix(r, "BUG: group 1 ") {
					t.Errorf("recovered %v, want a BUG panic that names the group", r)
				}
			}()
			w.Seq = 1000
			d.g.Submit(&w)
		}
		groups := func(all, removed []codec.GroupID) {
			t.Helper()
			for id := range codec.GroupID(10) {
				if has, gone := l.HasGroup(id); has != slices.Contains(all, id) || gone != slices.Contains(removed, id) {
					t.Errorf("HasGroup(%d) = %t, %t with groups %v, of which %v are removed", id, has, gone, all, removed)
				}
			}
			if got, gone := l.Groups(), l.GroupsRemoved(); !slices.Equal(got, all) || !slices.Equal(gone, removed) {
				t.Fatalf("groups %v, %v of them removed, want %v and %v", got, gone, all, removed)
			}
		}
		groups(nil, nil)
		other.must(other.append(3, 600))
		d.append(4, 300)
		d.must(d.purge(4))
		d.append(4, 300)
		d.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: d.leader, Committed: true}})
		d.submit(codec.LogWrite{HasTruncate: true, Truncate: 6})
		d.entries = d.entries[:6]
		other.append(1, 2000) // evicts frames
		for range 3 {
			mustClose(t, d.g)
			if d.flushed.seq != d.seq {
				t.Fatalf("closed when write %d was reported, want %d", d.flushed.seq, d.seq)
			}
			mustClose(t, d.g)
			bug(codec.LogWrite{HasVote: true, Vote: d.vote})
			if _, err := d.read(5); !errors.Is(err, ErrClosed) {
				t.Fatalf("read of a closed group: %v", err)
			}
			state := d.reopen(l)
			if d.checkState(state); state.CleanClose {
				t.Fatal("clean, though only the group was closed")
			}
			d.check(d.read)
			d.must(d.append(1, 900))
		}
		again()
		groups([]codec.GroupID{1, 2}, nil)

		for life := range codec.Term(3) {
			d.submit(codec.LogWrite{Remove: true, Commit: 3})
			bug(codec.LogWrite{Frame: makeFrame(t, 1, d.leader, 1, codec.EntryNormal, nil)})
			mustClose(t, d.g)
			d.entries, d.base, d.removed = nil, codec.LogBase{}, codec.Removal{Vote: d.vote, Lives: d.removed.Lives + 1}
			groups([]codec.GroupID{1, 2}, []codec.GroupID{1})
			state := d.reopen(l)
			if d.checkState(state); state.CleanClose || state.Commit != 0 || len(state.Memberships) > 0 {
				t.Fatalf("%+v", state)
			}
			again()
			below := d.vote
			below.Leader.Term--
			bug(codec.LogWrite{HasVote: true, Vote: below})
			d.leader.Term = 5 + life
			d.must(d.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: d.leader}, Frame: d.frame(0, 2, 100)}))
			d.must(d.append(1, 100))
			groups([]codec.GroupID{1, 2}, nil)
			again()
		}
		mustClose(t, l)
		mustClose(t, d.g) // closed with its log
	})
}

// The space of a removed group is reclaimed, and its removal survives that. Only then does
// RECLAIMED have version 2, which versions before 0.3 refuse.
func TestRemovalIsReclaimed(t *testing.T) {
	t.Parallel()
	eachPlace(t, func(t *testing.T, p place) {
		l := p.mustOpen(t)
		large, _ := drive(t, l, 1)
		busy, _ := drive(t, l, 2)
		fill := func() { // until all segments of before are gone
			t.Helper()
			l.catalog.mu.Lock()
			last := l.catalog.last
			l.catalog.mu.Unlock()
			for n := 0; ; n++ {
				busy.append(1, 900)
				busy.must(busy.purge(busy.last()))
				l.catalog.mu.Lock()
				done := l.catalog.segments[0].first > last
				l.catalog.mu.Unlock()
				if done {
					return
				}
				if n > 100_000 {
					t.Fatalf("%+v", l.Stats())
				}
			}
		}
		version := func() byte { return p.read(t, filepath.Join(p.cfg.Dir, markName))[4] }
		for range 100 {
			large.append(1, 1000)
		}
		large.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: large.leader, Committed: true}})
		fill()
		if before := l.Stats().LiveBytes; before < 100_000 || version() != 1 {
			t.Fatalf("%d bytes live, version %d", before, version())
		}
		large.remove()
		fill()
		fill()
		if after := l.Stats().LiveBytes; after > 2000 || version() != 2 {
			t.Fatalf("%d bytes live after the removal, version %d", after, version())
		}
		mustClose(t, l)
		l = p.mustOpen(t)
		large.checkState(large.reopen(l))
		busy.checkState(busy.reopen(l))
		large.leader.Term++
		large.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: large.leader}})
		large.append(3, 100)
		fill()
		mustClose(t, l)
		l = p.mustOpen(t)
		large.checkState(large.reopen(l))
		large.check(large.read)
		mustClose(t, l)
	})
}

// An intact record of a removed group is corruption unless it belongs to a new life of the group.
func TestDamageRecordsAfterARemoval(t *testing.T) {
	t.Parallel()
	leader := codec.LeaderID{Term: 5, Node: 7}
	vote := codec.Vote{Leader: leader}
	p := places(t)[1]
	l := p.mustOpen(t)
	d, _ := drive(t, l, 2)
	d.leader = leader
	d.submit(codec.LogWrite{HasVote: true, Vote: vote})
	d.append(3, 10)
	d.purge(3)
	d.append(4, 0)
	d.remove()
	mustClose(t, l)
	before, tail := p.image(t), p.tail(t)

	frame := func(k kind, first codec.Index) func(*batch, *header) {
		f := makeFrame(t, 2, leader, first, codec.EntryNormal, make([][]byte, 4)...)
		return func(b *batch, h *header) { h.kind = k; b.add(h, f.Bytes(), f.Checksum()) }
	}
	small := func(k kind, payload []byte) func(*batch, *header) {
		return func(b *batch, h *header) { h.kind = k; b.add(h, payload, codec.Checksum(payload)) }
	}
	base := appendBase(nil, 2, &codec.LogBase{ID: codec.LogID{Leader: leader, Index: 3}})
	older := codec.Vote{Leader: codec.LeaderID{Term: 4, Node: 9}, Committed: true}
	flagged := appendRemoval(nil, 2, codec.Removal{Vote: vote, Lives: 2})
	flagged[24] = 2
	for what, c := range map[string]struct {
		add func(*batch, *header)
		ok  bool
	}{
		"an old frame":               {add: frame(kindFrame, 8)},
		"a moved frame":              {add: frame(kindMovedFrame, 4)},
		"a moved vote":               {add: small(kindMovedVote, appendMovedVote(nil, 2, vote, false))},
		"a moved base":               {add: small(kindMovedBase, base)},
		"a purge":                    {add: small(kindPurge, base)},
		"a truncation":               {add: small(kindTruncate, appendIndex(nil, 2, 5))},
		"an older vote":              {add: small(kindVote, appendVote(nil, 2, older))},
		"the same removal":           {add: small(kindRemoval, appendRemoval(nil, 2, d.removed))},
		"a removal too many":         {add: small(kindRemoval, appendRemoval(nil, 2, codec.Removal{Vote: vote, Lives: 3}))},
		"a removal with no vote":     {add: small(kindRemoval, appendRemoval(nil, 2, codec.Removal{Lives: 2}))},
		"a removal with a flag":      {add: small(kindRemoval, flagged)},
		"a moved removal too many":   {add: small(kindMovedRemoval, appendRemoval(nil, 2, codec.Removal{Vote: vote, Lives: 2}))},
		"another moved removal":      {add: small(kindMovedRemoval, appendRemoval(nil, 2, codec.Removal{Vote: older, Lives: 1}))},
		"a removal that never was":   {add: small(kindMovedRemoval, appendRemoval(nil, 9, codec.Removal{}))},
		"the first frame":            {add: frame(kindFrame, 1), ok: true},
		"the vote again":             {add: small(kindVote, appendVote(nil, 2, vote)), ok: true},
		"a jump":                     {add: small(kindJump, base), ok: true},
		"the moved removal":          {add: small(kindMovedRemoval, appendRemoval(nil, 2, d.removed)), ok: true},
		"another removal":            {add: small(kindRemoval, appendRemoval(nil, 2, codec.Removal{Vote: vote, Lives: 2})), ok: true},
		"the removal of a new group": {add: small(kindRemoval, appendRemoval(nil, 9, codec.Removal{Lives: 1})), ok: true},
	} {
		s, err := scanLog(p.fs, p.cfg.Dir, mustIdentity(t, p), nil)
		if err != nil {
			t.Fatal(err)
		}
		var extra batch
		c.add(&extra, &header{log: s.log, previous: s.crc, seq: s.last + 1, durable: s.last})
		p.write(t, tail, append(bytes.Clone(before[tail]), extra.bytes...))
		if !c.ok {
			refused(t, p, what, tail, fmt.Sprintf("at offset %d", len(before[tail])))
		} else if l, err := p.open(); err != nil {
			t.Errorf("%s: %v", what, err)
		} else {
			mustClose(t, l)
		}
		p.restore(t, before)
	}
}

// A valid RECLAIMED file whose removals do not fit the log is corruption.
func TestDamageRemovalInTheMark(t *testing.T) {
	t.Parallel()
	w := newWorld()
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	gone, busy := w.groups[0], w.groups[1]
	gone.elect(0)
	gone.remove()
	if err := gone.shutGroup(); err != nil {
		t.Fatal(err)
	}
	for range 30 {
		busy.append(1, 900)
		busy.purge(0)
		w.pump()
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
	p := place{fs: w.mem, cfg: w.cfg, open: func() (*Log, error) { return w.openLog(w.mem) }}
	file, log := filepath.Join(w.cfg.Dir, markName), w.log.fingerprint
	before := p.image(t)
	for what, c := range map[string]struct {
		change func(removed *codec.Removal)
		want   string
	}{
		"no removal":      {func(r *codec.Removal) { *r = codec.Removal{} }, "moved removal 1 of group 0"},
		"another removal": {func(r *codec.Removal) { r.Lives++ }, "moved removal 1 of group 0"},
		"another vote":    {func(r *codec.Removal) { r.Vote.Committed = true }, "moved removal 1 of group 0"},
	} {
		f, err := parseMark(before[file], log)
		if err != nil || f.groups[0].removed.Lives != 1 {
			t.Fatalf("%+v, %v", f, err)
		}
		c.change(&f.groups[0].removed)
		p.write(t, file, f.append(nil, log))
		refused(t, p, what, p.cfg.Dir, c.want)
		p.restore(t, before)
	}
	f, err := parseMark(before[file], log)
	if err != nil {
		t.Fatal(err)
	}
	f.groups = append(f.groups, markGroup{id: 9, bounds: bounds{removed: codec.Removal{Lives: 1}}})
	p.write(t, file, f.append(nil, log))
	refused(t, p, "a removal without a copy", file, "group 9: the log has no copy of its removal")
	p.restore(t, before)
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
}

// While writes wait for later batches, only groups with such writes are visited.
func TestProgressVisitsWaitingGroups(t *testing.T) {
	t.Parallel()
	w := newWorldOf(100)
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	for _, p := range w.groups {
		p.append(1, 10)
	}
	w.pump()
	for range 3 {
		w.groups[7].append(1, batchBytesMax-1000)
	}
	w.groups[9].append(1, 2000)
	for want := range 3 {
		w.pump()
		visited := 0
		writer := &w.log.writer
		for _, g := range writer.touched[:cap(writer.touched)] {
			if g != nil {
				t.Errorf("group %d is still referenced", g.id)
			}
		}
		writer.number++ // or it would skip the groups that it has told after this batch
		for _, g := range writer.stillWaiting() {
			if visited++; g.id != 7 && g.id != 9 {
				t.Errorf("group %d does not wait", g.id)
			}
		}
		if visited != min(2, 3-want) && want < 2 {
			t.Errorf("batch %d: %d groups wait", want, visited)
		}
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
}
