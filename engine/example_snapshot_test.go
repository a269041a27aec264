package engine_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/millrace/millrace/engine"
)

// lines is a state machine that stores every entry as a line of text, with line breaks replaced by
// spaces. A snapshot is a slice, to which later entries only append, so it costs nothing and can be
// written while entries are applied.
type lines struct {
	mu    sync.Mutex
	lines []string
}

func (l *lines) Apply(entries []engine.Entry, _ []engine.Result) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range entries {
		l.lines = append(l.lines, strings.ReplaceAll(string(e.Data), "\n", " "))
	}
	return nil
}

func (l *lines) Snapshot() (engine.SnapshotSource, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	captured := l.lines // Apply only appends, so these elements don't change
	return engine.SnapshotFunc(func(w io.Writer) error {
		for _, line := range captured {
			if _, err := fmt.Fprintln(w, line); err != nil {
				return err
			}
		}
		return nil
	}), nil
}

func (l *lines) Restore(r io.Reader) error {
	b, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = nil // a snapshot may have no lines
	for line := range strings.Lines(string(b)) {
		l.lines = append(l.lines, strings.TrimSuffix(line, "\n"))
	}
	return nil
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines, " ")
}

// openLines opens a cluster of one node in a directory.
func openLines(ctx context.Context, dir string) (*engine.Raft, *lines) {
	state := &lines{}
	node, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "lines", Dir: dir, Listen: "127.0.0.1:0", Keep: engine.LogKeep{Entries: -1}}, state)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	err = node.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()}))
	if err != nil && !errors.Is(err, engine.ErrInitialized) {
		panic("BUG: " + err.Error())
	}
	if _, err := elected(ctx, node); err != nil {
		panic("BUG: " + err.Error())
	}
	return node, state
}

// tempDir returns a directory and a function that removes it.
func tempDir() (dir string, remove func()) {
	dir, err := os.MkdirTemp("", "lines")
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return dir, func() { os.RemoveAll(dir) }
}

