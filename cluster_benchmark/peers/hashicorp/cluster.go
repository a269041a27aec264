package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// cluster holds all nodes, which run in this process.
type cluster struct{ peers.Cluster[*node] }

// opener starts a node with one kind of state machine.
type opener func(peers.NodeConfig) (*node, error)

// open starts a cluster whose state is in memory.
var open = opener(openNode).cluster

func (start opener) alone(cfg peers.NodeConfig) (peers.Standalone, error) { return start(cfg) }

// cluster starts the nodes and waits for a leader. The program ends after an error, and the nodes
// with it.
func (start opener) cluster(ctx context.Context, s setting.Scenario, site target.Site) (target.Target, error) {
	configs, err := peers.NodeConfigs(s, site)
	if err != nil {
		return nil, err
	}
	c := &cluster{}
	c.Log = c.written
	for _, cfg := range configs {
		n, err := start(cfg)
		if err != nil {
			return nil, fmt.Errorf("open node %d: %w", cfg.ID, err)
		}
		c.Nodes = append(c.Nodes, n)
	}
	for _, n := range c.Nodes {
		for _, other := range c.Nodes {
			if trans, ok := n.trans.(*raft.InmemTransport); ok {
				trans.Connect(other.trans.LocalAddr(), other.trans)
			}
		}
	}
	return c, c.Settle(ctx)
}

func (c *cluster) written() (bytes, syncs uint64) {
	for _, n := range c.Nodes {
		b, s := n.Written()
		bytes, syncs = bytes+b, syncs+s
	}
	return bytes, syncs
}

// Close answers all pending writes and stops the nodes.
func (c *cluster) Close() error {
	for _, n := range c.Nodes {
		n.Futures.Close()
	}
	var errs []error
	for _, n := range c.Nodes {
		errs = append(errs, n.stop())
	}
	return errors.Join(errs...)
}
