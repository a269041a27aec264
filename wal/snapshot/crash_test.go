package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// play is a run of a store in steps that can be repeated after an error, with a record of what was
// acknowledged.
type play struct {
	cfg   Config
	store *Store
	offer outgoing
	acked codec.Index // newest snapshot whose Commit or Finish succeeded
}

func newPlay(t testing.TB, fsys vfs.FS) *play {
	p := &play{cfg: testConfig(fsys), offer: offer(t, 40, 5000)}
	p.cfg.FreeStepBytes = 1000
	return p
}

func (p *play) open() (err error) {
	if p.store != nil {
		if err := p.store.Close(); err != nil {
			return err
		}
	}
	p.store, err = Open(p.cfg)
	return err
}

func stateAt(index codec.Index) []byte { return stateOf(uint64(index), 3000) }

func (p *play) take(index codec.Index) func() error {
	return func() error {
		_, err := take(p.store, Meta{Base: baseAt(3, index), Sessions: []byte("sessions")}, stateAt(index))
		return p.ack(index, err)
	}
}

func (p *play) ack(index codec.Index, err error) error {
	if err == nil {
		p.acked = max(p.acked, index)
	}
	return err
}

// receive receives the offered file up to an offset, and starts again if necessary.
func (p *play) receive(until int64) func() error {
	return func() error {
		r, err := p.store.Receive(p.offer.info.ID())
		if err != nil {
			return err
		}
		for at := r.Offset(); at < until; at = r.Offset() {
			if err := r.Write(at, p.offer.bytes[at:min(at+900, until)]); err != nil {
				return err
			}
		}
		if until < p.offer.info.Size {
			return r.Close()
		}
		_, err = r.Finish()
		return p.ack(40, err)
	}
}

func (p *play) free() (err error) {
	for err == nil && p.store.Leaving() > 0 {
		err = p.store.Free(func(int) error { return nil })
	}
	return err
}

func (p *play) steps() []func() error {
	return []func() error{
		p.open, p.take(10), p.take(20), p.take(30), p.free, p.receive(2500), p.open, p.receive(4000), p.receive(p.offer.info.Size), p.take(50), p.open,
	}
}

