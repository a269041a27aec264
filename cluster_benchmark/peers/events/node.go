package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/peers/events/state"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/engine"
)

// node implements [peers.Standalone]. Clients call the engine directly, as for the target millrace.
type node struct {
	target.Direct
	machine *machine
}

func openNode(c peers.NodeConfig) (*node, error) {
	if c.Dir == "" || c.Listen == "" {
		return nil, fmt.Errorf("%w: a state on disk is measured with store %s and net %s", target.ErrUnsupported, setting.StoreWAL, setting.NetTCP)
	}
	db, err := state.Open(c.Dir)
	if err != nil {
		return nil, err
	}
	n := &node{machine: &machine{DB: db, checker: c.Machine.Machine}}
	cfg := engine.Config{
		NodeID: c.ID, ClusterID: "benchmark", Listen: c.Listen, Advertise: c.Members[c.ID], EntryTime: time.Second,
		Logger:   slog.New(slog.DiscardHandler),
		Insecure: true, // the suite has refused addresses beyond loopback, unless it was given --insecure
	}
	err = target.OpenLog(&cfg, setting.StoreWAL, filepath.Join(c.Dir, "log"), "")
	if err == nil {
		n.Raft, err = engine.Open(cfg, n.machine)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	var members []engine.Node
	for id, address := range c.Members {
		members = append(members, engine.Node{ID: id, Address: address})
	}
	err = n.Initialize(context.Background(), engine.NewMembership(members...))
	if err != nil && !errors.Is(err, engine.ErrInitialized) {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// Leads implements [target.Node].
func (n *node) Leads() bool {
	leader, ok := n.Leader()
	return ok && leader.ID == n.NodeID()
}

// Running implements [target.Node].
func (n *node) Running() bool {
	select {
	case <-n.Done():
		return false
	default:
		return true
	}
}

// Replica implements [target.Node].
func (n *node) Replica() *safety.Machine { return n.machine.checker }

// Read implements [target.Node].
func (n *node) Read(ctx context.Context) (engine.Index, error) {
	if _, err := n.EnsureLinearizable(ctx); err != nil {
		return 0, err
	}
	return n.machine.checker.Last(), nil
}

// Counts implements [peers.Node].
func (n *node) Counts() (batches, writes uint64) {
	return n.machine.batches.Load(), n.machine.checker.Entries()
}

// Written implements [peers.Standalone].
func (n *node) Written() (bytes, syncs uint64) {
	c := target.Count(n.Raft)
	return c.WALBytes, c.WALSyncs
}

// Transfer implements [peers.Standalone].
func (n *node) Transfer(ctx context.Context, to engine.NodeID) error {
	return n.TransferLeadership(ctx, to)
}

// Close stops the node, and checks and closes its database.
func (n *node) Close() error {
	return errors.Join(n.Raft.Close(), n.machine.Close())
}
