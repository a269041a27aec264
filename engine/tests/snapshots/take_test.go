package snapshots

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// taken waits until a node has taken this many snapshots.
func taken(c *testbed.Cluster, id codec.NodeID, n uint64) engine.SnapshotMetrics {
	c.T.Helper()
	testbed.Until(c.T, fmt.Sprintf("node %d to take %d snapshots", id, n), func() bool { return c.Nodes[id].Metrics().Snapshots.Taken >= n })
	return c.Nodes[id].Metrics().Snapshots
}

func TestSnapshotPolicies(t *testing.T) {
	for name, policy := range map[string]engine.SnapshotPolicy{
		"entries":  {Entries: 20},
		"bytes":    {Bytes: 10 << 10},
		"interval": {Interval: 20 * time.Millisecond},
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			o, _ := testbed.Kept(testbed.Options{Nodes: 1, Memory: true, Adjust: func(cfg *engine.Config) { cfg.Snapshot, cfg.Keep = policy, engine.LogKeep{Entries: 5} }})
			c := testbed.Start(t, o)
			for n := range 100 {
				c.Propose(fmt.Sprint(n, strings.Repeat(".", 1000)))
			}
			m := taken(c, 1, 1)
			if name != "interval" { // one that is written while others are due stands for them
				m = taken(c, 1, 2)
			}
			if m.Newest.Index < 20 && name == "entries" || m.Purged.Index > m.Newest.Index-5 || m.Newest.Index > 5 && m.Purged.Index < m.Newest.Index-6 {
				t.Errorf("%+v", m)
			}
		})
	}
}

// TestTriggerMissedDuringASnapshot: a snapshot that a caller or the policy requests while another
// one is written is taken afterwards. Entries are applied meanwhile.
func TestTriggerMissedDuringASnapshot(t *testing.T) {
	testbed.Virtually(t, testTriggerMissedDuringASnapshot)
}

func testTriggerMissedDuringASnapshot(t *testing.T) {
	o, machines := testbed.Kept(testbed.Options{Nodes: 1, Adjust: func(cfg *engine.Config) { testbed.ManualSnapshots(cfg); cfg.Snapshot.Entries = 1000 }})
	c := testbed.Start(t, o)
	hold := make(chan struct{})
	machines[1].HooksMu.Lock()
	machines[1].Hold = hold
	machines[1].HooksMu.Unlock()
	type answer struct {
		id  codec.LogID
		err error
	}
	ask := func() chan answer {
		reply := make(chan answer, 1)
		go func() {
			id, err := c.Nodes[1].Trigger().Snapshot(t.Context())
			reply <- answer{id, err}
		}()
		return reply
	}
	first := c.Propose("in the first").LogID
	one := ask()
	testbed.Until(t, "the first to begin", func() bool { return c.Nodes[1].Metrics().Snapshots.Taking })
	second := c.Propose("in the second").LogID // applied and answered while it is written
	two := ask()
	synctest.Wait() // the second one waits
	close(hold)
	if got := <-one; got.err != nil || got.id != first {
		t.Fatalf("the first snapshot ends with %v, %v, want %v", got.id, got.err, first)
	}
	if got := <-two; got.err != nil || got.id != second {
		t.Fatalf("the second snapshot ends with %v, %v, want %v", got.id, got.err, second)
	}

	hold = make(chan struct{})
	machines[1].HooksMu.Lock()
	machines[1].Hold = hold
	machines[1].HooksMu.Unlock()
	c.Propose("x")
	one = ask()
	testbed.Until(t, "the third to begin", func() bool { return c.Nodes[1].Metrics().Snapshots.Taking })
	for range 10 {
		if _, err := c.Nodes[1].ProposeBatch(t.Context(), make([][]byte, 100)); err != nil {
			t.Fatal(err)
		}
	}
	close(hold)
	<-one
	if m := taken(c, 1, 4); m.Newest.Index < second.Index+1000 {
		t.Fatalf("after a thousand entries during the third snapshot: %+v", m)
	}
}

