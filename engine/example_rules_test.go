package engine_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"

	"github.com/millrace/millrace/engine"
)

// account adds 100 for each entry. From version 2 on, it charges a fee.
type account struct{ balance int64 }

func (a *account) RuleVersions() (oldest, newest engine.RuleVersion) { return 1, 2 }

func (a *account) Apply(entries []engine.Entry, results []engine.Result) error {
	for i, entry := range entries {
		a.balance += 100
		if entry.RuleVersion >= 2 {
			a.balance-- // the fee
		}
		results[i].Data = strconv.AppendInt(nil, a.balance, 10)
	}
	return nil
}

// The first run holds the new rule back. The second charges the fee only for its own deposit, and so
// does a replay.
func ExampleVersioned() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "account")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	for _, held := range []engine.RuleVersion{1, 0} {
		cfg := engine.Config{NodeID: 1, ClusterID: "bank", Dir: dir, Listen: "127.0.0.1:0", RuleVersionMax: held}
		node, err := engine.Open(cfg, new(account))
		if err == nil && held == 1 {
			err = node.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1}))
		}
		if err == nil {
			_, err = node.WaitLeader(ctx)
		}
		if err != nil {
			log.Fatal(err)
		}
		result, err := node.Propose(ctx, []byte("deposit"))
		fmt.Println("balance", string(result.Data), err, node.Close())
	}

	replayed := new(account)
	_, err = engine.StoppedNode{Dir: dir}.Replay(ctx, replayed)
	fmt.Println("replayed", replayed.balance, err)
	// Output:
	// balance 100 <nil> <nil>
	// balance 199 <nil> <nil>
	// replayed 199 <nil>
}