// check opens the remaining files. Acknowledged snapshots are there, all listed ones are valid,
// only a transfer may be incomplete, and the store works.
func (p *play) check(left vfs.FS) error {
	after := play{cfg: p.cfg, offer: p.offer}
	after.cfg.FS = left
	if err := after.open(); err != nil {
		return err
	}
	if newest, ok := after.store.Newest(); p.acked > 0 && (!ok || newest.Base.ID.Index < p.acked) {
		return fmt.Errorf("newest is %v, acknowledged was %d", newest.Base.ID, p.acked)
	}
	if err := errors.Join(after.whole(), after.free()); err != nil {
		return err
	}
	names, err := left.ReadDir(p.cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, name := range names {
		if bytes.HasSuffix([]byte(name), []byte(tempSuffix)) || bytes.HasSuffix([]byte(name), []byte(brokenSuffix)) {
			return fmt.Errorf("%s is left", name)
		}
	}
	for _, step := range []func() error{after.receive(p.offer.info.Size), after.take(60), after.open, after.whole} {
		if err := step(); err != nil {
			return err
		}
	}
	return after.store.Close()
}

func (p *play) whole() error {
	for _, info := range p.store.List() {
		want := p.offer.state
		if index := info.Base.ID.Index; index != 40 {
			want = stateAt(index)
		}
		sessions, state, err := content(p.store, info)
		if err != nil || !bytes.Equal(state, want) || string(sessions) != "sessions" {
			return fmt.Errorf("%v: %d bytes, %w", info.Base.ID, len(state), err)
		}
	}
	return nil
}

// TestPowerCutAnywhere cuts the power before each operation, in many ways. Acknowledged snapshots
// survive, and from the first one on there is always a complete one.
func TestPowerCutAnywhere(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	fault := vfstest.NewFault(mem)
	fault.SetFree(10 << 30)
	p := newPlay(t, fault)
	cuts := []vfstest.Crash{vfstest.LoseAll(), vfstest.KeepAll(), {KeepName: 1, KeepBlock: 1, DestroyPage: 0.5, Garbage: 0.5}}
	for seed := range uint64(8) {
		cuts = append(cuts, vfstest.RandomCrash(seed))
	}
	counts := map[vfstest.Op]int{}
	fault.Before(func(op vfstest.Op, name string) {
		counts[op]++
		if op == vfstest.OpRead || op == vfstest.OpOpen || op == vfstest.OpReadDir { // these change nothing
			return
		}
		for _, cut := range cuts {
			if err := p.check(mem.Crash(cut)); err != nil {
				t.Fatalf("power cut before %v %d of %s, seed %d: %v", op, counts[op], name, cut.Seed, err)
			}
		}
	})
	for i, step := range p.steps() {
		if err := step(); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
	}
	for _, op := range []vfstest.Op{vfstest.OpCreate, vfstest.OpWrite, vfstest.OpTruncate, vfstest.OpSync, vfstest.OpSyncDir, vfstest.OpMkdir, vfstest.OpRemove, vfstest.OpRename} {
		if counts[op] == 0 {
			t.Errorf("the run had no %v", op)
		}
	}
}

// TestErrorAnywhere makes each operation fail once. The failed step leaves nothing incomplete,
// harms no other snapshot, and succeeds when repeated.
func TestErrorAnywhere(t *testing.T) {
	t.Parallel()
	for op := range vfstest.OpEnd {
		for _, effect := range []vfstest.Effect{vfstest.Fail, vfstest.Short, vfstest.Drop} {
			if effect == vfstest.Short && op != vfstest.OpWrite || effect == vfstest.Drop && op != vfstest.OpSync {
				continue
			}
			for n := 1; errorAt(t, op, n, effect); n++ {
			}
		}
	}
}

// errorAt plays a run with one fault and reports whether it occurred.
func errorAt(t *testing.T, op vfstest.Op, n int, effect vfstest.Effect) bool {
	mem := vfs.NewMem()
	fault := vfstest.NewFault(mem)
	fault.SetFree(10 << 30)
	p := newPlay(t, fault)
	fault.Inject(op, n, effect, syscall.ENOSPC)
	for i, step := range p.steps() {
		err := step()
		if err == nil {
			continue
		}
		where := fmt.Sprintf("%v %d with effect %d, step %d", op, n, effect, i)
		if !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("%s: %v", where, err)
		}
		if p.store != nil {
			if err := p.whole(); err != nil {
				t.Fatalf("%s: afterwards %v", where, err)
			}
			left, held := files(t, p.cfg, tempSuffix), files(t, p.cfg, snapshotSuffix)
			if (len(left) != p.store.Leaving() || len(held) != len(p.store.List())) && op != vfstest.OpRemove {
				t.Fatalf("%s: left over %v, and %v of %d snapshots", where, left, held, len(p.store.List()))
			}
		}
		if err := step(); err != nil {
			t.Fatalf("%s: tried again: %v", where, err)
		}
	}
	for _, cut := range []vfstest.Crash{vfstest.LoseAll(), vfstest.KeepAll()} {
		if err := p.check(mem.Crash(cut)); err != nil {
			t.Fatalf("%v %d with effect %d: %v", op, n, effect, err)
		}
	}
	if newest, ok := p.store.Newest(); !ok || newest.Base.ID.Index != 50 {
		t.Fatalf("%v %d with effect %d: newest is %v", op, n, effect, newest.Base.ID)
	}
	return fault.Injected() > 0
}

// TestDiskFullForLong makes all writes fail. Each step fails, frees its space, and leaves the last
// snapshot intact.
func TestDiskFullForLong(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	fault := vfstest.NewFault(mem)
	fault.SetFree(10 << 30)
	p := newPlay(t, fault)
	full, written := false, 0
	fault.InjectIf(vfstest.OpWrite, func() bool { // halfway through each file
		written++
		return full && written > 2
	}, vfstest.Short, syscall.ENOSPC)
	for _, step := range []func() error{p.open, p.take(10), p.take(20)} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	before := fmt.Sprint(files(t, p.cfg, ""))
	full = true
	for range 5 {
		for _, step := range []func() error{p.take(30), p.receive(p.offer.info.Size)} {
			written = 0
			if err := step(); !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("on a full disk: %v", err)
			}
			if after := fmt.Sprint(files(t, p.cfg, "")); after != before {
				t.Fatalf("files %s, before %s", after, before)
			}
		}
	}
	full = false
	for _, step := range []func() error{p.whole, p.take(30), p.receive(p.offer.info.Size), p.whole} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestDataLostByFailedSync simulates a failed sync after which the data can be read but is never
