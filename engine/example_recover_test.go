package engine_test

import (
	"context"
	"fmt"
	"log"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/engine"
)

// Two of three nodes are lost for good. Examine the remaining one, and create a new cluster from
// its data.
func ExampleRecover() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	var nodes []*engine.Raft
	var members []engine.Node
	for id := engine.NodeID(1); id <= 3; id++ {
		node, err := engine.Open(engine.Config{
			NodeID: id, ClusterID: "lost", Dir: filepath.Join(dir, fmt.Sprint(id)), Listen: "127.0.0.1:0",
			ElectionTimeoutMin: 5 * time.Second, // a busy machine may pause without causing an election
		}, &lines{})
		if err != nil {
			log.Fatal(err)
		}
		nodes, members = append(nodes, node), append(members, engine.Node{ID: id, Address: node.Addr()})
	}
	err := nodes[0].Initialize(ctx, engine.NewMembership(members...))
	if err != nil {
		log.Fatal(err)
	}
	leader, err := elected(ctx, nodes[0])
	if err != nil {
		log.Fatal(err)
	}
	_, err = nodes[leader.ID-1].Propose(ctx, []byte("answered"))
	if err != nil {
		log.Fatal(err)
	}
	for _, node := range nodes {
		node.Close()
	}

	// Examine every remaining node; the one with the greatest Last has the most data.
	left := engine.StoppedNode{Dir: filepath.Join(dir, fmt.Sprint(leader.ID))}
	data, err := left.Examine()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("node of", data.ClusterID, "with", len(data.Membership.Nodes), "members, lacks", data.Lacks)

	cfg := engine.Config{NodeID: 1, ClusterID: "recovered", Dir: filepath.Join(dir, "new"), Listen: "127.0.0.1:0"}
	if err := engine.Recover(cfg, left, "127.0.0.1:7000"); err != nil {
		log.Fatal(err)
	}
	state := &lines{}
	node, err := engine.Open(cfg, state)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	if _, err := node.WaitLeader(ctx); err != nil {
		log.Fatal(err)
	}
	_, err = node.Propose(ctx, []byte("new"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("state:", state)
	// Output:
	// node of lost with 3 members, lacks <nil>
	// state: answered new
}

// Read what a stopped node has in its log, for example to find the entry that stopped it.
func ExampleStoppedNode_ReadLog() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	node, _ := openLines(ctx, dir)
	for _, line := range []string{"one", "two"} {
		if _, err := node.Propose(ctx, []byte(line)); err != nil {
			log.Fatal(err)
		}
	}
	node.Close()
	for entry, err := range (engine.StoppedNode{Dir: dir}).ReadLog(0, 0) {
		if err != nil {
			log.Fatal(err)
		}
		if entry.Kind == engine.EntryNormal {
			fmt.Printf("%s\n", entry.Data)
		}
	}
	// Output:
	// one
	// two
}
