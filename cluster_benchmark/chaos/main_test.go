package chaos

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
	"github.com/millrace/millrace/internal/testenv"
)

// TestMain is also the process of a node.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "node" {
		ctx, stop := cleanup.Served(context.Background())
		defer stop()
		if err := Serve(ctx, os.Args[2]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	testenv.Prepare()
	os.Exit(m.Run())
}