// written. The next run must not rely on it, not even after writing it again.
func TestDataLostByFailedSync(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	fault := vfstest.NewFault(mem)
	fault.SetFree(10 << 30)
	p := newPlay(t, fault)
	fault.Inject(vfstest.OpSync, 1, vfstest.Drop, syscall.EIO)
	fault.Inject(vfstest.OpRemove, 1, vfstest.Fail, syscall.EIO)
	if err := p.open(); err != nil {
		t.Fatal(err)
	}
	if err := p.receive(p.offer.info.Size)(); !errors.Is(err, syscall.EIO) || fault.Injected() != 2 {
		t.Fatalf("%v, %d faults", err, fault.Injected())
	}
	next := newPlay(t, struct{ vfs.FS }{mem}) // without the optional methods
	for _, step := range []func() error{next.open, next.receive(p.offer.info.Size), next.whole} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	if err := next.check(mem.Crash(vfstest.LoseAll())); err != nil {
		t.Fatal(err)
	}
}

// TestNameLostByFailedSync makes the directory sync after a rename fail, and also the deletion of
// the file. The next run must sync the directory before it lists the snapshot.
func TestNameLostByFailedSync(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	fault := vfstest.NewFault(mem)
	fault.SetFree(10 << 30)
	p := newPlay(t, fault)
	if err := p.open(); err != nil {
		t.Fatal(err)
	}
	if err := p.store.MakeDir(); err != nil {
		t.Fatal(err)
	}
	fault.Inject(vfstest.OpSyncDir, 1, vfstest.Fail, syscall.EIO)
	fault.Inject(vfstest.OpRemove, 1, vfstest.Fail, syscall.EIO)
	if err := p.take(10)(); !errors.Is(err, syscall.EIO) || fault.Injected() != 2 || len(p.store.List()) != 0 {
		t.Fatalf("%v, %d faults, %d snapshots", err, fault.Injected(), len(p.store.List()))
	}
	next := newPlay(t, mem)
	if err := next.open(); err != nil || len(next.store.List()) != 1 {
		t.Fatalf("%v, %d snapshots", err, len(next.store.List()))
	}
	next.acked = 10
	if err := next.check(mem.Crash(vfstest.LoseAll())); err != nil {
		t.Fatal(err)
	}
}

// TestNameInDoubtIsSyncedByClose: after a clean end, the next process relies on all names without a
// sync.
func TestNameInDoubtIsSyncedByClose(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	fault := vfstest.NewFault(mem)
	p := newPlay(t, fault)
	if err := p.open(); err != nil {
		t.Fatal(err)
	}
	if err := p.store.MakeDir(); err != nil {
		t.Fatal(err)
	}
	fault.Inject(vfstest.OpSyncDir, 1, vfstest.Fail, syscall.EIO)
	fault.InjectIf(vfstest.OpRemove, func() bool { return true }, vfstest.Fail, syscall.EIO)
	if err := p.take(10)(); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	if err := p.store.Close(); err != nil {
		t.Fatal(err)
	}
	p.acked = 10
	if err := p.check(mem.Crash(vfstest.LoseAll())); err != nil {
		t.Fatal(err)
	}
}

// TestQuickOpen: a store without snapshots changes nothing, and one that was closed well syncs
// nothing.
func TestQuickOpen(t *testing.T) {
	t.Parallel()
	fault := vfstest.NewFault(vfs.NewMem())
	var did []vfstest.Op
	fault.Before(func(op vfstest.Op, _ string) {
		if op != vfstest.OpRead && op != vfstest.OpOpen && op != vfstest.OpReadDir {
			did = append(did, op)
		}
	})
	p := newPlay(t, fault)
	p.cfg.SettledLater = true
	settled := func(clean bool) {
		t.Helper()
		if err := p.open(); err != nil {
			t.Fatal(err)
		}
		if err := p.store.Settle(clean); err != nil {
			t.Fatal(err)
		}
	}
	settled(false)
	if len(did) > 0 {
		t.Errorf("a new store began with %v", did)
	}
	if err := p.take(10)(); err != nil {
		t.Fatal(err)
	}
	did = nil
	settled(true)
	if len(did) > 0 || len(p.store.List()) != 1 {
		t.Errorf("after a clean end it began with %v and %d snapshots", did, len(p.store.List()))
	}
	settled(false)
	if want := []vfstest.Op{vfstest.OpSyncDir, vfstest.OpSyncDir}; !slices.Equal(did, want) {
		t.Errorf("after a crash it began with %v, want %v", did, want)
	}
}
