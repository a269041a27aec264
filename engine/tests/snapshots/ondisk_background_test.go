package snapshots

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
)

// gatedSync syncs in the background. Its syncs end when the test opens the gate, and make only the
// entries before StartSync durable.
type gatedSync struct {
	*adoptingRegister
	t       *testing.T
	gate    chan struct{}
	open    func()
	syncing atomic.Bool
	outcome func(engine.LogID) (engine.LogID, error) // nil for success
}

func newGatedSync(t *testing.T, disk *testbed.RegisterDisk) *gatedSync {
	s := &gatedSync{adoptingRegister: &adoptingRegister{}, t: t, gate: make(chan struct{})}
	s.DiskRegister = testbed.NewDiskRegister(disk)
	s.open = sync.OnceFunc(func() { close(s.gate) })
	return s
}

func (s *gatedSync) wantNoSync(call string) {
	if s.syncing.Load() {
		s.t.Errorf("%s was called during a sync", call)
	}
}

func (s *gatedSync) StartSync() (func() (engine.LogID, error), error) {
	s.wantNoSync("StartSync")
	s.syncing.Store(true)
	n, last := s.Len(), s.Last
	return func() (engine.LogID, error) {
		defer s.syncing.Store(false)
		<-s.gate
		if s.outcome != nil {
			return s.outcome(last)
		}
		s.Mu.Lock()
		defer s.Mu.Unlock()
		s.Disk.Mu.Lock()
		defer s.Disk.Mu.Unlock()
		s.Disk.IDs, s.Disk.Datas, s.Disk.Hashes = slices.Clone(s.IDs[:n]), slices.Clone(s.Datas[:n]), slices.Clone(s.Hashes[:n])
		return last, nil
	}, nil
}

func (s *gatedSync) Sync() (engine.LogID, error) {
	s.wantNoSync("Sync")
	return s.adoptingRegister.Sync()
}

func (s *gatedSync) Restore(r io.Reader) error {
	s.wantNoSync("Restore")
	return s.adoptingRegister.Restore(r)
}

func (s *gatedSync) Adopt(r io.Reader, at engine.LogID) error {
	s.wantNoSync("Adopt")
	return s.adoptingRegister.Adopt(r, at)
}

// gatedCluster has one node that syncs in the background. The others only have Sync.
type gatedCluster struct {
	*testbed.Cluster
	id engine.NodeID
	sm *gatedSync
}

func startGated(t *testing.T, nodes int, gated engine.NodeID) *gatedCluster {
	c, disks := &gatedCluster{id: gated}, map[engine.NodeID]*testbed.RegisterDisk{1: {}, 2: {}, 3: {}}
	c.Cluster = testbed.Start(t, testbed.Options{Nodes: nodes, Cables: true, Adjust: testbed.ManualSnapshots,
		Machine: func(id engine.NodeID) (engine.StateMachine, *testbed.Register) {
			sm := newGatedSync(t, disks[id])
			if id != gated {
				return sm.adoptingRegister, &sm.Register
			}
			c.sm = sm
			return sm, &sm.Register
		}})
	t.Cleanup(func() { c.sm.open() })
	return c
}

// beginSnapshot returns once the sync of a snapshot has begun.
func (c *gatedCluster) beginSnapshot() <-chan error {
	c.AwaitApplied()
	done, node := make(chan error, 1), c.Nodes[c.id]
	go func() { done <- testbed.Err(node.Trigger().Snapshot(c.T.Context())) }()
	testbed.Until(c.T, "the sync to begin", c.sm.syncing.Load)
	return done
}

func TestBackgroundSyncOutcomes(t *testing.T) {
	t.Parallel()
	for name, outcome := range map[string]func(engine.LogID) (engine.LogID, error){
		"error":      func(id engine.LogID) (engine.LogID, error) { return id, io.ErrShortWrite },
		"panic":      func(engine.LogID) (engine.LogID, error) { panic("torn") },
		"zero":       func(engine.LogID) (engine.LogID, error) { return engine.LogID{}, nil },
		"too little": func(id engine.LogID) (engine.LogID, error) { id.Index--; return id, nil },
	} {
		for _, closing := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", closing ", closing), func(t *testing.T) {
				testbed.Virtually(t, func(t *testing.T) {
					c := startGated(t, 1, 1)
					c.sm.outcome = outcome
					c.ProposeOnce("before")
					snapshot, node := c.beginSnapshot(), c.Nodes[1]
					c.ProposeOnce("meanwhile")
					if closing {
						go node.Close()
						time.Sleep(time.Minute)
					}
					c.sm.open()
					testbed.Within(t, "the end of the node", node.Done())
					if err := node.Close(); !errors.As(err, new(*engine.StateMachineError)) || <-snapshot == nil {
						t.Errorf("Close returned %v, want a StateMachineError, and an error for the snapshot", err)
					}
					if files, _ := filepath.Glob(filepath.Join(c.Configs[1].Dir, "snapshots", "1", "*.snapshot")); len(files) > 0 {
						t.Errorf("it wrote %v", files)
					}
					c.Open(1)
					c.Once(2)
				})
			})
		}
	}
}

