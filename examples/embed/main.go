// One node of a replicated key-value store. Start it three times, with -id 1, -id 2 and -id 3.

package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"

	"github.com/millrace/millrace/engine"
)

// store is the state machine. Every node applies the same writes in the same order.
type store struct {
	mu     sync.Mutex
	values map[string]string
}

func (s *store) Apply(entries []engine.Entry, results []engine.Result) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, entry := range entries {
		key, value, _ := strings.Cut(string(entry.Data), "=")
		results[i].Data = []byte(s.values[key]) // the writer gets the old value
		s.values[key] = value
	}
	return nil
}

func (s *store) get(key string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.values[key]
}

func main() {
	id := flag.Int("id", 1, "number of this `node`: 1, 2 or 3")
	port := flag.Int("port", 7000, "node N listens on `port`+N")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *id, *port); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, id, port int) error {
	address := func(id int) string { return fmt.Sprintf("127.0.0.1:%d", port+id) }
	s := &store{values: map[string]string{}}
	node, err := engine.Open(engine.Config{
		ClusterID:  "demo",
		Dir:        fmt.Sprintf("embed-data/%d", id),
		Listen:     address(id),
		Join:       []string{address(1), address(2), address(3)}, // the same on all nodes
		JoinExpect: 3,
		Logger:     slog.Default(), // says what the node is waiting for
	}, s)
	if err != nil {
		return err
	}
	defer node.Close()
	if _, err := node.WaitLeader(ctx); err != nil { // the first time, all three nodes must run; later, two
		return err
	}

	// A pool writes from any node. It retries if the leader changes, and never applies a write twice.
	// Do returns when the write is on the disks of two nodes and applied.
	pool := engine.NewSessionPool(node)
	write := fmt.Sprintf("last=node %d", id)
	if _, err := pool.Do(ctx, []byte(write)); err != nil {
		return err
	}
	// Now this node's state is as new as the leader's.
	if _, err := node.EnsureLinearizable(ctx); err != nil {
		return err
	}
	fmt.Printf("last = %q; press Ctrl-C to stop\n", s.get("last"))
	<-ctx.Done()
	return nil
}
