package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/peers/events/state"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/wal"
)

func main() { peers.Main(library()) }

func library() peers.Library {
	return peers.Library{
		OpenNode: func(cfg peers.NodeConfig) (peers.Standalone, error) { return openNode(cfg) },
		Target: measure.Target{
			Name:          setting.MillracePebble,
			Library:       measure.Library(state.Pebble),
			Configuration: "this engine with the state machine of examples/events: an event in pebble for each write, no expiry; pebble without its write-ahead log, flushed in the background at each snapshot",
			WALBackend:    string(wal.BackendDirect),
			Open:          open,
		},
	}
}

// cluster holds all nodes, which run in this process.
type cluster struct{ peers.Cluster[*node] }

// open starts the nodes and waits for a leader.
func open(ctx context.Context, s setting.Scenario, site target.Site) (target.Target, error) {
	configs, err := peers.NodeConfigs(s, site)
	if err != nil {
		return nil, err
	}
	c := &cluster{}
	c.Log = c.written
	for _, cfg := range configs {
		n, err := openNode(cfg)
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		c.Nodes = append(c.Nodes, n)
	}
	if err := c.Settle(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *cluster) written() (bytes, syncs uint64) {
	for _, n := range c.Nodes {
		b, s := n.Written()
		bytes, syncs = bytes+b, syncs+s
	}
	return bytes, syncs
}

// Close closes all nodes.
func (c *cluster) Close() error {
	var errs []error
	for _, n := range c.Nodes {
		if err := n.Close(); err != nil {
			errs = append(errs, fmt.Errorf("node %d: %w", n.NodeID(), err))
		}
	}
	return errors.Join(errs...)
}
