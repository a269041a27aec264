package engine_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// deposits is a state machine that adds up amounts, so that an entry that is applied twice changes
// the result.
type deposits struct{ total int }

func (d *deposits) Apply(entries []engine.Entry, results []engine.Result) error {
	for i, e := range entries {
		var amount int
		if _, err := fmt.Sscan(string(e.Data), &amount); err != nil {
			results[i].Data = []byte("not an amount") // an answer; an error would stop every node
			continue
		}
		d.total += amount
		results[i].Data = fmt.Append(nil, d.total)
	}
	return nil
}

// alone returns the leader of a cluster of one node.
func alone(sm engine.StateMachine) (*engine.Raft, error) {
	net, log := &wire{nodes: map[codec.NodeID]*port{}}, newSliceLog()
	node, err := engine.Open(engine.Config{
		NodeID: 1, ClusterID: "alone", Log: log, Transport: &port{net: net, id: 1},
		ElectionTimeoutMin: 100 * time.Millisecond, // Initialize waits that long for peers
	}, sm)
	if err != nil {
		return nil, err
	}
	ctx := context.Background()
	// Name the node's incarnation here, or the leader would record it by an entry of its own.
	member := codec.Node{ID: 1, Incarnation: log.Incarnation()}
	if err := node.Initialize(ctx, codec.NewMembership(codec.OneLeaderPerTerm, member)); err != nil {
		return nil, errors.Join(err, node.Close())
	}
	_, err = elected(ctx, node)
	return node, err
}

