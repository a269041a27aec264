package engine_test

import (
	"context"
	"fmt"
	"log"
	"path/filepath"

	"github.com/millrace/millrace/engine"
)

// A restarted node serves stale reads while the other nodes are down.
func ExampleOpen_withoutQuorum() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	cfg, err := writeAndStopAll(ctx, dir, "cup")
	if err != nil {
		log.Fatal(err)
	}
	state := new(shelf)
	node, err := engine.Open(cfg, state)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	// Wait for the entries that this node knows to be committed. That needs no other node.
	err = node.WaitApplied(ctx, node.Metrics().Commit)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(state.get())
	// Output: cup
}

// writeAndStopAll writes a value to a new cluster of three nodes, closes them, and returns the
// configuration of the last one.
func writeAndStopAll(ctx context.Context, dir, value string) (cfg engine.Config, err error) {
	var node *engine.Raft
	var members []engine.Node
	for id := engine.NodeID(1); id <= 3; id++ {
		cfg = engine.Config{NodeID: id, ClusterID: "stale", Dir: filepath.Join(dir, fmt.Sprint(id)), Listen: "127.0.0.1:0"}
		if node, err = engine.Open(cfg, new(shelf)); err != nil {
			return cfg, err
		}
		defer node.Close()
		members = append(members, engine.Node{ID: id, Address: node.Addr()})
	}
	if err := node.Initialize(ctx, engine.NewMembership(members...)); err != nil {
		return cfg, err
	}
	if _, err := elected(ctx, node); err != nil {
		return cfg, err
	}
	pool := engine.NewSessionPool(node)
	defer pool.Close(ctx)
	result, err := pool.Do(ctx, []byte(value))
	if err != nil {
		return cfg, err
	}
	return cfg, node.WaitApplied(ctx, result.LogID.Index)
}
