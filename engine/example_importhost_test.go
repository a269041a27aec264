package engine_test

import (
	"context"
	"fmt"
	"log"
	"path/filepath"
	"strings"

	"github.com/millrace/millrace/engine"
)

// Make a host whose groups 1 and 2 each begin with an export.
func ExampleImportHost() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	var exports []engine.GroupExport
	for i, line := range []string{"one", "two"} {
		old, _ := openLines(ctx, filepath.Join(dir, line))
		export := engine.GroupExport{Dir: filepath.Join(dir, line+"-export"), Group: engine.GroupID(i + 1)}
		if _, err := old.Propose(ctx, []byte(line)); err != nil {
			fmt.Println(err)
		}
		if _, err := old.Export(ctx, export.Dir); err != nil {
			fmt.Println(err)
		}
		old.Close()
		exports = append(exports, export)
	}

	cfg := engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "copy", Dir: filepath.Join(dir, "host"), Listen: "127.0.0.1:0"}}
	fmt.Println(engine.ImportHost(cfg, engine.NewMembership(engine.Node{ID: 1, Address: "127.0.0.1:7000"}), exports...))

	state := &lines{}
	if err := writeToGroup(ctx, cfg, 2, state, "three"); err != nil {
		log.Fatal(err)
	}
	fmt.Println("state:", state)
	// Output:
	// [1 2] <nil>
	// state: two three
}

// Make a host whose groups begin with states that the program already has.
func ExampleImportHostStates() {
	dir, remove := tempDir()
	defer remove()
	cfg := engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "totals", Dir: dir, Listen: "127.0.0.1:0"}}
	fmt.Println(engine.ImportHostStates(cfg, "",
		engine.GroupState{Group: 1, StateMachine: new(total), State: strings.NewReader("1000"), At: 1},
		engine.GroupState{Group: 2, StateMachine: new(total), State: strings.NewReader("2000"), At: 1},
	))

	state := new(total)
	err := writeToGroup(context.Background(), cfg, 2, state, "42")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("sum:", state.sum)
	// Output:
	// <nil>
	// sum: 2042
}

// writeToGroup opens a host and one of its groups, makes a write, and closes them.
func writeToGroup(ctx context.Context, cfg engine.HostConfig, group engine.GroupID, state engine.StateMachine, data string) error {
	host, err := engine.OpenHost(cfg)
	if err != nil {
		return err
	}
	defer host.Close()
	node, err := host.Open(group, engine.GroupConfig{}, state)
	if err != nil {
		return err
	}
	if _, err := elected(ctx, node); err != nil {
		return err
	}
	_, err = node.Propose(ctx, []byte(data))
	return err
}
