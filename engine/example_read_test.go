package engine_test

import (
	"context"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/netio"
)

// shelf is a state machine that stores one value. It has a lock because it is read while entries
// are applied.
type shelf struct {
	mu    sync.Mutex
	value string
}

func (s *shelf) Apply(entries []engine.Entry, results []engine.Result) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, e := range entries {
		results[i].Data = []byte(s.value) // the answer is the previous value
		s.value = string(e.Data)
	}
	return nil
}

func (s *shelf) get() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.value
}

// openShelves opens three nodes with a shelf each, and returns the index of the leader.
func openShelves(ctx context.Context, change func(*engine.Config)) (nodes []*engine.Raft, shelves []*shelf, leader int) {
	net := netio.NewNetwork()
	var members []engine.Node
	for id := engine.NodeID(1); id <= 3; id++ {
		raftLog, sm := engine.MemoryLog(), &shelf{}
		cfg := engine.Config{
			NodeID: id, ClusterID: "shelves", Log: raftLog, Transport: net.Transport(id, "shelves", raftLog.Incarnation()),
			ElectionTimeoutMin: 5 * time.Second, // a busy machine may pause without causing an election
		}
		change(&cfg)
		node, err := engine.Open(cfg, sm)
		if err != nil {
			panic("BUG: " + err.Error())
		}
		nodes, shelves = append(nodes, node), append(shelves, sm)
		members = append(members, engine.Node{ID: id})
	}
	if err := nodes[0].Initialize(ctx, engine.NewMembership(members...)); err != nil {
		panic("BUG: " + err.Error())
	}
	if _, err := elected(ctx, nodes[0]); err != nil {
		panic("BUG: " + err.Error())
	}
	for _, node := range nodes {
		first, err := node.WaitLeader(ctx)
		if err != nil {
			panic("BUG: " + err.Error())
		}
		leader = int(first.ID) - 1
	}
	return nodes, shelves, leader
}

// The state machine answers a write. On a node that doesn't lead, the error names the leader and
// means that nothing was done.
func ExampleRaft_Propose() {
	ctx := context.Background()
	nodes, _, leader := openShelves(ctx, func(*engine.Config) {})
	for _, n := range nodes {
		defer n.Close()
	}
	for _, value := range []string{"cup", "book"} {
		result, err := nodes[leader].Propose(ctx, []byte(value))
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%q\n", result.Data)
	}
	_, err := nodes[(leader+1)%3].Propose(ctx, []byte("lamp"))
	fmt.Println(engine.FateOf(err))
	// Output:
	// ""
	// "cup"
	// not done
}

// Write several values in one call. Each has its own answer.
func ExampleRaft_ProposeBatch() {
	ctx := context.Background()
	nodes, _, leader := openShelves(ctx, func(*engine.Config) {})
	for _, n := range nodes {
		defer n.Close()
	}
	results, err := nodes[leader].ProposeBatch(ctx, [][]byte{[]byte("cup"), []byte("book"), []byte("lamp")})
	for _, r := range results {
		fmt.Printf("%q at +%d\n", r.Data, r.LogID.Index-results[0].LogID.Index)
	}
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// "" at +0
	// "cup" at +1
	// "book" at +2
}

// Write many values without waiting for each.
func ExampleRaft_SubmitAsync_many() {
	ctx := context.Background()
	nodes, _, leader := openShelves(ctx, func(*engine.Config) {})
	for _, n := range nodes {
		defer n.Close()
	}
	answers := make(chan string, 3)
	for _, value := range []string{"cup", "book", "lamp"} {
		err := nodes[leader].SubmitAsync(context.Background(), engine.Proposal{Data: []byte(value)}, func(r engine.Result, err error) {
			answers <- fmt.Sprintf("%q %v", r.Data, err)
		})

		if err != nil { // such as a BusyError, if there is no room
			fmt.Println(err)
		}
	}
	for range 3 {
		fmt.Println(<-answers)
	}
	// Output:
	// "" <nil>
	// "cup" <nil>
	// "book" <nil>
}

// Follow single calls through a node, by a value in their context.
func ExampleObserver_trace() {
	type name struct{}
	follow := func(ctx context.Context, call engine.TracedCall) *engine.CallTrace {
		who, ok := ctx.Value(name{}).(string)
		if !ok {
			return nil // most calls
		}
		return &engine.CallTrace{End: func(at engine.LogID, err error) { fmt.Println(who, "wrote", call.Bytes, "bytes:", at.Index > 0, err) }}
	}
	ctx := context.Background()
	nodes, _, leader := openShelves(ctx, func(cfg *engine.Config) {
		cfg.Observers = append(cfg.Observers, func(string, engine.NodeID) engine.Observer { return engine.Observer{Trace: follow} })
	})
	for _, n := range nodes {
		defer n.Close()
	}
	answered := make(chan error)
	err := nodes[leader].SubmitAsync(context.WithValue(ctx, name{}, "Ann"), engine.Proposal{Data: []byte("cup")}, func(_ engine.Result, err error) { answered <- err })
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-answered)
	// Output:
	// Ann wrote 3 bytes: true <nil>
	// <nil>
}

