package engine_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"sync"

	"github.com/millrace/millrace/engine"
)

// A cluster of one node. The program runs twice, and keeps its state.
func Example() {
	dir, remove := tempDir()
	defer remove()
	for range 2 {
		if err := run(context.Background(), dir); err != nil {
			fmt.Println(err)
		}
	}
	// Output:
	// added: the total is 42
	// added: the total is 84
}

// total is the state machine.
type total struct {
	mu  sync.Mutex // Apply and readers run on different goroutines
	sum int
}

func (t *total) Apply(entries []engine.Entry, results []engine.Result) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, entry := range entries {
		n, err := strconv.Atoi(string(entry.Data))
		if err != nil {
			results[i].Data = []byte("not a number") // a result; an error would stop every node
			continue
		}
		t.sum += n
		results[i].Data = []byte("added")
	}
	return nil
}

func run(ctx context.Context, dir string) error {
	state := new(total)
	node, err := engine.Open(engine.Config{
		NodeID: 1, ClusterID: "totals", Dir: dir, Listen: "127.0.0.1:0",
		Logger: slog.Default(), // without one, the node does not report its problems
	}, state)
	if err != nil {
		return err
	}
	defer node.Close()
	members := engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})
	if err := node.Initialize(ctx, members); err != nil && !errors.Is(err, engine.ErrInitialized) {
		return err
	}
	if _, err := node.WaitLeader(ctx); err != nil {
		return err
	}
	result, err := node.Propose(ctx, []byte("42"))
	if err != nil {
		return err
	}
	if _, err := node.EnsureLinearizable(ctx); err != nil {
		return err
	}
	state.mu.Lock()
	defer state.mu.Unlock()
	fmt.Printf("%s: the total is %d\n", result.Data, state.sum)
	return nil
}

func (t *total) Snapshot() (engine.SnapshotSource, error) {
	sum := t.sum
	return engine.SnapshotFunc(func(w io.Writer) error {
		_, err := fmt.Fprint(w, sum)
		return err
	}), nil
}

func (t *total) Restore(r io.Reader) error {
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum, err = strconv.Atoi(string(text))
	return err
}