// TestSnapshotHoldsExactlyItsEntries: entries that are applied while a snapshot is written are not
// in it.
func TestSnapshotHoldsExactlyItsEntries(t *testing.T) {
	testbed.Virtually(t, testSnapshotHoldsExactlyItsEntries)
}

func testSnapshotHoldsExactlyItsEntries(t *testing.T) {
	o, machines := testbed.Kept(testbed.Options{Nodes: 1, Adjust: testbed.ManualSnapshots})
	c := testbed.Start(t, o)
	c.Propose("first")
	stop := make(chan struct{})
	load := make(chan error, 1)
	go func() {
		for {
			select {
			case <-stop:
				load <- nil
				return
			default:
			}
			if _, err := c.Nodes[1].Propose(t.Context(), []byte("x")); err != nil {
				load <- err
				return
			}
		}
	}()
	for range 20 {
		dir := t.TempDir()
		at, err := c.Nodes[1].Export(t.Context(), dir)
		if err != nil {
			t.Fatal(err)
		}
		r, err := engine.OpenExport(dir)
		if err != nil {
			t.Fatal(err)
		}
		if info := r.Info(); info.Base.ID != at || info.Base.Membership.ID.Index == 0 {
			t.Fatalf("newest snapshot %+v, want %v with its membership", info, at)
		}
		in, err := testbed.ReadRegister(r)
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
		if n := len(in.IDs); in.IDs[n-1] != at || in.Hashes[n-1] != machines[1].Await(t, n) {
			t.Fatalf("the snapshot of %v holds %d entries up to %v", at, n, in.IDs[n-1])
		}
	}
	close(stop)
	if err := <-load; err != nil {
		t.Fatal(err)
	}
}

// TestSnapshotThatFails changes neither the state nor older snapshots, and the next one succeeds.
func TestSnapshotThatFails(t *testing.T) { testbed.Virtually(t, testSnapshotThatFails) }

func testSnapshotThatFails(t *testing.T) {
	var full atomic.Bool
	disk := vfstest.NewFault(vfs.NewMem())
	disk.InjectIf(vfstest.OpWrite, full.Load, vfstest.Fail, syscall.ENOSPC)
	o, machines := testbed.Kept(testbed.Options{Nodes: 1, Memory: true, Adjust: func(cfg *engine.Config) {
		testbed.ManualSnapshots(cfg)
		cfg.SnapshotFS, cfg.SnapshotDir = disk, "/snapshots"
	}})
	c := testbed.Start(t, o)
	c.Propose("a")
	old := c.Snapshot(1)
	broken := errors.New("no state today")
	for n, fault := range []struct {
		set, unset func()
		want       error
	}{
		{func() { full.Store(true) }, func() { full.Store(false) }, syscall.ENOSPC},
		{func() { machines[1].Failing = broken }, func() { machines[1].Failing = nil }, broken},
		{func() { machines[1].Panics = true }, func() { machines[1].Panics = false }, nil},
	} {
		c.Propose("b")
		machines[1].HooksMu.Lock()
		fault.set()
		machines[1].HooksMu.Unlock()
		_, err := c.Nodes[1].Trigger().Snapshot(t.Context())
		if err == nil || fault.want != nil && !errors.Is(err, fault.want) {
			t.Fatalf("fault %d: the snapshot ends with %v, want %v", n, err, fault.want)
		}
		m := c.Nodes[1].Metrics().Snapshots
		if m.Failed != uint64(n+1) || m.Newest != old || m.Purged != old {
			t.Fatalf("fault %d: %+v, want the snapshot of %v", n, m, old)
		}
		if names, err := disk.ReadDir("/snapshots/1"); err != nil || len(names) > 2 {
			t.Fatalf("fault %d: files %v, %v", n, names, err)
		}
		machines[1].HooksMu.Lock()
		fault.unset()
		machines[1].HooksMu.Unlock()
		old = c.Snapshot(1)
	}
	c.Agree(4)
}

