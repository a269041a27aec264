package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/goleak"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/cluster_benchmark/target/targettest"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/leaks"
)

func TestMain(m *testing.M) {
	targettest.PlayNode(main)
	leaks.VerifyTestMain(m, goleak.IgnoreCurrent())
}

// TestForms briefly runs each scenario. The safety check must find every write on every replica.
func TestForms(t *testing.T) {
	for name, s := range map[string]setting.Scenario{
		"memory, empty puts":  {Clients: 256, Inflight: 1, Batch: 1, Payload: 0, Store: setting.StoreMemory, Net: setting.NetInproc},
		"memory, windows":     {Clients: 8, Inflight: 32, Batch: 1, Payload: 128, Store: setting.StoreMemory, Net: setting.NetInproc},
		"durable, over TCP":   {Clients: 256, Inflight: 1, Batch: 1, Payload: 128, Store: setting.StoreWAL, Net: setting.NetTCP},
		"durable, empty puts": {Clients: 16, Inflight: 1, Batch: 16, Payload: 0, Store: setting.StoreWAL, Net: setting.NetTCP},
		"durable, large puts": {Clients: 4, Inflight: 1, Batch: 1, Payload: 2 << 20, Store: setting.StoreWAL, Net: setting.NetTCP},
		"memory over TCP":     {Clients: 64, Inflight: 1, Batch: 1, Payload: 64, Store: setting.StoreMemory, Net: setting.NetTCP},
		"durable, in process": {Clients: 64, Inflight: 1, Batch: 1, Payload: 64, Store: setting.StoreWAL, Net: setting.NetInproc},
	} {
		s.Nodes = 3
		t.Run(name, func(t *testing.T) {
			targettest.Form(t, open, s, s.Store == setting.StoreWAL)
		})
	}
}

// TestCloseAnswersWhatWaits closes the cluster with writes in flight: each must get a result or an
// error.
func TestCloseAnswersWhatWaits(t *testing.T) {
	c, err := open(t.Context(), setting.Scenario{Nodes: 3, Clients: 4, Store: setting.StoreMemory, Net: setting.NetTCP}, target.Site{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	targettest.CloseWithWritesInFlight(t, c, func(err error) bool { return errors.Is(err, raft.ErrNotLeader) })
}

// TestWhatCouldNotHappen checks that writes refused before the append are distinguished from those
// that may still be committed.
func TestWhatCouldNotHappen(t *testing.T) {
	opened, err := open(t.Context(), setting.Scenario{Nodes: 3, Clients: 1, Store: setting.StoreMemory, Net: setting.NetInproc}, target.Site{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	c := opened.(*cluster)
	leader, err := c.Leader()
	if err != nil {
		t.Fatal(err)
	}
	var unknown *contract.UnknownError
	for _, n := range c.Nodes {
		if n == leader {
			continue
		}
		if _, err := n.Propose(t.Context(), []byte("x")); !errors.Is(err, raft.ErrNotLeader) || errors.As(err, &unknown) {
			t.Errorf("a follower: %v, want that it does not lead", err)
		}
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := leader.Propose(ended, []byte("x")); !errors.Is(err, context.Canceled) || errors.As(err, &unknown) {
		t.Errorf("a context that has ended: %v", err)
	}
	// A leader without followers can't commit. It steps down without knowing the write's outcome.
	for _, n := range c.Nodes {
		if n != leader {
			if err := n.raft.Shutdown().Error(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := leader.Propose(t.Context(), []byte("x")); !errors.As(err, &unknown) && !errors.Is(err, raft.ErrNotLeader) { // it may already have stepped down
		t.Errorf("a leader without followers: %v, want an unknown fate", err)
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}

// TestLogIsCut checks that empty snapshots let the library drop entries, which bounds memory.
func TestLogIsCut(t *testing.T) {
	opened, err := open(t.Context(), setting.Scenario{Nodes: 3, Clients: 1, Store: setting.StoreMemory, Net: setting.NetInproc}, target.Site{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	c := opened.(*cluster)
	for _, n := range c.Nodes {
		cfg := n.raft.ReloadableConfig()
		cfg.TrailingLogs, cfg.SnapshotThreshold, cfg.SnapshotInterval = 50, 50, 10*time.Millisecond
		if err := n.raft.ReloadConfig(cfg); err != nil {
			t.Fatal(err)
		}
	}
	cut := func() bool {
		for _, n := range c.Nodes {
			if first, err := n.logs.FirstIndex(); err != nil || first < 50 {
				return false
			}
		}
		return true
	}
	for end := time.Now().Add(20 * time.Second); !cut(); {
		if leader, err := c.Leader(); err == nil {
			_, _ = leader.ProposeBatch(t.Context(), make([][]byte, 64)) // leadership may have changed
		}
		if time.Now().After(end) {
			t.Fatal("the log is not cut")
		}
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}

func TestOverload(t *testing.T) {
	targettest.Overload(t, open)
}

// TestEnqueueTimeoutIsARefusal stalls the state machine until the library's queues are full.
func TestEnqueueTimeoutIsARefusal(t *testing.T) {
	s := setting.Scenario{Nodes: 1, Clients: 1, Store: setting.StoreMemory, Net: setting.NetInproc, Event: setting.EventStall}
	opened, err := open(t.Context(), s, target.Site{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	c := opened.(*cluster)
	n := c.Nodes[0]
	n.Stall(time.Now().Add(time.Hour))
	for tries := 0; err == nil && tries < 1_000_000; tries++ {
		_, err = n.apply(nil, time.Millisecond)
	}
	if !errors.Is(err, raft.ErrEnqueueTimeout) {
		t.Errorf("%v, want %v without waiting for a future", err, raft.ErrEnqueueTimeout)
	}
	n.Release()
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}

func TestProcessPerNode(t *testing.T) {
	l := library()
	targettest.Deployed(t, l.Name, l.Start, true)
}
