package hosts

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal/vfs"
)

// writers counts the states that are written at the same time.
type writers struct{ now, most atomic.Int32 }

// slowWriter is a state machine whose snapshots take a second, or until it is released.
type slowWriter struct {
	testbed.Blob
	all     *writers
	release chan struct{} // nil: after a second
	started bool
}

type slowSource struct{ *slowWriter }

func (s *slowWriter) Snapshot() (engine.SnapshotSource, error) {
	if !s.started {
		s.started = true
		return s.Blob.Snapshot() // the empty state
	}
	return slowSource{s}, nil
}

func (s slowSource) Close() error { return nil }

func (s slowSource) WriteTo(w io.Writer) (int64, error) {
	if s.release != nil {
		<-s.release
		n, err := w.Write([]byte("late"))
		return int64(n), err
	}
	now := s.all.now.Add(1)
	defer s.all.now.Add(-1)
	s.all.most.Store(max(now, s.all.most.Load()))
	time.Sleep(time.Second) // virtual
	n, err := w.Write([]byte("state"))
	return int64(n), err
}

// soleHost opens a host whose groups have it as their only member. open returns once a group has
// applied an entry.
func soleHost(t *testing.T, cfg engine.HostConfig) (h *engine.Host, open func(engine.GroupID, engine.StateMachine) *engine.Raft) {
	t.Helper()
	cfg.NodeID, cfg.ClusterID = 1, "test"
	if cfg.Dir != "" {
		cfg.Listen, cfg.SegmentBytes = "127.0.0.1:0", 64<<10
	} else {
		cfg.Log = engine.MemoryLog()
		cfg.Transport = netio.NewNetwork().Transport(1, "test", cfg.Log.Incarnation())
	}
	cfg.Config = testbed.PlaceAlone(t, cfg.Config)
	h, err := engine.OpenHost(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := h.Close(); err != nil {
			t.Error(err)
		}
	})
	return h, func(group engine.GroupID, sm engine.StateMachine) *engine.Raft {
		t.Helper()
		r, err := h.Open(group, engine.GroupConfig{}, sm)
		if err == nil {
			if err = r.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: h.Addr()})); errors.Is(err, engine.ErrInitialized) {
				return r
			}
		}
		if err == nil {
			_, err = r.WaitLeader(t.Context())
		}
		if err == nil {
			_, err = r.Propose(t.Context(), []byte("x"))
		}
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
}

// A host writes a few snapshots at a time. State machines that block don't keep out the others.
func TestSnapshotsTakeTurns(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		_, open := soleHost(t, engine.HostConfig{})
		var all writers
		release := make(chan struct{})
		var taking, blocked sync.WaitGroup
		take := func(r *engine.Raft, g *sync.WaitGroup) {
			g.Go(func() {
				if _, err := r.Trigger().Snapshot(t.Context()); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		const slots = 4
		for group := range engine.GroupID(slots) {
			take(open(group+1, &slowWriter{all: &all, release: release}), &blocked)
		}
		for group := range engine.GroupID(3 * slots) {
			take(open(100+group, &slowWriter{all: &all}), &taking)
		}
		began := time.Now()
		taking.Wait()
		if most, took := all.most.Load(), time.Since(began); most != slots || took > 20*time.Second {
			t.Errorf("%d snapshots at the same time, the last after %v; want %d, at most 20 s", most, took, slots)
		}
		close(release)
		blocked.Wait()
	})
}

// A group that rests keeps its entries by its own policy. It purges them when the log has too many
// for all groups, or when it has to copy them to free a file.
func TestLogAsksForSnapshots(t *testing.T) {
	t.Parallel()
	for what, limit := range map[string]int64{"the limit is reached": 512 << 10, "a file is freed": -1} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			h, open := soleHost(t, engine.HostConfig{LogBytesMax: limit, Config: engine.Config{Dir: t.TempDir(), SpareBytes: -1, Keep: engine.LogKeep{Bytes: 1}}})
			write := func(r *engine.Raft) {
				t.Helper()
				if _, err := r.Propose(t.Context(), make([]byte, 10<<10)); err != nil {
					t.Fatal(err)
				}
			}
			rests, busy := open(1, &testbed.Blob{}), open(2, &testbed.Blob{})
			for range 30 {
				write(rests)
			}
			testbed.Until(t, "the resting group to purge its entries", func() bool {
				write(busy)
				if limit < 0 {
					if _, err := busy.Trigger().Snapshot(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				return rests.Metrics().Snapshots.Purged.Index > 20
			})
			if live := h.Metrics().WAL.LiveBytes; live > 1<<20 {
				t.Errorf("%d bytes of the log count", live)
			}
		})
	}
}