// TestSnapshotIsTriedAgain by the policy, without a call, after a pause.
func TestSnapshotIsTriedAgain(t *testing.T) { testbed.Watched(t, testSnapshotIsTriedAgain) }

func testSnapshotIsTriedAgain(t *testing.T) {
	o, machines := testbed.Kept(testbed.Options{Nodes: 1, Memory: true, Adjust: func(cfg *engine.Config) { testbed.ManualSnapshots(cfg); cfg.Snapshot.Entries = 10 }})
	c := testbed.Start(t, o)
	machines[1].HooksMu.Lock()
	machines[1].Failing = errors.New("not now")
	machines[1].HooksMu.Unlock()
	for range 20 {
		c.Propose("x")
	}
	testbed.Until(t, "the first attempt", func() bool { return c.Nodes[1].Metrics().Snapshots.Failed > 0 })
	for range 100 {
		c.Propose("y")
	}
	if failed := c.Nodes[1].Metrics().Snapshots.Failed; failed > 3 {
		t.Fatalf("%d attempts in a moment", failed)
	}
	machines[1].HooksMu.Lock()
	machines[1].Failing = nil
	machines[1].HooksMu.Unlock()
	taken(c, 1, 1)
}

// TestCloseEndsASnapshot that is being written.
func TestCloseEndsASnapshot(t *testing.T) {
	t.Parallel() // in real time, since the endless snapshot never waits
	o, machines := testbed.Kept(testbed.Options{Nodes: 1, Adjust: testbed.ManualSnapshots})
	c := testbed.Start(t, o)
	c.Propose("x")
	machines[1].Endless = true
	ended := make(chan error, 1)
	node := c.Nodes[1]
	go func() {
		_, err := node.Trigger().Snapshot(t.Context())
		ended <- err
	}()
	testbed.Until(t, "the snapshot to begin", func() bool { return node.Metrics().Snapshots.Taking })
	c.Close(1)
	if err := <-ended; !errors.Is(err, engine.ErrStopped) {
		t.Fatalf("the snapshot ends with %v, want %v", err, engine.ErrStopped)
	}
	c.Open(1)
	c.Propose("y")
	c.Agree(2)
	if names, err := os.ReadDir(filepath.Join(c.Dir, "1", "snapshots", "1")); err != nil || len(names) > 0 {
		t.Fatalf("files %v, %v, want none", names, err)
	}
}

// TestDamagedSnapshotGivesWayToTheOneBefore, which the log still covers.
func TestDamagedSnapshotGivesWayToTheOneBefore(t *testing.T) {
	testbed.Virtually(t, testDamagedSnapshotGivesWayToTheOneBefore)
}

func testDamagedSnapshotGivesWayToTheOneBefore(t *testing.T) {
	o, machines := testbed.Kept(testbed.Options{Nodes: 1, Adjust: func(cfg *engine.Config) { testbed.ManualSnapshots(cfg); cfg.Keep = engine.LogKeep{Entries: 1000} }})
	c := testbed.Start(t, o)
	for n := range 9 {
		c.Propose(fmt.Sprint("old", n))
	}
	c.Snapshot(1)
	for n := range 9 {
		c.Propose(fmt.Sprint("new", n)) // the index grows from one digit to two: names sort by number
	}
	at := c.Snapshot(1)
	newestID := c.Nodes[1].Metrics().Snapshots.Newest
	c.Close(1)
	dir := filepath.Join(c.Dir, "1", "snapshots", "1")
	names, err := os.ReadDir(dir)
	if err != nil || len(names) != 2 || newestID != at {
		t.Fatalf("files %v, %v, newest %v", names, err, newestID)
	}
	newest := filepath.Join(dir, names[1].Name())
	b, err := os.ReadFile(newest)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/2] ^= 1
	if err := os.WriteFile(newest, b, 0o600); err != nil {
		t.Fatal(err)
	}
	c.Open(1)
	c.Propose("x")
	c.Agree(19)
	if machines[1].Restores != 1 {
		t.Errorf("%d states were restored, want 1", machines[1].Restores)
	}
	if m := c.Nodes[1].Metrics().Snapshots; m.Newest.Index >= at.Index {
		t.Errorf("started from %v, want from before %v", m.Newest, at)
	}
	if _, err := os.Stat(newest + ".1.broken"); err != nil {
		t.Errorf("the damaged file was not kept: %v", err)
	}
}

