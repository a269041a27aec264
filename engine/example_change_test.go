package engine_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/netio"
)

// openNode opens a node in memory, on a network inside this process.
func openNode(net *netio.Network, id engine.NodeID) *engine.Raft {
	return openWithTimeout(net, id, 5*time.Second) // a busy machine may pause without causing an election
}

func openWithTimeout(net *netio.Network, id engine.NodeID, electionTimeout time.Duration) *engine.Raft {
	raftLog := engine.MemoryLog()
	node, err := engine.Open(engine.Config{
		NodeID: id, ClusterID: "examples", Log: raftLog, Transport: net.Transport(id, "examples", raftLog.Incarnation()),
		ElectionTimeoutMin: electionTimeout,
		NoTransferOnClose:  true, // closing a node has the same effect as losing it
	}, counter{})
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return node
}

// openListening opens a node in memory, on a port that the system chooses. Such a node need not
// wait before it becomes the only member of a cluster; see [engine.Raft.Initialize].
func openListening(id engine.NodeID) *engine.Raft {
	node, err := engine.Open(engine.Config{
		NodeID: id, ClusterID: "examples", Log: engine.MemoryLog(), Listen: "127.0.0.1:0",
		ElectionTimeoutMin: 5 * time.Second, // a busy machine may pause without causing an election
		NoTransferOnClose:  true,            // all nodes close together
	}, counter{})
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return node
}

// elected makes a node of a new cluster start an election at once, instead of after a timeout, and
// returns the leader.
func elected(ctx context.Context, node *engine.Raft) (engine.Node, error) {
	for wait := 50 * time.Millisecond; ; wait *= 2 {
		_ = node.Trigger().Elect() // refused if another node leads
		soon, cancel := context.WithTimeout(ctx, wait)
		leader, err := node.WaitLeader(soon)
		cancel()
		if err == nil || ctx.Err() != nil {
			return leader, err
		}
	}
}

// openCluster opens the nodes of a new cluster.
func openCluster(ctx context.Context, ids ...engine.NodeID) (nodes map[engine.NodeID]*engine.Raft, leader *engine.Raft) {
	net := netio.NewNetwork()
	nodes = map[engine.NodeID]*engine.Raft{}
	var members []engine.Node
	for _, id := range ids {
		if len(ids) == 1 {
			// A lone voter can't lose an election, and its Initialize waits for this timeout.
			nodes[id] = openWithTimeout(net, id, 100*time.Millisecond)
		} else {
			nodes[id] = openNode(net, id)
		}
		members = append(members, engine.Node{ID: id, Address: nodes[id].Addr()})
	}
	if err := nodes[ids[0]].Initialize(ctx, engine.NewMembership(members...)); err != nil {
		panic("BUG: " + err.Error())
	}
	first, err := elected(ctx, nodes[ids[0]])
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return nodes, nodes[first.ID]
}

// A cluster of one node grows to three voters in one call. The new nodes are learners until they
// have caught up. The next change is made only if the membership is still the same.
func ExampleRaft_ChangeMembership() {
	ctx := context.Background()
	var nodes []*engine.Raft
	for id := engine.NodeID(1); id <= 3; id++ {
		nodes = append(nodes, openListening(id))
		defer nodes[id-1].Close()
	}
	first := nodes[0]
	if err := first.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1, Address: first.Addr()})); err != nil {
		log.Fatal(err)
	}
	if _, err := elected(ctx, first); err != nil {
		log.Fatal(err)
	}
	grown, err := first.ChangeMembership(ctx,
		engine.AddVoter(engine.Node{ID: 2, Address: nodes[1].Addr()}),
		engine.AddVoter(engine.Node{ID: 3, Address: nodes[2].Addr()}))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(first.Membership().Configs)

	_, err = first.ChangeMembership(ctx, engine.IfMembership(grown), engine.Demote(3))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(first.Membership().Configs)

	_, err = first.ChangeMembership(ctx, engine.IfMembership(grown), engine.Remove(3))
	var changed *engine.ChangedError
	fmt.Println("refused, since it was changed:", errors.As(err, &changed))
	// Output:
	// [majority of [1 2 3]]
	// [majority of [1 2]]
	// refused, since it was changed: true
}

// Of four voters, three elect a leader and two commit a write, so writes continue after the loss of
// two nodes. Quorums that might not intersect are rejected.
func ExampleSetQuorum() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3, 4)
	for _, n := range nodes {
		defer n.Close()
	}
	_, err := leader.ChangeMembership(ctx, engine.SetQuorum(engine.QuorumSystem{Kind: engine.QuorumFlexible, Election: 3, Write: 2}))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(leader.Membership().Configs)

	_, err = leader.ChangeMembership(ctx, engine.SetQuorum(engine.QuorumSystem{Kind: engine.QuorumFlexible, Election: 2, Write: 2}))
	if miss, ok := errors.AsType[*engine.IntersectionError](err); ok {
		fmt.Println("nothing in common:", miss.Quorums)
	}
	// Output:
	// [flexible of [1 2 3 4], election 3, write 2]
	// nothing in common: [[1 2] [3 4]]
}

// Transfer the leadership before stopping a node: no proposal is lost, and no election timeout
// passes.
func ExampleRaft_TransferLeadership() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	target := leader.NodeID()%3 + 1
	err := leader.TransferLeadership(ctx, target)
	next, _ := leader.Leader()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("the target leads:", next.ID == target)

	_, err = leader.Propose(ctx, []byte("x"))
	var elsewhere *engine.NotLeaderError
	fmt.Println("the error names it:", errors.As(err, &elsewhere) && elsewhere.Leader.ID == target)
	// Output:
	// the target leads: true
	// the error names it: true
}

