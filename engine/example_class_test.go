package engine_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/millrace/millrace/engine"
)

// write proposes data through any node. It repeats the call while that may succeed and can't take
// effect twice.
func write(ctx context.Context, node *engine.Raft, data []byte) (engine.Result, error) {
	for {
		result, err := node.Submit(ctx, engine.Proposal{Data: data, Forward: true})
		switch engine.ClassOf(err) {
		case engine.ClassRetry, engine.ClassLeader:
			select {
			case <-time.After(20 * time.Millisecond):
			case <-ctx.Done(): // the next call returns the context's error
			}
		default:
			return result, err
		}
	}
}

// The loop around a write that most programs need.
func ExampleClassOf() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, _ := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	for id := engine.NodeID(1); id <= 3; id++ { // two of them don't lead, and may not know the leader yet
		result, err := write(ctx, nodes[id], []byte("hello"))
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s\n", result.Data)
	}
	_, err := write(ctx, nodes[1], make([]byte, 17<<20))
	fmt.Println(engine.ClassOf(err))
	nodes[1].Close()
	_, err = write(ctx, nodes[1], []byte("hello"))
	fmt.Println(engine.ClassOf(err))
	// Output:
	// 5 bytes
	// 5 bytes
	// 5 bytes
	// refused
	// stopped
}
