package hashicorp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
)

// A node of hashicorp/raft has set the colour in entry 41. The new cluster continues from there.
func Example() {
	dir, err := os.MkdirTemp("", "move")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer os.RemoveAll(dir)
	address, err := loopback.Free()
	if err == nil {
		err = writeOldNode(dir)
	}
	if err == nil {
		err = move([]string{dir}, filepath.Join(dir, "new"), address)
	}
	if err == nil {
		err = serve(context.Background(), filepath.Join(dir, "new"), address)
	}
	fmt.Println(err)
	// Output:
	// before: {blue 41}, index above 41: true
	// <nil>
}

func move(oldDirs []string, dir, address string) error {
	cfg := engine.Config{ClusterID: "store", Dir: dir, Listen: address, Join: []string{address}}
	return Import(cfg, Program{
		NewFSM: func() (raft.FSM, error) { return newStore(), nil },
		Digest: func(fsm raft.FSM) (string, error) { return fmt.Sprint(fsm.(*store).all()), nil },
	}, oldDirs...)
}

func serve(ctx context.Context, dir, address string) error {
	fsm, addresses := newStore(), []string{address}
	machine := NewMachine(fsm)
	node, err := engine.Open(engine.Config{
		ClusterID: "store", Dir: dir, Listen: address,
		Join: addresses, // of all nodes, this one too
	}, machine)
	if err != nil {
		return err
	}
	defer node.Close()
	if _, err := node.WaitLeader(ctx); err != nil {
		return err
	}
	response, index, err := machine.Propose(ctx, node, []byte("colour=red"))
	fmt.Printf("before: %v, index above 41: %v\n", response, index > 41)
	return err
}

// writeOldNode writes a snapshot up to entry 40, and a log with entry 41.
func writeOldNode(dir string) error {
	snapshots, err := raft.NewFileSnapshotStore(dir, 1, io.Discard)
	if err != nil {
		return err
	}
	_, transport := raft.NewInmemTransport("")
	sink, err := snapshots.Create(raft.SnapshotVersionMax, 40, 1, raft.Configuration{}, 1, transport)
	if err != nil {
		return err
	}
	logs, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
	if err != nil {
		return err
	}
	return errors.Join(frozen{}.Persist(sink), logs.StoreLog(&raft.Log{Index: 41, Term: 1, Data: []byte("colour=blue")}), logs.Close())
}