// Read on a follower as if it were the leader: every write that was answered before is visible.
func ExampleRaft_EnsureLinearizable() {
	ctx := context.Background()
	nodes, shelves, leader := openShelves(ctx, func(*engine.Config) {})
	for _, n := range nodes {
		defer n.Close()
	}
	result, err := nodes[leader].Propose(ctx, []byte("cup"))
	if err != nil {
		log.Fatal(err)
	}
	follower := (leader + 1) % 3
	index, err := nodes[follower].EnsureLinearizable(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("value:", shelves[follower].get())
	fmt.Println("includes the write:", index >= result.LogID.Index)
	// Output:
	// value: cup
	// includes the write: true
}

// If clocks can be trusted to run at about the same rate, the leader can read without a round trip.
// The read happens within the call, which checks the lease before and after it.
func ExampleRaft_LeaseRead() {
	ctx := context.Background()
	nodes, shelves, leader := openShelves(ctx, func(c *engine.Config) { c.LeaseReads = true })
	for _, n := range nodes {
		defer n.Close()
	}
	if _, err := nodes[leader].Propose(ctx, []byte("cup")); err != nil {
		log.Fatal(err)
	}
	var value string
	err := nodes[leader].LeaseRead(ctx, func() error {
		value = shelves[leader].get()
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(value)
	// Output: cup
}

// Get an index from the leader, and wait until a follower has applied it.
func ExampleRaft_ReadIndex() {
	ctx := context.Background()
	nodes, shelves, leader := openShelves(ctx, func(*engine.Config) {})
	for _, n := range nodes {
		defer n.Close()
	}
	if _, err := nodes[leader].Propose(ctx, []byte("cup")); err != nil {
		log.Fatal(err)
	}
	index, err := nodes[leader].ReadIndex(ctx)
	if err != nil {
		log.Fatal(err)
	}
	follower := (leader + 1) % 3
	_, err = nodes[follower].Wait(ctx, engine.AppliedAtLeast(index))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(shelves[follower].get())
	// Output: cup
}

// Read data that may be a little old, on any node, usually without a round trip.
func ExampleRaft_ReadStale() {
	ctx := context.Background()
	nodes, shelves, leader := openShelves(ctx, func(*engine.Config) {})
	for _, n := range nodes {
		defer n.Close()
	}
	if _, err := nodes[leader].Propose(ctx, []byte("cup")); err != nil {
		log.Fatal(err)
	}
	follower := (leader + 1) % 3
	if _, err := nodes[follower].EnsureLinearizable(ctx); err != nil { // an earlier read
		fmt.Println(err)
		return
	}
	_, err := nodes[follower].ReadStale(ctx, time.Minute)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(shelves[follower].get())
	// Output: cup
}

// A replica keeps serving reads while it is cut off, for up to an hour.
func ExampleRaft_SinceLeaderHeard() {
	ctx := context.Background()
	nodes, _, leader := openShelves(ctx, func(*engine.Config) {})
	for _, n := range nodes {
		defer n.Close()
	}
	follower := nodes[(leader+1)%3]
	if _, err := follower.EnsureLinearizable(ctx); err != nil { // once, to load the state
		fmt.Println(err)
		return
	}
	age, ok := follower.SinceLeaderHeard()
	fmt.Println("may serve:", ok && age < time.Hour)
	// Output: may serve: true
}

// A new leader makes sure that its state includes every write that earlier leaders answered.
func ExampleRaft_Barrier() {
	ctx := context.Background()
	nodes, _, leader := openShelves(ctx, func(*engine.Config) {})
	for _, n := range nodes {
		defer n.Close()
	}
	id, err := nodes[leader].Barrier(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("applied:", nodes[leader].Metrics().Applied >= id.Index)
	// Output: applied: true
}

// Before an operator stops the leader's machine, the other nodes forget the leader, so that they
// can elect a new one at once.
func ExampleRaft_ForgetLeader() {
	ctx := context.Background()
	nodes, _, leader := openShelves(ctx, func(*engine.Config) {})
	for _, n := range nodes {
		defer n.Close()
	}
	if err := nodes[(leader+1)%3].ForgetLeader(); err != nil {
		log.Fatal(err)
	}
	fmt.Println(nodes[leader].ForgetLeader())
	// Output: no leader to forget
}

// Read your own write on a follower.
func ExampleRaft_WaitApplied() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, shelves, leader := openShelves(ctx, func(*engine.Config) {})
	for _, node := range nodes {
		defer node.Close()
	}
	result, err := nodes[leader].Propose(ctx, []byte("tea"))
	if err != nil {
		log.Fatal(err)
	}
	follower := (leader + 1) % len(nodes)
	err = nodes[follower].WaitApplied(ctx, result.LogID.Index)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(shelves[follower].get())
	// Output: tea
}
