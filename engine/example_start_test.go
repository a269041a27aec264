package engine_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/millrace/millrace/engine"
)

// Open a node with a data directory and TCP. Here it is a cluster by itself.
func ExampleOpen() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	node, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "orders", Dir: dir, Listen: "127.0.0.1:0"}, counter{})
	if err != nil {
		log.Fatal(err)
	}
	m := engine.NewMembership(engine.Node{ID: node.NodeID(), Address: node.Addr()})
	if err := node.Initialize(ctx, m); err != nil {
		log.Fatal(err)
	}
	if _, err := node.WaitLeader(ctx); err != nil {
		log.Fatal(err)
	}
	result, err := node.Propose(ctx, []byte("hello"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", result.Data)
	if err := node.Close(); err != nil {
		log.Fatal(err)
	}

	_, err = engine.Open(engine.Config{NodeID: 1, ClusterID: "orders", Dir: dir, Listen: "10.0.0.1:7000"}, counter{})
	fmt.Println("beyond loopback only with Insecure:", err != nil)
	// Output:
	// 5 bytes
	// beyond loopback only with Insecure: true
}

// Initialize one node of a new cluster. A program that does so at each start ignores
// ErrInitialized.
func ExampleRaft_Initialize() {
	ctx := context.Background()
	nodes, _ := openCluster(ctx, 1, 2, 3) // which initializes node 1
	for _, n := range nodes {
		defer n.Close()
	}
	m := nodes[1].Membership()
	err := nodes[1].Initialize(ctx, m.Membership)
	fmt.Println(errors.Is(err, engine.ErrInitialized))
	err = nodes[1].Initialize(ctx, engine.NewMembership(engine.Node{ID: 2}))
	fmt.Println(err)
	// Output:
	// true
	// membership refused: node 1 is not among its voters, want the node that is initialized to be one
}

// Any node tells which one leads.
func ExampleRaft_WaitLeader() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	for id := engine.NodeID(1); id <= 3; id++ {
		known, err := nodes[id].WaitLeader(ctx)
		now, is := nodes[id].Leader() // the same without waiting
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println("knows the leader:", known.ID == leader.NodeID())
		fmt.Println("also without waiting:", is && now.ID == known.ID)
	}
	// Output:
	// knows the leader: true
	// also without waiting: true
	// knows the leader: true
	// also without waiting: true
	// knows the leader: true
	// also without waiting: true
}

// Close a node, and wait for one that may stop by itself.
func ExampleRaft_Close() {
	nodes, node := openCluster(context.Background(), 1)
	ended := make(chan error)
	go func() {
		<-nodes[1].Done()
		ended <- nodes[1].Err()
	}()
	fmt.Println("Close:", node.Close())
	fmt.Println("Err:", <-ended)
	_, err := node.Propose(context.Background(), nil)
	fmt.Println("stopped:", errors.Is(err, engine.ErrStopped))
	fmt.Println("fate:", engine.FateOf(err))
	// Output:
	// Close: <nil>
	// Err: <nil>
	// stopped: true
	// fate: not done
}

// fragile is a state machine that fails at an unknown entry.
type fragile struct{ counter }

func (f fragile) Apply(entries []engine.Entry, results []engine.Result) error {
	for _, e := range entries {
		if string(e.Data) == "?" {
			return errors.New("what is that")
		}
	}
	return f.counter.Apply(entries, results)
}

// A node stops if its state machine fails, since it may not skip a committed entry.
func ExampleRaft_Err() {
	node, err := alone(fragile{})
	if err != nil {
		log.Fatal(err)
	}
	_, err = node.Propose(context.Background(), []byte("?"))
	fmt.Println(engine.FateOf(err))
	<-node.Done()
	var failed *engine.StateMachineError
	fmt.Println(errors.As(node.Err(), &failed), failed.Cause)
	fmt.Println(node.Close() != nil)
	// Output:
	// unknown
	// true what is that
	// true
}

// Repeat a write only if the previous attempt certainly had no effect.
func ExampleFateOf() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	at := nodes[leader.NodeID()%3+1] // no leader
	if _, err := at.WaitLeader(ctx); err != nil {
		log.Fatal(err)
	}
	for range 3 {
		soon, cancel := context.WithTimeout(ctx, 10*time.Second)
		result, err := at.Propose(soon, []byte("hello"))
		cancel()
		switch engine.FateOf(err) {
		case engine.FateDone:
			fmt.Printf("%s\n", result.Data)
			return
		case engine.FateUnknown:
			fmt.Println("it may have happened, or may still happen: don't send it again")
			return
		case engine.FateNotDone:
			fmt.Println("not done")
			var elsewhere *engine.NotLeaderError
			if errors.As(err, &elsewhere) && elsewhere.Leader.ID != 0 {
				at = nodes[elsewhere.Leader.ID]
			}
		}
	}
	// Output:
	// not done
	// 5 bytes
}

// A program gets the members of its cluster from a flag.
func ExampleParseNodes() {
	nodes, err := engine.ParseNodes("1=10.0.0.1:7001,2=10.0.0.2:7001,3=10.0.0.3:7001")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("nodes:", len(nodes))
	fmt.Println("last:", nodes[2].Address)
	_, err = engine.ParseNodes("1=10.0.0.1:7001,2=10.0.0.2")
	fmt.Println(err)
	// Output:
	// nodes: 3
	// last: 10.0.0.3:7001
	// a list of nodes with 2=10.0.0.2, want ID=HOST:PORT with an ID above 0, such as 1=10.0.0.1:7001
}