func TestPurgeByHand(t *testing.T) { testbed.Virtually(t, testPurgeByHand) }

func testPurgeByHand(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, Adjust: func(cfg *engine.Config) { testbed.ManualSnapshots(cfg); cfg.Keep = engine.LogKeep{Entries: 1000} }})
	c := testbed.Start(t, o)
	for n := range 50 {
		c.Propose(fmt.Sprint(n))
	}
	at := c.Snapshot(1)
	if m := c.Nodes[1].Metrics().Snapshots; !m.Purged.IsZero() {
		t.Fatalf("purged up to %v although all is to be kept", m.Purged)
	}
	if err := c.Nodes[1].Trigger().Purge(t.Context(), 20); err != nil {
		t.Fatal(err)
	}
	if m := c.Nodes[1].Metrics().Snapshots; m.Purged.Index != 20 {
		t.Fatalf("purged up to %v, want 20", m.Purged)
	}
	if err := c.Nodes[1].Trigger().Purge(t.Context(), 20); !errors.Is(err, engine.ErrNothingToPurge) {
		t.Fatalf("the same again: %v, want %v", err, engine.ErrNothingToPurge)
	}
	c.Propose("x")
	if err := c.Nodes[1].Trigger().Purge(t.Context(), at.Index+1); err != nil {
		t.Fatal(err)
	}
	if m := c.Nodes[1].Metrics().Snapshots; m.Purged != at {
		t.Fatalf("purged up to %v, want no further than the snapshot of %v", m.Purged, at)
	}
	entries, err := testbed.ReadAll(t.Context(), c.Nodes[1], at.Index+1, 0)
	if err != nil || len(entries) != 1 {
		t.Fatalf("%d entries behind the snapshot, %v", len(entries), err)
	}
	c.Close(1)
	c.Open(1)
	c.Propose("y")
	c.Agree(52)
}

func TestSnapshotDirBelongsToOneNode(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		dir := t.TempDir()
		o, machines := testbed.Kept(testbed.Options{Nodes: 1, Memory: true, Adjust: func(cfg *engine.Config) { testbed.ManualSnapshots(cfg); cfg.SnapshotDir = dir }})
		c := testbed.Start(t, o)
		c.Propose("x")
		c.Snapshot(1)
		log := engine.MemoryLog()
		_, err := engine.Open(engine.Config{
			NodeID: 2, ClusterID: "test", Log: log, Transport: c.Net.Transport(2, "test", log.Incarnation()), SnapshotDir: dir,
		}, machines[1])
		if !errors.Is(err, vfs.ErrLocked) {
			t.Fatalf("a second node in the directory: %v, want %v", err, vfs.ErrLocked)
		}
		c.Close(1)
		log = engine.MemoryLog()
		_, err = engine.Open(engine.Config{
			NodeID: 1, ClusterID: "other", Log: log, Transport: c.Net.Transport(1, "other", log.Incarnation()), SnapshotDir: dir,
		}, machines[1])
		if err == nil || !strings.Contains(err.Error(), "test") {
			t.Fatalf("a node of another cluster in the directory: %v", err)
		}
	})
}

// TestLogShrinksOnDisk: a purge frees disk space, except for SpareBytes, also after a restart.
// Entries that other nodes have remain available.
func TestLogShrinksOnDisk(t *testing.T) { testbed.Virtually(t, testLogShrinksOnDisk) }

