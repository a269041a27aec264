package membership

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestWitnessAheadIsNamed: only the closed leader has the entries that the witness has
// acknowledged.
func TestWitnessAheadIsNamed(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.WithWitness(testbed.Options{Nodes: 3, Cables: true}))
		c.Cables.Part([]codec.NodeID{2}, []codec.NodeID{1, 3})
		c.Propose("missed")
		c.Close(1)
		c.Cables.Heal()
		time.Sleep(time.Minute)
		for _, id := range []codec.NodeID{2, 3} {
			err := c.Nodes[id].Ready(t.Context())
			if text := fmt.Sprint(err); !strings.Contains(text, "witness 3 votes only") || !strings.Contains(text, "such as node 1") || strings.Contains(text, "no quorum without") {
				t.Errorf("node %d says %v; want the witness named as ahead and not as silent, and node 1 as the remedy", id, err)
			}
		}
		c.Open(1)
		c.Propose("again")
	})
}
