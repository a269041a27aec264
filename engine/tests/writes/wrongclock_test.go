package writes

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/loopback"
)

const (
	month  = 30 * 24 * time.Hour
	decade = 120 * month
)

// newest returns the time of the last entry or tick.
func (q *queue) newest() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.State.Newest
}

// leapingCluster has three queues in virtual time, with clocks that the test can advance.
type leapingCluster struct {
	*testbed.Cluster
	queues map[engine.NodeID]*queue
	ahead  [4]atomic.Int64 // by node
}

func startLeaping(t *testing.T, entryTime func(engine.NodeID) time.Duration) *leapingCluster {
	c := &leapingCluster{queues: map[engine.NodeID]*queue{}}
	began := time.Now()
	c.Cluster = testbed.Start(t, testbed.Options{
		Nodes: 3, Memory: true,
		Machine: func(id engine.NodeID) (engine.StateMachine, *testbed.Register) {
			c.queues[id] = &queue{lease: 3 * time.Second}
			return c.queues[id], testbed.NewRegister()
		},
		Adjust: func(cfg *engine.Config) {
			ahead := &c.ahead[cfg.NodeID]
			cfg.EntryTime = entryTime(cfg.NodeID)
			cfg.Clock = func() time.Duration { return time.Since(began) + time.Duration(ahead.Load()) }
		},
	})
	c.Propose("add job")
	return c
}

// wantTimeUnder checks the time that a leader gives to an entry.
func (c *leapingCluster) wantTimeUnder(id engine.NodeID, ahead time.Duration) {
	c.T.Helper()
	if leader := c.Leader(); leader.NodeID() != id {
		if err := leader.TransferLeadership(c.T.Context(), id); err != nil {
			c.T.Fatal(err)
		}
	}
	c.Propose("add job")
	if got := time.Until(c.queues[id].newest()); (got - ahead).Abs() > time.Second {
		c.T.Errorf("under node %d, the time is %v ahead, want %v", id, got, ahead)
	}
}

// TestMonotonicClocksThatLeap: a leap counts if other nodes have seen it too, as when all of them
// were suspended. Nothing is written meanwhile from which a node could tell the time.
func TestMonotonicClocksThatLeap(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		nodes    []engine.NodeID
		by, want time.Duration
	}{
		"a follower by an hour":    {[]engine.NodeID{3}, time.Hour, 0},
		"a follower by ten years":  {[]engine.NodeID{3}, decade, 0},
		"the leader by an hour":    {[]engine.NodeID{1}, time.Hour, 0},
		"the leader by ten years":  {[]engine.NodeID{1}, decade, 0},
		"all the nodes by a month": {[]engine.NodeID{1, 2, 3}, month, month},
	} {
		t.Run(name, func(t *testing.T) {
			testbed.Watched(t, func(t *testing.T) {
				c := startLeaping(t, func(engine.NodeID) time.Duration { return 2 * decade })
				time.Sleep(time.Second)
				for _, id := range test.nodes {
					c.ahead[id].Store(int64(test.by))
				}
				time.Sleep(15 * time.Second)
				for _, id := range []engine.NodeID{test.nodes[0], 2, 1, 3} {
					c.wantTimeUnder(id, test.want)
				}
			})
		})
	}
}

// TestLeaderWithoutEntryTimeKeepsTheTime: that happens while the setting is rolled out.
func TestLeaderWithoutEntryTimeKeepsTheTime(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := startLeaping(t, func(id engine.NodeID) time.Duration {
			return map[engine.NodeID]time.Duration{1: time.Second, 2: -1, 3: -1}[id]
		})
		c.wantTimeUnder(2, 0)
		time.Sleep(time.Minute)
		if age := time.Since(c.queues[2].newest()); age > time.Second {
			t.Errorf("the last tick is %v old", age)
		}
		c.wantTimeUnder(2, 0)
	})
}