// A client lost an answer, perhaps by a crash of its own, and repeats the command. It counts once.
func ExampleSession() {
	node, err := alone(&deposits{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()
	session, err := node.OpenSession(ctx)
	if err != nil {
		log.Fatal(err)
	}
	result, err := session.Do(ctx, []byte("100"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", result.Data)

	serial, err := session.Reserve()
	if err != nil {
		log.Fatal(err)
	}
	kept := session.State() // the client stores this and the command, then proposes it
	result, err = session.Retry(ctx, serial, []byte("50"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", result.Data)

	// After a restart, the client continues from the stored state, without knowing whether the
	// command was proposed.
	session, err = engine.ResumeSession(node, kept)
	if err != nil {
		log.Fatal(err)
	}
	result, err = session.Retry(ctx, kept.Open[0], []byte("50"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", result.Data)
	if err := session.Close(ctx); err != nil {
		log.Fatal(err)
	}
	_, err = node.Submit(ctx, engine.Proposal{Data: []byte("1"), Session: session})
	var expired *engine.SessionExpiredError
	fmt.Println("expired:", errors.As(err, &expired))
	fmt.Println("same session:", expired.Session == kept.ID)
	// Output:
	// 100
	// 150
	// 150
	// expired: true
	// same session: true
}

// Give up a command whose outcome no longer matters, so that there is room for later ones.
func ExampleRaft_OpenSession() {
	node, err := alone(&deposits{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()
	session, err := node.OpenSession(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := session.Reserve(); err != nil {
		log.Fatal(err)
	}
	result, err := node.Submit(ctx, engine.Proposal{Data: []byte("10"), Session: session})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", result.Data)
	open := session.State().Open
	if err := session.GiveUp(open[0]); err != nil {
		log.Fatal(err)
	}
	fmt.Println("same ID:", session.ID() == session.State().ID)
	fmt.Println("open:", open)
	fmt.Println("after GiveUp:", session.State().Open)
	// Output:
	// 10
	// same ID: true
	// open: [1]
	// after GiveUp: []
}

// A program that keeps state outside the log while it leads proposes on condition that it still
// does.
func ExampleRaft_Submit_ifLeader() {
	node, err := alone(&deposits{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()
	lead := node.Metrics().Vote.Leader
	result, err := node.Submit(ctx, engine.Proposal{Data: []byte("10"), IfLeader: lead})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", result.Data)
	lead.Term += 7
	_, err = node.Submit(ctx, engine.Proposal{Data: []byte("10"), IfLeader: lead})
	fmt.Println("leadership error:", errors.As(err, new(*engine.LeadershipError)))
	// Output:
	// 10
	// leadership error: true
}

// Committed is called before the answer: the entry can't be lost any more, but its result is not
// known yet.
func ExampleRaft_Submit() {
	node, err := alone(&deposits{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	result, err := node.Submit(context.Background(), engine.Proposal{
		Data:      []byte("10"),
		Committed: func(id codec.LogID) { fmt.Println("committed at index", id.Index) },
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("applied at index %d: %s\n", result.LogID.Index, result.Data)
	// Output:
	// committed at index 3
	// applied at index 3: 10
}

// together returns three nodes that all know their leader.
func together(ctx context.Context, cluster string) (nodes []*engine.Raft, err error) {
	net := &wire{nodes: map[codec.NodeID]*port{}}
	var members []engine.Node
	for id := engine.NodeID(1); id <= 3; id++ {
		node, err := engine.Open(engine.Config{
			NodeID: id, ClusterID: cluster, Log: newSliceLog(), Transport: &port{net: net, id: id},
			ElectionTimeoutMin: 5 * time.Second, // a busy machine may pause without causing an election
			HeartbeatInterval:  50 * time.Millisecond,
			NoTransferOnClose:  true, // all nodes close together
		}, &deposits{})
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, node)
		members = append(members, engine.Node{ID: id})
	}
	if err := nodes[0].Initialize(ctx, engine.NewMembership(members...)); err != nil {
		return nil, err
	}
	if _, err := elected(ctx, nodes[0]); err != nil {
		return nil, err
	}
	for _, node := range nodes {
		if _, err := node.WaitLeader(ctx); err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

// Write through any node: one that doesn't lead forwards the proposal.
func ExampleForwarding() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, err := together(ctx, "forwarding")
	if err != nil {
		log.Fatal(err)
	}
	for _, node := range nodes {
		defer node.Close()
	}
	for _, node := range nodes {
		// Only one of them leads. If the leader changes now, Do continues with the next one, and
		// the amount still counts once.
		session, err := node.OpenSession(ctx, engine.Forwarding())
		if err != nil {
			log.Fatal(err)
		}
		result, err := session.Do(ctx, []byte("10"))
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s\n", result.Data)
	}
	result, err := nodes[1].Submit(ctx, engine.Proposal{Data: []byte("5"), Forward: true})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", result.Data)
	// Output:
	// 10
	// 20
	// 30
	// 35
}

// Clients of a server repeat a request if they get no answer, at any node, even while the first one
// still works on it. A request names its session and the number of its command. The nodes store
// nothing about the client.
func ExampleRaft_ProposeOnce() {
	type request struct {
		session engine.SessionID // opened by the client's first request
		command uint64           // counted by the client
		body    string
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, err := together(ctx, "server")
	if err != nil {
		log.Fatal(err)
	}
	handle := func(node *engine.Raft, r request) string { // as an HTTP handler of each node would
		result, err := node.ProposeOnce(ctx, r.session, r.command, []byte(r.body))
		if err != nil {
			return err.Error() // the client repeats the request, unless the error is final
		}
		return string(result.Data)
	}

	session, err := nodes[0].OpenSession(ctx, engine.Forwarding())
	if err != nil {
		log.Fatal(err)
	}
	first := request{session.ID(), 1, "100"}
	answers := make(chan string)
	for _, node := range nodes {
		defer node.Close()
		go func() { answers <- handle(node, first) }()
	}
	fmt.Println(<-answers, <-answers, <-answers)
	fmt.Println(handle(nodes[2], request{session.ID(), 2, "50"}))
	fmt.Println(handle(nodes[1], request{session.ID(), 2, "50"}))
	// Output:
	// 100 100 100
	// 150
	// 150
}
