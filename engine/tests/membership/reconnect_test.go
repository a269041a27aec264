package membership

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/testenv"
)

// direction is a node that dials, and its peer.
type direction [2]codec.NodeID

// obstacle prevents new connections between all nodes, and leaves existing ones alone.
type obstacle struct {
	mu      sync.Mutex
	fail    func(context.Context) error // nil while nodes can connect
	appends map[direction]net.Conn
}

var dialFailures = map[string]func(context.Context) error{
	"dropped":        func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
	"rejected":       func(context.Context) error { return syscall.ECONNREFUSED },
	"no descriptors": func(context.Context) error { return syscall.EMFILE },
}

// notedConn tells the obstacle if it belongs to an append stream.
type notedConn struct {
	net.Conn
	o *obstacle
}

func (c notedConn) Write(b []byte) (int, error) {
	if h, _, err := codec.ReadHandshake(b); err == nil && h.Lane == codec.LaneAppend {
		c.o.mu.Lock()
		c.o.appends[direction{h.From, h.To}] = c
		c.o.mu.Unlock()
	}
	return c.Conn.Write(b)
}

// newObstacle also returns the function that puts a node behind it.
func newObstacle() (*obstacle, func(*engine.Config)) {
	o := &obstacle{appends: map[direction]net.Conn{}}
	network := &pipes{listeners: map[string]*pipeListener{}}
	return o, func(cfg *engine.Config) {
		network.plug(cfg)
		dial := cfg.Dial
		cfg.Insecure = true
		cfg.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			o.mu.Lock()
			fail := o.fail
			o.mu.Unlock()
			if fail != nil {
				return nil, fail(ctx)
			}
			c, err := dial(ctx, address)
			if err != nil {
				return nil, err
			}
			return notedConn{c, o}, nil
		}
	}
}

// set decides how new connections fail, and ends some append connections.
func (o *obstacle) set(fail func(context.Context) error, ended ...direction) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.fail = fail
	for _, d := range ended {
		_ = o.appends[d].Close()
	}
}

// behindObstacle starts hosts with one group for each of the leaders, counted from 1.
func behindObstacle(t *testing.T, leaders ...int) (*testbed.HostCluster, *obstacle) {
	o, plug := newObstacle()
	groups := []engine.GroupID{1, 2, 3}[:len(leaders)]
	h := testbed.StartHostsWith(t, plug, groups...)
	h.Initialize(groups...)
	for i, group := range groups {
		failedWrites(t, h.Rafts[0][group], 3) // until all nodes have caught up
		h.Lead(leaders[i]-1, group)
		failedWrites(t, h.Rafts[0][group], 1)
	}
	return h, o
}

// failedWrites makes a write each second, and returns how many have failed.
func failedWrites(t *testing.T, r *engine.Raft, seconds int) (failed int) {
	for range seconds {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		if _, err := r.Submit(ctx, engine.Proposal{Data: []byte("x"), Forward: true}); err != nil {
			failed++
		}
		<-ctx.Done()
		cancel()
	}
	return failed
}

