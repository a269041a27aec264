package engine_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/millrace/millrace/engine"
)

// worded is an account that adds a word to its results.
type worded struct{ account }

func (w *worded) Apply(entries []engine.Entry, results []engine.Result) error {
	err := w.account.Apply(entries, results)
	for i := range results {
		results[i].Data = append(results[i].Data, " euros"...)
	}
	return err
}

// A release rewords its results. Replays show that the state is the same, so the difference is accepted.
func ExampleTrigger_Accept() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "account")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	cfg := engine.Config{NodeID: 1, ClusterID: "bank", Dir: dir, Listen: "127.0.0.1:0"}
	node := openAlone(ctx, cfg, new(account))
	if _, err := node.Propose(ctx, []byte("deposit")); errors.Join(err, node.Close()) != nil {
		log.Fatal("the deposit was not stored")
	}

	previous, next := new(account), new(worded)
	copied := engine.StoppedNode{Dir: dir}
	_, errPrevious := copied.Replay(ctx, previous)
	_, errNext := copied.Replay(ctx, next)
	_, differs := errors.AsType[*engine.DivergedError](errNext)
	harmless := errPrevious == nil && differs && previous.balance == next.balance

	node = openAlone(ctx, cfg, new(worded))
	defer node.Close()
	_, err = node.EnsureLinearizable(ctx)
	_, withheld := errors.AsType[*engine.DivergedError](err)
	fmt.Println("withheld:", withheld, "harmless:", harmless)
	if _, err := node.Trigger().Accept(ctx); err != nil {
		log.Fatal(err)
	}
	_, err = node.EnsureLinearizable(ctx)
	fmt.Println("read:", err)
	// Output:
	// withheld: true harmless: true
	// read: <nil>
}

// openAlone opens the only node of a cluster, and waits until it leads.
func openAlone(ctx context.Context, cfg engine.Config, sm engine.StateMachine) *engine.Raft {
	node, err := engine.Open(cfg, sm)
	if err == nil {
		err = node.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1}))
	}
	if err == nil || errors.Is(err, engine.ErrInitialized) {
		_, err = node.WaitLeader(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
	return node
}