// Take a snapshot and purge the log behind it. The node starts from the snapshot when it is opened
// again.
func ExampleTrigger_Snapshot() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	node, _ := openLines(ctx, dir)
	for _, line := range []string{"one", "two"} {
		if _, err := node.Propose(ctx, []byte(line)); err != nil {
			log.Fatal(err)
		}
	}
	at, err := node.Trigger().Snapshot(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("newest snapshot:", node.Metrics().Snapshots.Newest == at)
	fmt.Println("log purged:", node.Metrics().Snapshots.Purged == at)
	node.Close()

	node, state := openLines(ctx, dir)
	defer node.Close()
	_, err = node.Propose(ctx, []byte("three"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("state:", state)
	// Output:
	// newest snapshot: true
	// log purged: true
	// state: one two three
}

// Make room for the next snapshot, for example when an alert says that the disk fills up.
func ExampleTrigger_FreeSpace() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	node, _ := openLines(ctx, dir)
	defer node.Close()
	enough, err := node.Trigger().FreeSpace(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("enough space:", enough)
	fmt.Println("the log's volume has room:", node.FreeSpace().LogBytes != 0)
	// Output:
	// enough space: true
	// the log's volume has room: true
}

// Count events without a subscription, including those from before the program could subscribe.
func ExampleRaft_EventTotals() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	node, _ := openLines(ctx, dir)
	defer node.Close()
	_, err := node.Propose(ctx, []byte("one"))
	totals := node.EventTotals()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("elected:", totals[engine.EventElectionWon].Count > 0, "repaired:", !totals[engine.EventRejoined].Latest.IsZero())
	// Output: elected: true repaired: false
}

// Purge the log up to an entry that a snapshot includes.
func ExampleTrigger_Purge() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	node, _ := openLines(ctx, dir)
	defer node.Close()
	result, err := node.Propose(ctx, []byte("one"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("nothing to purge:", errors.Is(node.Trigger().Purge(ctx, result.LogID.Index), engine.ErrNothingToPurge))
	_, err = node.Trigger().Snapshot(ctx) // this already purges the log, since Config.Keep keeps nothing here
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("purged:", node.Metrics().Snapshots.Purged.Index >= result.LogID.Index)
	// Output:
	// nothing to purge: true
	// purged: true
}

// Read committed entries, until they are purged.
func ExampleRaft_ReadLog() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	node, _ := openLines(ctx, dir)
	defer node.Close()
	for _, line := range []string{"one", "two"} {
		if _, err := node.Propose(ctx, []byte(line)); err != nil {
			log.Fatal(err)
		}
	}
	for entry, err := range node.ReadLog(ctx, 1, 0) {
		if err != nil {
			log.Fatal(err)
		}
		if entry.Kind == engine.EntryNormal {
			fmt.Printf("%s\n", entry.Data)
		}
	}
	if _, err := node.Trigger().Snapshot(ctx); err != nil {
		log.Fatal(err)
	}
	for _, err := range node.ReadLog(ctx, 1, 0) {
		fmt.Println(errors.Is(err, engine.ErrPurged))
	}
	// Output:
	// one
	// two
	// true
}

// Export the state to a directory, and read it as the state machine wrote it.
func ExampleRaft_Export() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	node, _ := openLines(ctx, filepath.Join(dir, "node"))
	defer node.Close()
	result, err := node.Propose(ctx, []byte("one"))
	if err != nil {
		log.Fatal(err)
	}
	at, err := node.Export(ctx, filepath.Join(dir, "export"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("includes the write:", at.Index >= result.LogID.Index)
	state, err := engine.OpenExport(filepath.Join(dir, "export"))
	if err != nil {
		log.Fatal(err)
	}
	defer state.Close()
	text, err := io.ReadAll(state)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%q\n", text)
	cluster, _ := state.Cluster()
	fmt.Println("cluster:", cluster)
	fmt.Println("same log ID:", state.Info().Base.ID == at)
	// Output:
	// includes the write: true
	// "one\n"
	// cluster: lines
	// same log ID: true
}

// Export the state of a cluster, and begin another cluster with it.
func ExampleImport() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	old, _ := openLines(ctx, filepath.Join(dir, "old"))
	if _, err := old.Propose(ctx, []byte("one")); err != nil {
		log.Fatal(err)
	}
	export := filepath.Join(dir, "export")
	_, err := old.Export(ctx, export)
	if err != nil {
		log.Fatal(err)
	}
	old.Close()

	cfg := engine.Config{NodeID: 1, ClusterID: "copy", Dir: filepath.Join(dir, "new"), Listen: "127.0.0.1:0"}
	m := engine.NewMembership(engine.Node{ID: 1, Address: "127.0.0.1:7000"})
	if err := engine.Import(cfg, export, m); err != nil {
		log.Fatal(err)
	}

	state := &lines{}
	node, err := engine.Open(cfg, state)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	if _, err := node.WaitLeader(ctx); err != nil {
		log.Fatal(err)
	}
	_, err = node.Propose(ctx, []byte("two"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("state:", state)
	// Output: state: one two
}

// Replace the state of a running cluster, on all nodes at the same entry.
func ExampleRaft_Restore() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	node, state := openLines(ctx, filepath.Join(dir, "node"))
	defer node.Close()
	if _, err := node.Propose(ctx, []byte("good")); err != nil {
		log.Fatal(err)
	}
	export := filepath.Join(dir, "export")
	if _, err := node.Export(ctx, export); err != nil {
		log.Fatal(err)
	}
	if _, err := node.Propose(ctx, []byte("bad")); err != nil {
		log.Fatal(err)
	}
	good, err := engine.OpenExport(export)
	if err != nil {
		log.Fatal(err)
	}
	defer good.Close()
	_, err = node.Restore(ctx, good)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("state:", state)
	// Output: state: good
}
