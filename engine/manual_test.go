package engine_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/millrace/millrace/engine"
)

// The pages in docs/ quote these functions. They need other machines, so they are compiled but not
// run.
var _ = []func(){openWithTLS, createGroup}

// A node with certificates; docs/security.md shows how to create them.
func openWithTLS() {
	cfg := engine.Config{
		NodeID: 1, ClusterID: "prod", Dir: "data", Listen: "10.0.0.1:7001",
		TLS: &engine.TLS{Certificate: "node-1.pem", Key: "node-1.key", Authorities: "authorities.pem"},
	}
	node, err := engine.Open(cfg, new(total))
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
}

// Create a group while the service runs.
func createGroup() {
	var (
		host    *engine.Host
		catalog *engine.Raft // an existing group
		table   struct {     // a command of that group, and then part of its state
			Group    engine.GroupID
			Founders []engine.Node
		}
		stateMachine = new(total)
	)
	// On one host, for the command that creates the table:
	table.Group = engine.GroupID(time.Now().UnixMicro())
	for _, g := range host.Groups() { // in case the clock was wrong
		table.Group = max(table.Group, g.Group+1)
	}
	members := catalog.Membership()
	for _, n := range members.Nodes {
		if members.IsVoter(n.ID) && !n.Leaving {
			table.Founders = append(table.Founders, n)
		}
	}

	// On every host, once the catalog has the table, and at every start:
	shard, err := host.Open(table.Group, engine.GroupConfig{Founders: table.Founders}, stateMachine)
	fmt.Println(shard, err)
}

// "Reading your own writes" in docs/writes.md.
var _ = func(ctx context.Context, node *engine.Raft, pool *engine.SessionPool, data []byte) error {
	result, err := pool.Do(ctx, data)
	if err != nil {
		return err
	}
	return node.WaitApplied(ctx, result.LogID.Index) // an error is an unknown outcome: don't write again
}
