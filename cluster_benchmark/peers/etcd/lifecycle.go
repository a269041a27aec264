package main

import (
	"context"
	"errors"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/codec"
)

// openNode opens a node's log and, unless it has no address, its network. everyone is as for
// [openStorage].
func openNode(cfg peers.NodeConfig, everyone func() uint64) (*node, error) {
	log, err := openStorage(len(cfg.Members), keepEntriesMax, cfg.Dir, everyone)
	if err != nil {
		return nil, err
	}
	n, err := newNode(cfg, log, readings[cfg.Read])
	if err == nil && cfg.Listen != "" {
		n.network, err = openNetwork(cfg, &n.queue)
	}
	if err != nil {
		return nil, errors.Join(err, log.close())
	}
	if n.network != nil {
		n.links = n.network.links
	}
	return n, nil
}

// openAlone starts a node whose peers are in other processes.
func openAlone(cfg peers.NodeConfig) (peers.Standalone, error) {
	var n *node
	n, err := openNode(cfg, func() uint64 { return n.replicated.Load() })
	if err != nil {
		return nil, err
	}
	n.start()
	return n, nil
}

// publishReplicated updates [node.replicated]. Only the driver may call it, since a RawNode is not
// safe for concurrent use.
func (n *node) publishReplicated() {
	index := n.applied.Load()
	if n.Leads() {
		n.raw.WithProgress(func(_ uint64, _ raft.ProgressType, p tracker.Progress) { index = min(index, p.Match) })
	}
	n.replicated.Store(index)
}

// start starts the driver. Node 1 campaigns at once.
func (n *node) start() {
	// Goroutine: drives the node; ended and awaited by Close.
	go n.run(n.id == 1)
}

// Transfer implements [peers.Standalone].
func (n *node) Transfer(_ context.Context, to codec.NodeID) error {
	n.successor.Store(uint64(to))
	n.poke()
	return nil
}

// Written implements [peers.Standalone].
func (n *node) Written() (bytes, syncs uint64) { return written() }

// Done implements [peers.Standalone].
func (n *node) Done() <-chan struct{} { return n.done }

// Close stops the driver, and closes the connections and the log. It returns the error that made
// the driver fail, if any.
func (n *node) Close() error {
	err := n.close()
	if n.network != nil {
		n.network.close()
	}
	return errors.Join(err, n.log.close())
}