func testLogShrinksOnDisk(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) {
		testbed.Still(cfg)
		cfg.SegmentBytes, cfg.RecentBytesMax, cfg.SpareBytes = 64<<10, 64<<10, 128<<10
	}})
	c := testbed.Start(t, o)
	size := func(id codec.NodeID) (n int64) {
		err := filepath.WalkDir(filepath.Join(c.Configs[id].Dir, "wal"), func(_ string, d os.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				var info os.FileInfo
				if info, err = d.Info(); err == nil {
					n += info.Size()
				}
			}
			if errors.Is(err, os.ErrNotExist) {
				err = nil // it was removed meanwhile
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	batch := make([][]byte, 100)
	for i := range batch {
		batch[i] = []byte(strings.Repeat("x", 1000))
	}
	for range 30 {
		if _, err := c.Leader().ProposeBatch(t.Context(), batch); err != nil {
			t.Fatal(err)
		}
	}
	c.Agree(3000)
	for id := range c.Nodes {
		before := size(id)
		if before < 3_000_000 {
			t.Fatalf("node %d: the log has %d bytes, want those of 3000 entries", id, before)
		}
		c.Purge(id)
		testbed.Until(t, fmt.Sprintf("node %d to give back space", id), func() bool { return size(id) < before/8 })
	}
	for id := range c.Configs {
		c.Close(id)
	}
	for id := range c.Configs {
		c.Open(id)
	}
	c.Propose("after the restart")
	c.Agree(3001)
}

func TestSnapshotsAreWrittenAtTheirRate(t *testing.T) {
	testbed.Virtually(t, testSnapshotsAreWrittenAtTheirRate)
}

func testSnapshotsAreWrittenAtTheirRate(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, Memory: true, Adjust: func(cfg *engine.Config) {
		testbed.ManualSnapshots(cfg)
		cfg.SnapshotChunkBytes, cfg.SnapshotWriteBytesPerSecond = 4<<10, 200<<10
	}})
	c := testbed.Start(t, o)
	c.Fill(200)
	began := time.Now()
	c.Snapshot(1)
	if took, bytes := time.Since(began), c.Nodes[1].Metrics().Snapshots.NewestBytes; took < 800*time.Millisecond || bytes < 200_000 {
		t.Fatalf("%d bytes took %v at 204800 a second", bytes, took)
	}
}

// TestOldSnapshotsGiveBackTheirSpace: a removed snapshot frees its space, a large one in steps.
func TestOldSnapshotsGiveBackTheirSpace(t *testing.T) {
	testbed.Virtually(t, testOldSnapshotsGiveBackTheirSpace)
}

func testOldSnapshotsGiveBackTheirSpace(t *testing.T) {
	dir := t.TempDir()
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, Adjust: func(cfg *engine.Config) {
		testbed.ManualSnapshots(cfg)
		cfg.SnapshotDir, cfg.SnapshotWriteBytesPerSecond = dir, -1
	}})
	c := testbed.Start(t, o)
	state := strings.Repeat("0123456789abcdef", (16<<20)/16/8)
	for range 9 {
		c.Propose(state)
	}
	for range 4 {
		c.Propose("more")
		c.Snapshot(1)
	}
	testbed.Until(t, "all but two files to go", func() bool {
		names, err := os.ReadDir(filepath.Join(dir, "1"))
		if err != nil {
			t.Fatal(err)
		}
		return len(names) == 2
	})
}

func TestSnapshotsAreReadAtTheirRate(t *testing.T) {
	testbed.Virtually(t, testSnapshotsAreReadAtTheirRate)
}

func testSnapshotsAreReadAtTheirRate(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, Adjust: func(cfg *engine.Config) {
		testbed.ManualSnapshots(cfg)
		cfg.SnapshotChunkBytes, cfg.SnapshotReadBytesPerSecond = 4<<10, 200<<10
	}})
	c := testbed.Start(t, o)
	c.Fill(200)
	c.Snapshot(1)
	bytes := c.Nodes[1].Metrics().Snapshots.NewestBytes
	c.Close(1)
	began := time.Now()
	c.Open(1)
	testbed.Until(t, "the state to be restored", func() bool { return !c.Nodes[1].Metrics().Snapshots.Installing })
	if took := time.Since(began); took < 800*time.Millisecond || bytes < 200_000 {
		t.Fatalf("%d bytes took %v at 204800 a second", bytes, took)
	}
}
