package engine_test

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/millrace/millrace/engine"
)

// The total 1000 comes from another system, whose last write had the index 5000.
func ExampleImportState() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "import")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer os.RemoveAll(dir)

	cfg := engine.Config{NodeID: 1, ClusterID: "totals", Dir: dir, Listen: "127.0.0.1:0"}
	if err := engine.ImportState(cfg, new(total), strings.NewReader("1000"), 5000, ""); err != nil {
		fmt.Println(err)
		return
	}

	state := new(total)
	node, err := engine.Open(cfg, state)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer node.Close()
	_, err = node.WaitLeader(ctx)
	if err != nil {
		fmt.Println(err)
		return
	}
	result, err := node.Propose(ctx, []byte("42"))
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(state.sum, result.LogID.Index > 5000)
	// Output: 1042 true
}
