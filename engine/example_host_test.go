package engine_test

import (
	"context"
	"fmt"
	"log"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/engine"
)

// Two groups on one host, each with a state of its own. A real cluster has three hosts or more.
func ExampleOpenHost() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	host, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "orders", Dir: dir, Listen: "127.0.0.1:0"}})
	if err != nil {
		log.Fatal(err)
	}
	members := engine.NewMembership(engine.Node{ID: host.NodeID(), Address: host.Addr()})
	for group := engine.GroupID(1); group <= 2; group++ {
		shard, err := host.Open(group, engine.GroupConfig{}, counter{})
		if err != nil {
			log.Fatal(err)
		}
		if err := shard.Initialize(ctx, members); err != nil {
			log.Fatal(err)
		}
		if _, err := shard.WaitLeader(ctx); err != nil {
			log.Fatal(err)
		}
		result, err := shard.Propose(ctx, []byte("hello"))
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("group %d of %s: %s\n", shard.Group(), shard.ClusterID(), result.Data)
	}
	_, open := host.Group(2)
	_, other := host.Group(3)
	fmt.Println("group 2 is open:", open)
	fmt.Println("group 3 is open:", other)
	moved, err := host.SpreadLeaders(ctx) // to other hosts, if there are any
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("moved:", moved)
	fmt.Println("groups:", len(host.Groups()))
	if err := host.Close(); err != nil {
		log.Fatal(err)
	}
	// Output:
	// group 1 of orders: 5 bytes
	// group 2 of orders: 5 bytes
	// group 2 is open: true
	// group 3 is open: false
	// moved: 0
	// groups: 2
}

// Find the groups that cause the load of a host with many.
func ExampleHost_Metrics() {
	ctx := context.Background()
	host, shards := openShards(ctx, 3)
	defer host.Close()
	if err := host.Alive(ctx); err != nil { // package engine/health answers probes so
		log.Fatal(err)
	}
	if err := host.Ready(ctx); err != nil {
		log.Fatal(err)
	}
	before := host.Metrics() // in a program, some seconds earlier
	for range 100 {
		if _, err := shards[1].Propose(ctx, []byte("hello")); err != nil {
			fmt.Println(err)
		}
	}
	now := host.Metrics()
	fmt.Printf("%d groups are open, %d led here, %d without a leader\n", now.Open, now.Led, now.Leaderless)
	for _, g := range now.Busiest(1, before) {
		fmt.Printf("group %d wrote %d entries\n", g.Group, g.Entries)
	}
	// Output:
	// 3 groups are open, 3 led here, 0 without a leader
	// group 2 wrote 100 entries
}

// Follow the leaders of all groups.
func ExampleHost_Events() {
	ctx := context.Background()
	host, _ := openShards(ctx, 0)
	stream, err := host.Events(engine.EventLeaderChanged)
	if err != nil {
		log.Fatal(err)
	}
	defer stream.Close()
	shard, err := host.Open(7, engine.GroupConfig{}, counter{})
	if err != nil {
		log.Fatal(err)
	}
	if err := shard.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1, Address: host.Addr()})); err != nil {
		fmt.Println(err)
	}
	event, err := stream.Next(ctx)
	if err != nil {
		log.Fatal(err)
	}
	changed := event.Event.(engine.LeaderChanged)
	fmt.Printf("node %d leads group %d; %d events were missed\n", changed.Leader.ID, event.Group, stream.Dropped())
	if err := host.Close(); err != nil {
		log.Fatal(err)
	}
	<-host.Done()
	if err := host.Err(); err != nil { // why it stopped by itself
		log.Fatal(err)
	}
	// Output: node 1 leads group 7; 0 events were missed
}