// TestTicksAmongEntriesThatApplyNeverSees: sessions are opened more often than ticks are due.
func TestTicksAmongEntriesThatApplyNeverSees(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := startLeaping(t, func(engine.NodeID) time.Duration { return time.Second })
		leader := c.Leader()
		for range 50 {
			testbed.OpenSession(t, leader)
			time.Sleep(100 * time.Millisecond)
		}
		if age := time.Since(c.queues[leader.NodeID()].newest()); age > time.Second {
			t.Errorf("the last tick is %v old", age)
		}
	})
}

// TestWayBackFromATimeFarAhead follows the documented steps. The first leader's clock is ten years
// ahead, which nothing can check.
func TestWayBackFromATimeFarAhead(t *testing.T) {
	t.Parallel()
	dir, address := t.TempDir(), loopback.Address(t)
	members := engine.NewMembership(engine.Node{ID: 1, Address: address})
	config := func(name string) engine.Config {
		return engine.Config{NodeID: 1, ClusterID: name, Dir: filepath.Join(dir, name), Listen: address, EntryTime: time.Minute}
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	// run opens a node, calls first, writes, checks the time, and exports the state.
	run := func(cfg engine.Config, export string, ahead time.Duration, first func(*engine.Raft)) *queue {
		t.Helper()
		q, began := new(queue), time.Now()
		r, err := engine.Open(cfg, q)
		must(err)
		defer r.Close()
		first(r)
		must(testbed.Err(r.WaitLeader(t.Context())))
		must(testbed.Err(r.Propose(t.Context(), []byte("add job"))))
		if got := q.newest(); (got.Sub(began) - ahead).Abs() > time.Hour {
			t.Fatalf("before export %s: at %v the time is %v, want it %v ahead", export, began, got, ahead)
		}
		must(testbed.Err(r.Export(t.Context(), filepath.Join(dir, export))))
		return q
	}
	nothing := func(*engine.Raft) {}

	wrong, began, ahead := config("wrong"), time.Now(), atomic.Int64{}
	wrong.Clock = func() time.Duration { return time.Since(began) + time.Duration(ahead.Load()) }
	run(wrong, "first", decade, func(r *engine.Raft) {
		ahead.Store(int64(decade))
		must(r.Initialize(t.Context(), members))
	})
	run(config("wrong"), "restarted", decade, nothing)
	must(engine.Recover(config("recovered"), engine.StoppedNode{Dir: wrong.Dir}, address))
	run(config("recovered"), "future", decade, nothing)

	must(engine.ImportWithoutTime(config("right"), filepath.Join(dir, "future"), members))
	if q := run(config("right"), "present", 0, nothing); len(q.State.Waiting) != 4 {
		t.Errorf("the state has the jobs %v, want 4", q.State.Waiting)
	}

	// The wrong time does not return by a restart, a restore of the old state, a recovery or an
	// import.
	run(config("right"), "restored", 0, func(r *engine.Raft) {
		old, err := engine.OpenExport(filepath.Join(dir, "future"))
		must(err)
		defer old.Close()
		must(testbed.Err(r.WaitLeader(t.Context())))
		must(testbed.Err(r.Restore(t.Context(), old)))
	})
	must(engine.Recover(config("again"), engine.StoppedNode{Dir: config("right").Dir}, address))
	run(config("again"), "last", 0, nothing)
	must(engine.Import(config("imported"), filepath.Join(dir, "last"), members))
	run(config("imported"), "end", 0, nothing)

	// Nodes that disagree on the time must not take each other's state for their own.
	must(engine.Import(config("with"), filepath.Join(dir, "future"), members))
	must(engine.ImportWithoutTime(config("without"), filepath.Join(dir, "future"), members))
	with, err := engine.StoppedNode{Dir: config("with").Dir}.Examine()
	must(err)
	without, err := engine.StoppedNode{Dir: config("without").Dir}.Examine()
	must(err)
	if first := with.Membership.LogID; first == without.Membership.LogID { // which has the cluster's fingerprint
		t.Errorf("both imports begin with entry %v", first)
	}
}
