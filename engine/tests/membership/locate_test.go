package membership

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// whereabouts is what a program knows about the addresses of its nodes.
type whereabouts struct {
	mu sync.Mutex
	at map[codec.NodeID]string
}

func (w *whereabouts) find(_ context.Context, id codec.NodeID) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.at[id]
}

func (w *whereabouts) put(id codec.NodeID, address string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.at[id] = address
}

// TestAllNodesAtNewAddresses: with PeerAddress the nodes elect a leader, which corrects the
// membership; from then on they don't need it. It is enough if one node has it.
func TestAllNodesAtNewAddresses(t *testing.T) {
	t.Parallel()
	for _, knowing := range []codec.NodeID{1, 3} {
		t.Run(fmt.Sprint("known to ", knowing), func(t *testing.T) {
			t.Parallel()
			c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.LongTimeouts})
			c.Propose("before")
			c.Agree(1)
			for id := codec.NodeID(1); id <= 3; id++ {
				c.Close(id)
			}
			now := &whereabouts{at: map[codec.NodeID]string{}}
			for id := codec.NodeID(1); id <= 3; id++ {
				cfg := c.Configs[id]
				if cfg.Listen = "127.0.0.1:0"; id <= knowing {
					cfg.PeerAddress = now.find
				}
				c.Configs[id] = cfg
				c.Open(id)
				now.put(id, c.Nodes[id].Addr())
			}
			c.Propose("at new addresses")
			for id := codec.NodeID(1); id <= 3; id++ {
				c.Change(engine.SetNode(c.Node(id)))
			}
			c.Agree(2)
			for id := codec.NodeID(1); id <= 3; id++ {
				cfg := c.Configs[id]
				cfg.Listen, cfg.PeerAddress = c.Nodes[id].Addr(), nil
				c.Configs[id] = cfg
				c.Close(id)
			}
			for id := codec.NodeID(1); id <= 3; id++ {
				c.Open(id)
			}
			c.Propose("by the membership")
			c.Agree(3)
		})
	}
}

// TestPeerAddressThatDoesNotHelp: whatever the function does, peers are found at their addresses in
// the membership, and Close does not wait for it.
func TestPeerAddressThatDoesNotHelp(t *testing.T) {
	t.Parallel()
	for what, ask := range map[string]func(call context.Context, testEnded <-chan struct{}) string{
		"nothing":        func(context.Context, <-chan struct{}) string { return "" },
		"no address":     func(context.Context, <-chan struct{}) string { return "somewhere" },
		"nobody there":   func(context.Context, <-chan struct{}) string { return "127.0.0.1:1" },
		"panic":          func(context.Context, <-chan struct{}) string { panic("no idea") },
		"until its end":  func(ctx context.Context, _ <-chan struct{}) string { <-ctx.Done(); return "" },
		"without an end": func(_ context.Context, testEnded <-chan struct{}) string { <-testEnded; return "" },
	} {
		testbed.RunVirtually(t, what, func(t *testing.T) {
			ended := make(chan struct{})
			t.Cleanup(func() { close(ended) }) // after the nodes have closed
			c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Memory: true, Adjust: func(cfg *engine.Config) {
				cfg.PeerAddress = func(ctx context.Context, _ codec.NodeID) string { return ask(ctx, ended) }
			}})
			c.Propose("x")
			c.Agree(1)
		})
	}
}