// A group has lost its quorum for good, and its state was restored into a new one. Delete what is
// left of it.
func ExampleHost_Abandon() {
	ctx := context.Background()
	host, shards := openShards(ctx, 1)
	defer host.Close()
	members := engine.NewMembership(engine.Node{ID: 1, Address: host.Addr()}, engine.Node{ID: 2, Address: "127.0.0.1:1"}, engine.Node{ID: 3, Address: "127.0.0.1:2"})
	lost, err := host.Open(2, engine.GroupConfig{}, counter{})
	if err != nil {
		log.Fatal(err)
	}
	if err := lost.Initialize(ctx, members); err != nil {
		fmt.Println(err)
	}
	if err := host.Abandon(2); err != nil { // Remove would wait for the others
		log.Fatal(err)
	}
	_, err = shards[0].Propose(ctx, []byte("hello"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("groups:", host.Groups())
	if err := host.FinishRemoval(2); err != nil { // none of its snapshots is left
		log.Fatal(err)
	}
	// Output: groups: [{1 true false} {2 false true}]
}

// A restored catalog may name a deleted group. Opening it brings nothing back.
func ExampleHost_IsRemoved() {
	host, _ := openShards(context.Background(), 1)
	defer host.Close()
	fmt.Println("removed:", host.IsRemoved(1))
	if err := host.Abandon(1); err != nil {
		log.Fatal(err)
	}
	if _, err := host.Open(1, engine.GroupConfig{}, counter{}); err != nil {
		log.Fatal(err)
	}
	fmt.Println("removed:", host.IsRemoved(1))
	// Output:
	// removed: false
	// removed: true
}

func ExampleRaft_Dissolve() {
	ctx := context.Background()
	host, shards := openShards(ctx, 1)
	defer host.Close()
	if _, err := shards[0].ChangeMembership(ctx, engine.AddLearner(engine.Node{ID: 2, Address: "127.0.0.1:1"})); err != nil {
		fmt.Println(err)
	}
	if err := shards[0].Dissolve(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println("members:", len(shards[0].Membership().Nodes))
	if err := host.Abandon(1); err != nil { // and then on each other host
		log.Fatal(err)
	}
	// Output: members: 1
}

// openShards returns a host that leads groups 1 to n alone.
func openShards(ctx context.Context, n int) (*engine.Host, []*engine.Raft) {
	host, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{
		NodeID: 1, ClusterID: "shards", Log: engine.MemoryLog(), Listen: "127.0.0.1:0",
		ElectionTimeoutMin: 250 * time.Millisecond, // the first Initialize waits this long
		DiskStallTimeout:   time.Minute,            // a busy machine may pause
	}})
	if err != nil {
		panic("BUG: " + err.Error())
	}
	shards := make([]*engine.Raft, n)
	for i := range shards {
		if shards[i], err = host.Open(engine.GroupID(i+1), engine.GroupConfig{}, counter{}); err != nil {
			panic("BUG: " + err.Error())
		}
		if err := shards[i].Initialize(ctx, engine.NewMembership(engine.Node{ID: 1, Address: host.Addr()})); err != nil {
			panic("BUG: " + err.Error())
		}
		if _, err := elected(ctx, shards[i]); err != nil {
			panic("BUG: " + err.Error())
		}
		if _, err := shards[i].EnsureLinearizable(ctx); err != nil {
			panic("BUG: " + err.Error())
		}
	}
	return host, shards
}

// Most hosts are lost for good. Create a new cluster from the groups of one that is left.
func ExampleRecoverHost() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	cfg := engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "lost", Dir: filepath.Join(dir, "old"), Listen: "127.0.0.1:0"}}
	host, _ := engine.OpenHost(cfg)
	for group := engine.GroupID(1); group <= 2; group++ {
		shard, _ := host.Open(group, engine.GroupConfig{}, counter{})
		_ = shard.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1, Address: host.Addr()}))
	}
	host.Close()

	left := engine.StoppedNode{Dir: cfg.Dir}
	all, err := left.ExamineGroups()
	if err != nil {
		log.Fatal(err)
	}
	for _, data := range all {
		fmt.Printf("group %d lacks %v\n", data.Group, data.Lacks)
	}
	cfg.ClusterID, cfg.Dir = "recovered", filepath.Join(dir, "new")
	if err := engine.RecoverHost(cfg, left, "127.0.0.1:7000"); err != nil {
		log.Fatal(err)
	}
	// Output:
	// group 1 lacks <nil>
	// group 2 lacks <nil>
}