func TestBackgroundSyncThatReportsTooMuch(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := startGated(t, 1, 1)
		c.sm.outcome = func(id engine.LogID) (engine.LogID, error) { id.Index += 1000; return id, nil }
		before := c.Propose("before").LogID
		snapshot := c.beginSnapshot()
		c.Propose("meanwhile")
		c.sm.open()
		if err, purged := <-snapshot, c.Nodes[1].Metrics().Purged; err != nil || purged.Index > before.Index {
			t.Errorf("purged up to %v, want at most %v; %v", purged, before, err)
		}
	})
}

func TestCloseDuringBackgroundSync(t *testing.T) {
	t.Parallel()
	for _, further := range []int{0, 1} {
		t.Run(fmt.Sprint(further, " further"), func(t *testing.T) {
			testbed.Virtually(t, func(t *testing.T) {
				c := startGated(t, 1, 1)
				state := engine.SessionState{ID: c.OpenSession(), Next: 2, Open: []uint64{1}}
				first := c.Retry(state, 1, "pay 5")
				c.beginSnapshot()
				c.Fill(further)
				time.AfterFunc(time.Minute, c.sm.open)
				c.Close(1)
				c.sm.wantNoSync("the end of Close")
				c.Open(1)
				if again := c.Retry(state, 1, "pay 5"); !bytes.Equal(again.Data, first.Data) {
					t.Errorf("the first answer was %q, the second is %q", first.Data, again.Data)
				}
				c.Once(1 + further)
			})
		})
	}
}

// TestCrashAroundBackgroundSync: the node starts from a copy of its files, made during the sync or
// after the purge.
func TestCrashAroundBackgroundSync(t *testing.T) {
	t.Parallel()
	for _, purged := range []bool{false, true} {
		t.Run(fmt.Sprint("purged ", purged), func(t *testing.T) {
			testbed.Virtually(t, func(t *testing.T) {
				c := startGated(t, 1, 1)
				state := engine.SessionState{ID: c.OpenSession(), Next: 3, Open: []uint64{1, 2}}
				c.Retry(state, 1, "before")
				snapshot := c.beginSnapshot()
				c.Retry(state, 2, "meanwhile")
				if purged {
					c.sm.open()
					<-snapshot
				}
				synctest.Wait()
				cfg, disk := c.Configs[1], c.sm.Disk
				ids, datas, hashes := disk.IDs, disk.Datas, disk.Hashes
				cfg.Dir = t.TempDir()
				if err := os.CopyFS(cfg.Dir, os.DirFS(c.Configs[1].Dir)); err != nil {
					t.Fatal(err)
				}
				c.sm.open()
				c.Close(1)
				c.Configs[1], disk.IDs, disk.Datas, disk.Hashes = cfg, ids, datas, hashes
				c.Open(1)
				c.Retry(state, 1, "before")
				c.Retry(state, 2, "meanwhile")
				c.Once(2)
			})
		})
	}
}

// TestFullDiskAfterBackgroundSync: the state is durable, but the sessions are not, so the log must
// stay.
func TestFullDiskAfterBackgroundSync(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := startGated(t, 1, 1)
		c.Close(1)
		cfg := c.Configs[1]
		q := &quota{dir: cfg.Dir}
		cfg.SnapshotFS = q
		c.Configs[1] = cfg
		c.Open(1)
		c.ProposeOnce("before")
		snapshot := c.beginSnapshot()
		q.bytes.Store(1)
		c.sm.open()
		if err, purged := <-snapshot, c.Nodes[1].Metrics().Purged; err == nil || purged.Index > 0 {
			t.Errorf("the snapshot returned %v, and the log is purged up to %v", err, purged)
		}
		q.bytes.Store(0)
		c.ProposeOnce("after")
		c.Purge(1)
		c.Close(1)
		c.Open(1)
		c.Once(2)
	})
}

// TestPeerWaitsForBackgroundSync: a peer needs a snapshot with the state while the leader syncs.
func TestPeerWaitsForBackgroundSync(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := startGated(t, 3, 1)
		c.sm.open()
		_, away := c.LeaveBehind(3)
		c.sm.gate = make(chan struct{})
		c.Propose("more")
		c.beginSnapshot()
		c.Open(away)
		time.Sleep(10 * time.Second)
		close(c.sm.gate)
		c.Once(4)
	})
}

// TestInstallDuringBackgroundSync: the older snapshot ends after the leader's has been installed.
func TestInstallDuringBackgroundSync(t *testing.T) {
	t.Parallel()
	for _, closing := range []bool{false, true} {
		t.Run(fmt.Sprint("closing ", closing), func(t *testing.T) {
			testbed.Virtually(t, func(t *testing.T) {
				c := startGated(t, 3, 3)
				c.ProposeOnce("before")
				c.beginSnapshot()
				c.Cables.Part([]engine.NodeID{1, 2}, []engine.NodeID{3})
				c.Fill(5)
				at := c.Purge(1)
				c.Cables.Heal()
				testbed.Until(t, "the snapshot", func() bool { return c.Nodes[3].Metrics().Purged.Index >= at.Index })
				c.ProposeOnce("after")
				time.AfterFunc(10*time.Second, c.sm.open)
				if !closing {
					c.Once(7)
					synctest.Wait()
				}
				c.Close(3)
				c.Close(2)
				c.Open(3)
				c.Once(7)
			})
		})
	}
}

