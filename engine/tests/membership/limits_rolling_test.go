package membership

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestLimitsDifferWhileTheyAreChanged: limits apply to proposals at a node. Entries in another
// node's log always get through, also to a node that returns.
func TestLimitsDifferWhileTheyAreChanged(t *testing.T) {
	testbed.Virtually(t, testLimitsDifferWhileTheyAreChanged)
}

func testLimitsDifferWhileTheyAreChanged(t *testing.T) {
	const generous codec.NodeID = 3
	c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) {
		testbed.LongTimeouts(cfg)
		cfg.ProposalBytesMax, cfg.FrameBytesMax, cfg.WindowBytesMax, cfg.ReceiveBytesMax = 64<<10, 64<<10, 64<<10, 64<<10
		if cfg.NodeID == generous {
			cfg.ProposalBytesMax = 20 << 20
		}
	}})
	lead(c, generous)
	c.Close(1)
	for _, data := range []string{strings.Repeat("x", 10<<20), "small"} {
		if _, err := c.Nodes[generous].Propose(t.Context(), []byte(data)); err != nil {
			t.Fatal(err)
		}
	}
	c.Open(1)
	c.Agree(2)
	lead(c, 1)
	c.Close(2)
	c.Propose("by a leader whose own limit is below what is in its log")
	c.Open(2)
	c.Agree(3)
}

// lead transfers the leadership to a node.
func lead(c *testbed.Cluster, id codec.NodeID) {
	c.T.Helper()
	if l := c.Leader(); l.NodeID() != id {
		if err := l.TransferLeadership(c.T.Context(), id); err != nil {
			c.T.Fatal(err)
		}
	}
}