// A group has only its initial state before its first snapshot, and none after its removal.
func TestFilesOfGroups(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		dir, elsewhere := t.TempDir(), t.TempDir()
		h, open := soleHost(t, engine.HostConfig{Config: engine.Config{Dir: dir, SnapshotDir: elsewhere}})
		files := func(want int) {
			t.Helper()
			if names, err := os.ReadDir(elsewhere); err != nil || len(names) != 2+want {
				t.Errorf("%v, %v; want %d besides LOCK and the claim of the log", names, err, want)
			}
		}
		r := open(7, &testbed.Blob{})
		open(8, &testbed.Blob{})
		files(2)
		if _, err := r.Trigger().Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		files(4) // a directory, and the log digests of its snapshots
		if err := h.Remove(t.Context(), 7); err != nil {
			t.Fatal(err)
		}
		files(1)
		if _, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{NodeID: 2, ClusterID: "test", Dir: t.TempDir(), SnapshotDir: elsewhere, Listen: "127.0.0.1:0"}}); !errors.Is(err, vfs.ErrLocked) {
			t.Errorf("two hosts with one directory for snapshots: %v, want ErrLocked", err)
		}
	})
}

// TestInterruptedRemoval: a crash left the snapshots of a group that was removed from the log. The
// group never returns.
func TestInterruptedRemoval(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		dir, snapshots, copied := t.TempDir(), t.TempDir(), t.TempDir()
		h, open := soleHost(t, engine.HostConfig{Config: engine.Config{Dir: dir, SnapshotDir: snapshots}})
		if _, err := open(7, &testbed.Blob{}).Trigger().Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		group := filepath.Join(snapshots, "7")
		if err := os.CopyFS(copied, os.DirFS(group)); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(h.Remove(t.Context(), 7), h.Close(), os.CopyFS(group, os.DirFS(copied))); err != nil {
			t.Fatal(err)
		}
		soleHost(t, engine.HostConfig{Config: engine.Config{Dir: dir, SnapshotDir: snapshots}})
		if _, err := os.Stat(group); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the snapshots are still there: %v", err)
		}
	})
}

// Groups restore their snapshots in turns too. One that waits for its turn can be closed, and its
// neighbours work.
func TestRestoresTakeTurns(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		dir := t.TempDir()
		h, open := soleHost(t, engine.HostConfig{Config: engine.Config{Dir: dir}})
		const slots, groups = 4, 6
		for group := range engine.GroupID(groups) {
			if _, err := open(group+1, &testbed.Blob{}).Trigger().Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if err := h.Close(); err != nil {
			t.Fatal(err)
		}
		_, open = soleHost(t, engine.HostConfig{Config: engine.Config{Dir: dir}})
		var reading atomic.Int32
		release := make(chan struct{})
		var rafts []*engine.Raft
		for group := range engine.GroupID(groups) {
			var once sync.Once
			rafts = append(rafts, open(group+1, &testbed.Blob{Reading: func() {
				once.Do(func() { reading.Add(1) })
				<-release
			}}))
		}
		testbed.Until(t, "all slots to be taken", func() bool { return reading.Load() == slots })
		open(100, &testbed.Blob{})
		for _, r := range rafts {
			if r.Metrics().Snapshots.RestoredBytes > 0 {
				continue
			}
			if err := r.Close(); err != nil || reading.Load() != slots {
				t.Errorf("closing a group that waits: %v, with %d that restore", err, reading.Load())
			}
			break
		}
		close(release)
		testbed.Until(t, "the others to restore their states", func() bool { return reading.Load() == groups-1 })
	})
}

// A host that was away gets the snapshots of many groups from several others, which send more at a
// time than it receives.
func TestManyGroupsGetSnapshots(t *testing.T) { testbed.Virtually(t, testManyGroupsGetSnapshots) }

func testManyGroupsGetSnapshots(t *testing.T) {
	var groups []engine.GroupID
	for group := range engine.GroupID(12) {
		groups = append(groups, group+1)
	}
	h := testbed.StartHostsWith(t, func(c *engine.Config) {
		testbed.LongTimeouts(c)
		c.Keep, c.SnapshotChunkBytes = engine.LogKeep{Entries: -1}, 1<<10
	})
	machines := [3]map[engine.GroupID]*testbed.Blob{{}, {}, {}}
	open := func(i int) {
		for _, group := range groups {
			machines[i][group] = &testbed.Blob{}
			r, err := h.Hosts[i].Open(group, engine.GroupConfig{}, machines[i][group])
			if err != nil {
				t.Fatal(err)
			}
			h.Rafts[i][group] = r
		}
	}
	for i := range h.Hosts {
		open(i)
	}
	h.Initialize(groups...)
	for _, group := range groups {
		h.Write(0, group, "x")
	}
	if err := h.Hosts[2].Close(); err != nil {
		t.Fatal(err)
	}
	state := string(make([]byte, 100<<10))
	for _, group := range groups {
		h.Write(0, group, state)
		testbed.Until(t, "both hosts to apply it", func() bool {
			return len(machines[0][group].Get()) == len(state) && len(machines[1][group].Get()) == len(state)
		})
		for i := range 2 {
			if _, err := h.Rafts[i][group].Trigger().Snapshot(h.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	h.Open(2)
	open(2)
	for _, group := range groups {
		testbed.Until(t, "the host to get the state of each group", func() bool { return len(machines[2][group].Get()) == len(state) })
		if h.Rafts[2][group].Metrics().Snapshots.Installed == 0 {
			t.Errorf("group %d got its state without a snapshot", group)
		}
	}
}