// wantOnlyReads expects each second that a write fails, and a linearizable read succeeds.
func wantOnlyReads(t *testing.T, r *engine.Raft, seconds int) {
	t.Helper()
	for range seconds {
		if failedWrites(t, r, 1) == 0 {
			t.Fatal("a write succeeded without a connection")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_, err := r.EnsureLinearizable(ctx)
		cancel()
		if err != nil {
			t.Fatalf("a read during the stall: %v", err)
		}
	}
}

func wantLeader(t *testing.T, h *testbed.HostCluster, group engine.GroupID, among ...engine.NodeID) {
	t.Helper()
	for i := range h.Rafts {
		if m := h.Rafts[i][group].Metrics(); !m.LeaderHeard || !slices.Contains(among, m.Leader) {
			t.Fatalf("group %d: node %d has leader %d (heard: %v), want one of %v", group, i+1, m.Leader, m.LeaderHeard, among)
		}
	}
}

// TestStalledLeaderIsReplaced while an idle group keeps its leader on the same host, and a group
// that is led from the other side goes on.
func TestStalledLeaderIsReplaced(t *testing.T) {
	for lost, ended := range map[string][]direction{
		"entries":          {{1, 2}, {1, 3}},
		"acknowledgements": {{2, 1}, {3, 1}},
		"one of each":      {{1, 2}, {3, 1}},
	} {
		for how, fail := range dialFailures {
			testbed.RunVirtually(t, lost+", "+how, func(t *testing.T) {
				if lost != "one of each" && how != "dropped" {
					testenv.OnlyFull(t, "repeats the case with another failure to dial")
				}
				h, o := behindObstacle(t, 1, 1, 2)
				o.set(fail, ended...)
				failedWrites(t, h.Rafts[0][1], 1)
				if n := failedWrites(t, h.Rafts[2][3], 15); n > 0 {
					t.Errorf("%d writes failed in the group of node 2", n)
				}
				if n := failedWrites(t, h.Rafts[1][1], 20); n > 0 {
					t.Errorf("%d writes failed after the time for an election", n)
				}
				wantLeader(t, h, 1, 2, 3)
				wantLeader(t, h, 2, 1)
				wantLeader(t, h, 3, 2)
				failedWrites(t, h.Rafts[0][2], 12) // no longer idle
				wantLeader(t, h, 2, 2, 3)
			})
		}
	}
}

func TestStalledFollowerKeepsItsLeader(t *testing.T) {
	for name, ended := range map[string][]direction{
		"entries":           {{1, 3}},
		"acknowledgements":  {{3, 1}},
		"between followers": {{2, 3}, {3, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			testbed.Virtually(t, func(t *testing.T) {
				h, o := behindObstacle(t, 1)
				o.set(dialFailures["dropped"], ended...)
				failedWrites(t, h.Rafts[2][1], 10)
				if n := failedWrites(t, h.Rafts[1][1], 20); n > 0 {
					t.Errorf("%d writes failed", n)
				}
				time.Sleep(10 * time.Second)
				wantLeader(t, h, 1, 1)
			})
		})
	}
}

// With two voters, any leader needs the broken link.
func TestStalledPairKeepsReading(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		h, o := behindObstacle(t, 1)
		if _, err := h.Rafts[0][1].ChangeMembership(h.Context(), engine.Demote(3)); err != nil {
			t.Fatal(err)
		}
		failedWrites(t, h.Rafts[0][1], 1)
		o.set(dialFailures["dropped"], direction{1, 2}, direction{1, 3})
		for range 30 {
			wantOnlyReads(t, h.Rafts[0][1], 1)
			wantLeader(t, h, 1, 1)
		}
	})
}

// The leader's vote is needed, and it would give that to nobody, since it has the longest log.
func TestStalledLeaderStaysIfTheOthersCannotElect(t *testing.T) {
	flexible := engine.SetQuorum(engine.QuorumSystem{Kind: codec.QuorumFlexible, Election: 3, Write: 2})
	for name, c := range map[string]struct{ flexible, thirdIsDown bool }{
		"majority, one down": {thirdIsDown: true},
		"flexible, one down": {flexible: true, thirdIsDown: true},
		"flexible":           {flexible: true},
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			h, o := behindObstacle(t, 1)
			leader := h.Rafts[0][1]
			if c.flexible {
				if _, err := leader.ChangeMembership(h.Context(), flexible); err != nil {
					t.Fatal(err)
				}
			}
			if c.thirdIsDown {
				if err := h.Hosts[2].Close(); err != nil {
					t.Fatal(err)
				}
			}
			o.set(dialFailures["dropped"], direction{1, 2}, direction{1, 3})
			wantOnlyReads(t, leader, 20)
			o.set(nil)
			time.Sleep(10 * time.Second)
			if n := failedWrites(t, leader, 3); n > 0 {
				t.Errorf("%d writes failed after the stall", n)
			}
		})
	}
}