// The leader is known to be gone, so a follower is told to take over at once. In this example
// elections by timeout are off.
func ExampleTrigger() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
		if err := n.SetSwitches(engine.Switches{NoElections: true}); err != nil {
			fmt.Println(err)
		}
	}
	for _, n := range nodes {
		if _, err := n.WaitLeader(ctx); err != nil {
			fmt.Println(err)
		}
	}
	if err := leader.Close(); err != nil {
		fmt.Println(err)
	}
	delete(nodes, leader.NodeID())

	// Voters reject a candidate with a shorter log, so choose the node with the longer one.
	var best *engine.Raft
	for _, n := range nodes {
		if err := n.ForgetLeader(); err != nil {
			fmt.Println(err)
		}
		if best == nil || n.Metrics().Last.Compare(best.Metrics().Last) > 0 {
			best = n
		}
	}
	if err := best.Trigger().Elect(); err != nil {
		fmt.Println(err)
	}
	next, err := best.WaitLeader(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("the preferred node leads:", next.ID == best.NodeID())
	// Output: the preferred node leads: true
}

// Add a node as a learner, and make it a voter once it has caught up.
func ExampleRaft_WaitCaughtUp() {
	ctx := context.Background()
	first, second := openListening(1), openListening(2)
	defer first.Close()
	defer second.Close()
	if err := first.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1, Address: first.Addr()})); err != nil {
		log.Fatal(err)
	}
	if _, err := elected(ctx, first); err != nil {
		log.Fatal(err)
	}
	_, err := first.ChangeMembership(ctx, engine.AddLearner(engine.Node{ID: 2, Address: second.Addr()}))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(first.Membership().Configs)
	if err := first.WaitCaughtUp(ctx, 2); err != nil {
		log.Fatal(err)
	}
	_, err = first.ChangeMembership(ctx, engine.Promote(2))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(first.Membership().Configs)
	// Output:
	// [majority of [1]]
	// [majority of [1 2]]
}

// Name all voters at once, give a member a priority, then require the agreement of two voter
// configs.
func ExampleReplaceVoters() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	_, err := leader.ChangeMembership(ctx,
		engine.ReplaceVoters(1, 2), // node 3 becomes a learner
		engine.SetNode(engine.Node{ID: 1, Address: nodes[1].Addr(), Priority: 1}))
	m, err2 := waitVoters(ctx, nodes[1], 1, 2)
	if err != nil {
		log.Fatal(err)
	}
	if err2 != nil {
		log.Fatal(err2)
	}
	fmt.Println("quorums:", m.Configs)
	fmt.Println("nodes:", len(m.Nodes))

	leader, err = leaderOf(ctx, nodes)
	if err != nil {
		log.Fatal(err)
	}
	both, one := m.Configs[0], m.Configs[0]
	one.Voters = []engine.NodeID{1}
	_, err = leader.ChangeMembership(ctx, engine.SetConfigs(both, one))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(leader.Membership().Configs)
	// Output:
	// quorums: [majority of [1 2]]
	// nodes: 3
	// [majority of [1 2] majority of [1]]
}

// waitVoters returns the membership of a node as soon as it has these voters.
func waitVoters(ctx context.Context, n *engine.Raft, ids ...engine.NodeID) (engine.EffectiveMembership, error) {
	m, err := n.Wait(ctx, engine.VotersAre(ids...))
	return m.Membership, err
}

// leaderOf returns the leader, which may be another node after the previous one became a learner.
func leaderOf(ctx context.Context, nodes map[engine.NodeID]*engine.Raft) (*engine.Raft, error) {
	m, err := nodes[1].Wait(ctx, engine.Any(engine.LeaderIs(1), engine.LeaderIs(2)))
	return nodes[m.Leader], err
}

// Turn parts of the protocol off, and do their work by hand.
func ExampleRaft_SetSwitches() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
		if err := n.SetSwitches(engine.Switches{NoElections: true, NoHeartbeats: true}); err != nil {
			fmt.Println(err)
		}
	}
	fmt.Println("heartbeats are off:", leader.Metrics().Switches.NoHeartbeats)
	if err := leader.Trigger().Heartbeat(); err != nil {
		log.Fatal(err)
	}
	_, err := leader.Wait(ctx, engine.QuorumWithin(time.Minute))
	if err != nil {
		log.Fatal(err)
	}
	// Output: heartbeats are off: true
}

// A peer returned without the end of its log. If the entries that it had acknowledged may be lost,
// the leader can replicate to it again.
func ExampleTrigger_AllowReversion() {
	nodes, leader := openCluster(context.Background(), 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	for _, peer := range leader.Metrics().Peers {
		if peer.Lost { // not the case here
			if err := leader.Trigger().AllowReversion(peer.Node); err != nil {
				log.Fatal(err)
			}
		}
	}
	if err := leader.Trigger().AllowReversion(leader.NodeID()%3 + 1); err != nil { // allowed once, now or later
		log.Fatal(err)
	}
	fmt.Println("node 9 is refused:", errors.Is(leader.Trigger().AllowReversion(9), engine.ErrNotMember))
	// Output: node 9 is refused: true
}

// A node with a restored disk waits for entries that only a lost node had. The operator gives them
// up.
func ExampleTrigger_LiftFloor() {
	ctx := context.Background()
	nodes, leader := openCluster(ctx, 1, 2, 3)
	for _, n := range nodes {
		defer n.Close()
	}
	if floor, below := leader.Floor(); below { // not the case here
		fmt.Println("writes after", floor.Last, "may be lost")
	}
	if err := leader.Trigger().LiftFloor(ctx); err != nil { // without a floor, it changes nothing
		log.Fatal(err)
	}
	// Output:
}