func TestRestoreDuringBackgroundSync(t *testing.T) {
	t.Parallel()
	for _, gated := range []engine.NodeID{1, 3} {
		t.Run(fmt.Sprint("node ", gated), func(t *testing.T) {
			testbed.Virtually(t, func(t *testing.T) {
				c := startGated(t, 3, gated)
				c.ProposeOnce("before")
				snapshot := c.beginSnapshot()
				time.AfterFunc(3*time.Second, c.sm.open)
				_, err := c.Leader().Restore(t.Context(), bytes.NewReader(testbed.ForeignState(t, "a", "b")))
				if err = errors.Join(err, <-snapshot); err != nil {
					t.Fatal(err)
				}
				c.ProposeOnce("after")
				c.Close(gated)
				c.Open(gated)
				c.WantStates("a", "b", "after")
			})
		})
	}
}

func TestAbandonDuringBackgroundSync(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		cfg := engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "test", SnapshotDir: t.TempDir(), Dir: t.TempDir()}}
		cfg.Log, cfg.Dir = testbed.OpenFileLog(t, cfg.Config), ""
		cfg.Transport = netio.NewNetwork().Transport(1, "test", cfg.Log.Incarnation())
		host, err := engine.OpenHost(cfg)
		check(err)
		defer host.Close()
		const groups = 6 // more than may write snapshots at once
		var machines []*gatedSync
		for group := range engine.GroupID(groups) {
			sm := newGatedSync(t, &testbed.RegisterDisk{})
			defer sm.open()
			r, err := host.Open(group+1, engine.GroupConfig{}, sm)
			check(err)
			check(r.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: host.Addr()})))
			check(testbed.Err(r.WaitLeader(t.Context())))
			testbed.Put(t, r, []byte("x"))
			go r.Trigger().Snapshot(t.Context())
			machines = append(machines, sm)
		}
		time.Sleep(10 * time.Minute)
		for i, sm := range machines {
			if !sm.syncing.Load() {
				t.Errorf("the syncs of other groups keep group %d from its snapshot", i+1)
			}
			time.AfterFunc(time.Minute, sm.open)
			check(host.Abandon(engine.GroupID(i + 1)))
			sm.wantNoSync("the end of Abandon")
		}
		if files := testbed.Contents(t, cfg.SnapshotDir); len(files) > 1 { // one is the lock
			t.Errorf("%d files are left", len(files))
		}
	})
}

// TestLeaderWhoseSyncHangs: the disk of the leader's state hangs, and a follower needs a snapshot.
// The third node is healthy and could send one.
func TestLeaderWhoseSyncHangs(t *testing.T) {
	t.Parallel()
	for _, background := range []bool{false, true} {
		t.Run(fmt.Sprint("background ", background), func(t *testing.T) {
			testbed.Virtually(t, func(t *testing.T) {
				var hangs atomic.Bool
				goOn := make(chan struct{})
				defer close(goOn)
				disks := map[engine.NodeID]*testbed.RegisterDisk{1: {}, 2: {}, 3: {}}
				c := testbed.Start(t, testbed.Options{Nodes: 3, Adjust: testbed.ManualSnapshots,
					Machine: func(id engine.NodeID) (engine.StateMachine, *testbed.Register) {
						sm := hangingSync{testbed.NewDiskRegister(disks[id]), func() {
							if id == 1 && hangs.Load() {
								<-goOn
							}
						}}
						if background {
							return hangingWait{sm}, &sm.Register
						}
						return sm, &sm.Register
					}})
				leader, away := c.LeaveBehind(3)
				c.Propose("more")
				hangs.Store(true)
				go c.Nodes[leader].Trigger().Snapshot(t.Context())
				synctest.Wait()
				c.Open(away)
				for range 120 {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					_, _ = c.Leader().Propose(ctx, []byte("x")) // it fails while the leader changes
					<-ctx.Done()
					cancel()
				}
				if c.Machines[away].Len() == 0 {
					t.Errorf("after 2 min, node %d has no state, and node %d leads; Ready of node %d returns %v",
						away, c.Leader().NodeID(), leader, c.Nodes[leader].Ready(t.Context()))
				}
			})
		})
	}
}

// hangingSync calls hang before it makes anything durable.
type hangingSync struct {
	*testbed.DiskRegister
	hang func()
}

func (s hangingSync) Sync() (engine.LogID, error) {
	s.hang()
	return s.DiskRegister.Sync()
}

// hangingWait hangs in the background instead.
type hangingWait struct{ hangingSync }

func (s hangingWait) StartSync() (func() (engine.LogID, error), error) {
	id, err := s.DiskRegister.Sync()
	return func() (engine.LogID, error) {
		s.hang()
		return id, nil
	}, err
}