// stalledBesideWitness starts a cluster whose node 3 is a witness. Only that node gets the leader's
// entries, and its acknowledgements are lost.
func stalledBesideWitness(t *testing.T, nodes int) (c *testbed.Cluster, leader *engine.Raft) {
	const witness = 3
	o, plug := newObstacle()
	c = testbed.Start(t, testbed.Options{Nodes: nodes, TCP: true, Adjust: func(cfg *engine.Config) {
		plug(cfg)
		cfg.Witness = cfg.NodeID == witness
	}})
	leader = c.Leader()
	c.AwaitConnections()
	ended := []direction{{witness, leader.NodeID()}}
	for _, id := range c.Others(leader.NodeID(), witness) {
		ended = append(ended, direction{leader.NodeID(), id})
	}
	o.set(dialFailures["dropped"], ended...)
	return c, leader
}

// The witness holds entries that the follower lacks, and would vote for nobody.
func TestStalledLeaderStaysIfAnElectionNeedsAWitness(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		_, leader := stalledBesideWitness(t, 3)
		wantOnlyReads(t, leader, 30)
	})
}

func TestStalledLeaderIsReplacedWithoutTheWitness(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c, leader := stalledBesideWitness(t, 5)
		follower := c.Nodes[c.Others(leader.NodeID(), 3)[0]]
		failedWrites(t, follower, 15)
		if n := failedWrites(t, follower, 5); n > 0 {
			t.Errorf("%d writes failed after the time for an election", n)
		}
	})
}

// The entry waits for the disks of three other nodes, so the missing connection is not the cause.
func TestStalledPeerThatCannotHelpKeepsItsLeader(t *testing.T) {
	for name, isLearner := range map[string]bool{"it has the entry": false, "it is a learner": true} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			o, plug := newObstacle()
			c := testbed.Start(t, testbed.Options{Nodes: 5, TCP: true, Adjust: func(cfg *engine.Config) {
				plug(cfg)
				cfg.DiskStallTimeout = time.Minute
			}})
			leader := c.Leader()
			others := c.Others(leader.NodeID())
			link := direction{leader.NodeID(), others[0]}
			if isLearner {
				c.Change(engine.Demote(others[0]))
				o.set(dialFailures["dropped"], link)
			}
			for _, id := range others[1:] {
				c.Disk(id).Stall()
			}
			if failedWrites(t, leader, 1) == 0 {
				t.Fatal("a write succeeded with two of five disks")
			}
			o.set(dialFailures["dropped"], link)
			for second := range 20 {
				time.Sleep(time.Second)
				if !c.Nodes[others[0]].Metrics().LeaderHeard {
					t.Fatalf("the peer gets no heartbeats after %d s", second)
				}
			}
		})
	}
}

// TestStalledClusterRecovers: nobody can replicate, as when all certificates have expired.
func TestStalledClusterRecovers(t *testing.T) {
	for _, seconds := range []int{3, 8, 15, 40} {
		t.Run(fmt.Sprint(seconds, "s"), func(t *testing.T) {
			testbed.Virtually(t, func(t *testing.T) {
				h, o := behindObstacle(t, 1)
				o.set(dialFailures["dropped"], direction{1, 2}, direction{1, 3}, direction{2, 3})
				time.Sleep(20 * time.Second)
				if _, err := h.Rafts[0][1].EnsureLinearizable(h.Context()); err != nil {
					t.Errorf("a read at the idle leader: %v", err)
				}
				failedWrites(t, h.Rafts[0][1], seconds)
				o.set(nil)
				time.Sleep(10 * time.Second)
				for i := range h.Rafts {
					h.Write(i, 1, "x")
				}
			})
		})
	}
}
