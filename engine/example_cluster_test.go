package engine_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/netio"
)

// memoryCluster opens a node in memory for each state machine. Node i has the ID i+1.
func memoryCluster(t testing.TB, network *netio.Network, states ...engine.StateMachine) []*engine.Raft {
	var nodes []*engine.Raft
	var members []engine.Node
	for i, state := range states {
		id, log := engine.NodeID(i+1), engine.MemoryLog()
		transport := network.Transport(id, "test", log.Incarnation())
		node, err := engine.Open(engine.Config{NodeID: id, ClusterID: "test", Log: log, Transport: transport}, state)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { node.Close() })
		nodes, members = append(nodes, node), append(members, engine.Node{ID: id})
	}
	if err := nodes[0].Initialize(t.Context(), engine.NewMembership(members...)); err != nil {
		t.Fatal(err)
	}
	return nodes
}

// TestGuideClusterInMemory cuts off one node after another, whether it leads or not, and writes
// through the next one.
func TestGuideClusterInMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		network := netio.NewNetwork()
		states := []*total{{}, {}, {}}
		nodes := memoryCluster(t, network, states[0], states[1], states[2])

		for i, alone := range nodes {
			next, third := nodes[(i+1)%3], nodes[(i+2)%3]
			time.Sleep(10 * time.Second) // virtual time, in which the nodes agree on a leader
			network.Partition([]engine.NodeID{alone.NodeID()}, []engine.NodeID{next.NodeID(), third.NodeID()})
			time.Sleep(10 * time.Second)
			if _, err := write(ctx, next, []byte("1")); err != nil {
				t.Fatal(err)
			}
			network.HealAll()
		}

		time.Sleep(10 * time.Second)
		for i, node := range nodes {
			if _, err := node.EnsureLinearizable(ctx); err != nil {
				t.Fatal(err)
			}
			if states[i].sum != 3 {
				t.Errorf("node %d has the total %d, want 3", node.NodeID(), states[i].sum)
			}
		}
	})
}
