package node

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/testenv"
)

// TestRuns: several runs on one cluster, each with its own clients, payloads and ways to put, each
// proven by itself.
func TestRuns(t *testing.T) {
	t.Parallel()
	for _, store := range []string{setting.StoreMemory, setting.StoreWAL} {
		t.Run(store, func(t *testing.T) {
			_, addresses := startNodes(t, 3, store)
			d, err := Describe(t.Context(), addresses, "")
			if backend := map[string]string{setting.StoreWAL: "direct"}[store]; err != nil || d != (Description{setting.Millrace, 3, store, backend, "", setting.NetTCP}) {
				t.Errorf("described as %+v, %v", d, err)
			}
			addresses[0], addresses[2] = addresses[2], addresses[0] // in any order
			for _, c := range []struct{ clients, inflight, batch, payload int }{{8, 1, 1, 32}, {4, 16, 1, 0}, {16, 1, 4, 100}} {
				s := scenario(3, c.clients, c.payload, store)
				s.Inflight, s.Batch = c.inflight, c.batch
				remote := connectTo(t, s, addresses)
				before := remote.Counters()
				r := startLoad(t, remote, s)
				r.more()
				var done target.Counters
				var stages map[string]*hdrhistogram.Histogram
				await(t, "the leader says what it has done", func() bool { // one that stands still counts with what it said before
					done, stages = remote.Counters().Sub(before), remote.(target.Staged).TakeStages()
					return done.Entries >= 1000 && len(stages) >= 5
				})
				v, m, err := r.finish()
				proven(t, v, err)
				if troubled(m) || len(v.Applied) != 3 || v.Applied[0] < v.Acknowledged || v.Applied[0] > v.Acknowledged+v.Unknown {
					t.Errorf("%d errors, first %v; %+v", m.Errors, m.FirstError, v)
				}
				if done.Frames == 0 || (done.WALSyncs > 0) != (store == setting.StoreWAL) || done.CPU <= 0 || done.PeakRSS == 0 {
					t.Errorf("counted %+v", done)
				}
				if own, _ := result.ReadUsage(); own.Waits.Count > 0 && done.Waits.Count == 0 {
					t.Errorf("counted %+v, want the waits of the nodes' threads", done)
				}
				if stages["quorum"].TotalCount() == 0 {
					t.Errorf("stages are %v", stages)
				}
				var places []string
				for _, n := range remote.(target.Placed).Nodes() {
					places = append(places, n.Place())
				}
				if len(places) != 3 || !strings.HasPrefix(places[0], "node 1 at "+addresses[2]+": ") || !strings.HasSuffix(places[2], ", v1 abc") {
					t.Errorf("places are %q", places)
				}
			}
		})
	}
}

// TestFollowsTheLeader: puts go on after the leadership has moved, and nothing acknowledged is
// lost.
func TestFollowsTheLeader(t *testing.T) {
	t.Parallel()
	nodes, addresses := startNodes(t, 3, setting.StoreMemory)
	s := scenario(3, 16, 32, setting.StoreMemory)
	r := startLoad(t, connectTo(t, s, addresses), s)
	for range 3 {
		r.more()
		await(t, "the leadership moves", func() bool { // it may do so by itself just now
			leader, ok := nodes[0].raft.Leader()
			return ok && nodes[leader.ID-1].raft.TransferLeadership(t.Context(), leader.ID%3+1) == nil
		})
	}
	r.more()
	v, m, err := r.finish()
	proven(t, v, err)
	if m.Errors == 0 {
		t.Error("no put failed, so the leadership was not seen to move")
	}
}

// TestNodeThatStops: a run goes on without one of three nodes, the leader; at the end it says which
// one it could not look at, and the others are checked.
func TestNodeThatStops(t *testing.T) {
	t.Parallel()
	nodes, addresses := startNodes(t, 3, setting.StoreMemory)
	s := scenario(3, 16, 32, setting.StoreMemory)
	r := startLoad(t, connectTo(t, s, addresses), s)
	r.more()
	leader, err := nodes[0].raft.WaitLeader(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := nodes[leader.ID-1].Close(); err != nil {
		t.Fatal(err)
	}
	r.more()
	v, _, err := r.finish()
	if v.OK || len(v.Reasons) > 0 || err == nil || !strings.Contains(err.Error(), "does not say what it has applied") {
		t.Errorf("%+v, %v, want it not proven", v, err)
	}
	for i, applied := range v.Applied {
		if stopped := i+1 == int(leader.ID); stopped != (applied == 0) || !stopped && applied < v.Acknowledged {
			t.Errorf("node %d applied %d of %d", i+1, applied, v.Acknowledged)
		}
	}
}

// TestAddresses: those that are not the nodes of one cluster are refused, in words.
func TestAddresses(t *testing.T) {
	t.Parallel()
	_, one := startNodes(t, 3, setting.StoreMemory)
	_, other := startNodes(t, 3, setting.StoreWAL, func(c *Config) {
		if c.Node != 3 && !testenv.Long() { // only node 3 is asked, and a log in files costs more
			c.Store, c.Dir = setting.StoreMemory, ""
		}
	})
	dead := loopback.Addresses(t, 1)[0]
	for _, c := range []struct {
		addresses []string
		want      string
	}{
		{one[:2], "want the address of each node of one cluster; "},
		{[]string{one[0], one[0], one[1]}, " is node 1 of 3 of cluster \"by-hand\" with store memory; "},
		{[]string{one[0], one[1], other[2]}, " with store wal direct"},
		{[]string{one[0], one[1], dead}, "dial tcp " + dead + ": connect: connection refused"},
	} {
		if _, err := Describe(t.Context(), c.addresses, ""); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: %v, want %s", c.addresses, err, c.want)
		}
	}
	s := scenario(3, 1, 32, setting.StoreMemory)
	first := connectTo(t, s, one)
	if _, err := Connect(t.Context(), s, one, ""); err == nil || !strings.Contains(err.Error(), "is in use by another run") {
		t.Errorf("a second run: %v", err)
	}
	if err := errors.Join(first.Settle(t.Context()), first.Close()); err != nil {
		t.Error(err)
	}
	next := connectTo(t, s, one)
	if err := errors.Join(next.Settle(t.Context()), next.Close()); err != nil {
		t.Error(err)
	}
}

func TestResetStagesAreNotSent(t *testing.T) {
	t.Parallel()
	nodes, addresses := startNodes(t, 1, setting.StoreMemory)
	remote := connectTo(t, scenario(1, 1, 32, setting.StoreMemory), addresses)
	defer remote.Close()
	staged := remote.(target.Staged)
	// A lone node never reports this stage itself.
	nodes[0].stages.Observe(engine.StageTime{Stage: engine.StageNetwork, Duration: time.Hour})
	staged.ResetStages()
	remote.Counters()
	nodes[0].stages.Observe(engine.StageTime{Stage: engine.StageNetwork, Duration: time.Millisecond})
	remote.Counters()
	if h := staged.TakeStages()["network"]; h == nil || h.TotalCount() != 1 || h.Max() > int64(time.Second) {
		t.Errorf("got %v, want only the time after the reset", h)
	}
}
