package engine_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"math/bits"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/netio"
)

// Get a node's role, its progress, and its peers.
func ExampleRaft_Metrics() {
	nodes, leader := openCluster(context.Background(), 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	if _, err := leader.Propose(context.Background(), []byte("hello")); err != nil {
		fmt.Println(err)
	}
	m := leader.Metrics()
	fmt.Println("role:", m.Role)
	fmt.Println("leads:", m.Leader == leader.NodeID())
	fmt.Println("applied is at most commit:", m.Applied <= m.Commit)
	fmt.Println("entries:", m.Entries)
	fmt.Println("peers:", len(m.Peers))
	// Output:
	// role: leader
	// leads: true
	// applied is at most commit: true
	// entries: 1
	// peers: 2
}

// The version of the engine in this program, for its logs and metrics.
func ExampleVersion() {
	version := engine.Version()
	fmt.Println(version == "(devel)" || strings.HasPrefix(version, "v"))
	// Output:
	// true
}

// A load balancer asks whether a node can serve clients. One that belongs to no cluster yet can't.
func ExampleRaft_Ready() {
	node, err := engine.Open(engine.Config{
		NodeID: 1, ClusterID: "new", Log: engine.MemoryLog(), Listen: "127.0.0.1:0",
	}, counter{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	fmt.Println("not a member yet:", errors.Is(node.Ready(ctx), engine.ErrNotMember))
	if err := node.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})); err != nil {
		fmt.Println(err)
	}
	if _, err := node.WaitLeader(ctx); err != nil {
		fmt.Println(err)
	}
	if err := node.Ready(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: not a member yet: true
}

// A process manager asks whether to restart a node. One without a cluster needs no restart, one
// that has stopped does.
func ExampleRaft_Alive() {
	raftLog := engine.MemoryLog()
	node, err := engine.Open(engine.Config{
		NodeID: 1, ClusterID: "new", Log: raftLog, Transport: netio.NewNetwork().Transport(1, "new", raftLog.Incarnation()),
	}, counter{})
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := node.Alive(ctx); err != nil {
		log.Fatal(err)
	}
	if err := node.Close(); err != nil {
		log.Fatal(err)
	}
	fmt.Println("stopped:", errors.Is(node.Alive(ctx), engine.ErrStopped))
	// Output: stopped: true
}

// Make histograms of the time that writes spend in each stage.
func ExampleStage() {
	var mu sync.Mutex                   // Stages is called from several goroutines
	var stages [engine.StageEnd][65]int // counts of durations below 1, 2, 4, 8 ... nanoseconds
	node, err := engine.Open(engine.Config{
		NodeID: 1, ClusterID: "example", Log: engine.MemoryLog(), Listen: "127.0.0.1:0",
		Stages: func(st engine.StageTime) {
			mu.Lock()
			defer mu.Unlock()
			stages[st.Stage][bits.Len64(uint64(st.Duration))]++
		},
	}, counter{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()
	if err := node.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})); err != nil {
		log.Fatal(err)
	}
	if _, err := node.WaitLeader(ctx); err != nil {
		log.Fatal(err)
	}
	if _, err := node.Propose(ctx, []byte("hello")); err != nil {
		log.Fatal(err)
	}
	mu.Lock()
	defer mu.Unlock()
	for s := engine.StageIntake; s < engine.StageEnd; s++ {
		puts := 0
		for _, n := range stages[s] {
			puts += n
		}
		fmt.Println(s, puts)
	}
	// Output:
	// intake 1
	// wal_write 0
	// wal_sync 0
	// network 0
	// quorum 1
	// apply 1
	// answer 1
}

// Follow the leader, to know at once where to send proposals.
func ExampleWatch() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	target := leader.NodeID()%3 + 1
	for id := range engine.Watch(ctx, leader, func(m engine.Metrics) engine.NodeID { return m.Leader }) {
		switch id {
		case leader.NodeID():
			fmt.Println("it leads itself")
			if err := leader.TransferLeadership(ctx, target); err != nil {
				fmt.Println(err)
			}
		case target:
			fmt.Println("another one leads")
			return
		}
	}
	// Output:
	// it leads itself
	// another one leads
}

// Wait until a follower has applied a write of the leader.
func ExampleRaft_Wait() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	result, err := leader.Propose(ctx, []byte("hello"))
	if err != nil {
		log.Fatal(err)
	}
	follower := nodes[leader.NodeID()%3+1]
	m, err := follower.Wait(ctx, engine.AppliedAtLeast(result.LogID.Index))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("applied:", m.Applied >= result.LogID.Index)

	few := engine.When("fewer than 4 members", func(m engine.Metrics) bool { return len(m.Membership.Nodes) < 4 })
	_, err = follower.Wait(ctx, engine.All(engine.HasLeader(), engine.VotersAre(1, 2, 3), few))
	if err != nil {
		log.Fatal(err)
	}
	// Output: applied: true
}

// Combine conditions, and add one of your own.
func ExampleCondition() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	result, err := leader.Propose(ctx, []byte("hello"))
	if err != nil {
		log.Fatal(err)
	}
	at := result.LogID.Index
	_, err = leader.Wait(ctx, engine.All(
		engine.RoleIs(engine.RoleLeader), engine.Established(), engine.TermAtLeast(1), engine.MembershipHas(1, 2, 3),
		engine.LastAtLeast(at), engine.FlushedAtLeast(at), engine.CommittedAtLeast(at)))
	if err != nil {
		log.Fatal(err)
	}

	ended, cancel := context.WithCancel(ctx)
	cancel()
	_, err = leader.Wait(ended, engine.Any(engine.SnapshotAtLeast(1000), engine.PurgedAtLeast(1000)))
	fmt.Println(err)
	// Output: waiting for a snapshot up to index 1000 or index 1000 to be purged: context canceled
}

// Read several values of the same moment.
func ExampleRaft_Inspect() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1)
	defer nodes[1].Close()
	result, err := leader.Propose(ctx, []byte("hello"))
	if err != nil {
		log.Fatal(err)
	}
	err = leader.Inspect(ctx, func(v *engine.View) {
		frame, _ := v.FrameAt(result.LogID.Index)
		fmt.Println("in the log:", v.Holds(result.LogID))
		fmt.Println("kind:", frame.Kind)
		fmt.Println("entries:", frame.Count)
		fmt.Println("leader:", v.Metrics().Leader)
		id, held := v.LogIDAt(result.LogID.Index)
		fmt.Println("same ID:", id == result.LogID)
		fmt.Println("held:", held)
		fmt.Println("committed:", v.Status().Commit >= id.Index)
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// in the log: true
	// kind: normal
	// entries: 1
	// leader: 1
	// same ID: true
	// held: true
	// committed: true
}

// Run a part of the program on the leader only.
func ExampleRaft_OnLeader() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	calls := make(chan string)
	end, err := leader.OnLeader(
		func(ctx context.Context, _ engine.Vote) { calls <- fmt.Sprint("start ", ctx.Err()) },
		func(engine.Vote) { calls <- "stop" })
	if err != nil {
		log.Fatal(err)
	}
	defer end()
	fmt.Println(<-calls)
	if err := leader.TransferLeadership(ctx, leader.NodeID()%3+1); err != nil {
		fmt.Println(err)
	}
	fmt.Println(<-calls)
	// Output:
	// start <nil>
	// stop
}

// Connect to each new leader.
func ExampleRaft_OnLeaderChange() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	target := leader.NodeID()%3 + 1
	leads := make(chan bool, 1)
	end, err := leader.OnLeaderChange(func(now engine.Node, _ engine.Vote) {
		if now.ID == target {
			leads <- true
		}
	})
	if err != nil {
		log.Fatal(err)
	}
	defer end()
	if err := leader.TransferLeadership(ctx, target); err != nil {
		log.Fatal(err)
	}
	fmt.Println("leads:", <-leads)
	// Output: leads: true
}

// Keep the address to which clients are redirected up to date, also while the leader stays.
func ExampleRaft_OnLeaderUpdate() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	urls := make(chan string, 1)
	end, err := leader.OnLeaderUpdate(func(now engine.Node, _ engine.Vote) {
		if now.Data != "" {
			urls <- now.Data
		}
	})
	if err != nil {
		log.Fatal(err)
	}
	defer end()
	if _, err := leader.ChangeMembership(ctx, engine.SetNode(engine.Node{ID: leader.NodeID(), Data: "https://leader.example"})); err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-urls)
	// Output:
	// https://leader.example
}

// Follow a transfer of leadership on the node that receives it.
func ExampleRaft_Events() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	target := nodes[leader.NodeID()%3+1]
	stream, err := target.Events(engine.EventElectionWon, engine.EventLeaderChanged)
	if err != nil {
		log.Fatal(err)
	}
	defer stream.Close()
	if err := leader.TransferLeadership(ctx, target.NodeID()); err != nil {
		fmt.Println(err)
	}
	for event := range stream.All(ctx) {
		switch e := event.(type) {
		case engine.ElectionWon:
			fmt.Println("won")
		case engine.LeaderChanged:
			if e.Leader.ID == target.NodeID() {
				fmt.Println("leads, and nothing was missed:", stream.Dropped() == 0)
				return
			}
		}
	}
	// Output:
	// won
	// leads, and nothing was missed: true
}

// Take events one by one, for as long as a context allows.
func ExampleEventStream() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1)
	defer nodes[1].Close()
	stream, err := leader.Events(engine.EventMembershipChanged)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := leader.ChangeMembership(ctx, engine.AddLearner(engine.Node{ID: 2})); err != nil {
		fmt.Println(err)
	}
	event, err := stream.Next(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("membership changed:", event.Kind() == engine.EventMembershipChanged)
	stream.Close() // ends all calls that wait for an event
	_, err = stream.Next(ctx)
	fmt.Println(err)
	// Output:
	// membership changed: true
	// the stream of events was closed: stopped
}

// Log everything from one component, and only records that need an operator from the others.
func ExampleConfig_logLevels() {
	var network slog.LevelVar // may be changed while the node runs
	network.Set(slog.LevelWarn)
	raftLog := engine.MemoryLog()
	node, err := engine.Open(engine.Config{
		NodeID: 1, ClusterID: "logs", Log: raftLog, Transport: netio.NewNetwork().Transport(1, "logs", raftLog.Incarnation()),
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
		LogLevels: map[engine.Component]slog.Leveler{
			engine.ComponentNetwork: &network,
			engine.ComponentLog:     slog.LevelError,
		},
	}, counter{})
	fmt.Println(err)
	fmt.Println(node.Close())
	// Output:
	// <nil>
	// <nil>
}
