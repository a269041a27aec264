package main

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// cluster holds all nodes, which run in this process.
type cluster struct {
	peers.Cluster[*node]
}

// readings maps each supported read mode to the library's option. Scenarios without reads use the
// empty key.
var readings = map[string]raft.ReadOnlyOption{
	"":                       raft.ReadOnlySafe,
	setting.ReadLinearizable: raft.ReadOnlySafe,
	setting.ReadLease:        raft.ReadOnlyLeaseBased,
}

// open starts the nodes and waits for a leader. The program ends after an error, and the nodes with
// it.
func open(ctx context.Context, s setting.Scenario, site target.Site) (target.Target, error) {
	if _, ok := readings[s.Read]; !ok {
		return nil, fmt.Errorf("%w: %g %% %s reads: this program reads on the leader, linearizable or by lease", measure.ErrUnsupported, 100*s.ReadRatio, s.Read)
	}
	c := &cluster{Cluster: peers.Cluster[*node]{Log: written}}
	if err := c.start(s, site); err != nil {
		return nil, err
	}
	return c, c.Settle(ctx)
}

func (c *cluster) start(s setting.Scenario, site target.Site) error {
	configs, err := peers.NodeConfigs(s, site)
	if err != nil {
		return err
	}
	for _, cfg := range configs {
		n, err := openNode(cfg, c.everyone)
		if err != nil {
			return fmt.Errorf("open node %d: %w", cfg.ID, err)
		}
		c.Nodes = append(c.Nodes, n)
	}
	for _, from := range c.Nodes {
		for _, to := range c.Nodes {
			if from.network == nil {
				from.links = append(from.links, &to.queue)
			}
		}
	}
	for _, n := range c.Nodes {
		n.start()
	}
	return nil
}

// everyone returns the highest index that every node has applied. It is safe for concurrent use.
func (c *cluster) everyone() uint64 {
	applied := c.Nodes[0].applied.Load()
	for _, n := range c.Nodes[1:] {
		applied = min(applied, n.applied.Load())
	}
	return applied
}

// Proposer returns the leader, behind the limit of etcd's server if its state machine is slow.
func (c *cluster) Proposer() (load.Proposer, error) {
	n, err := c.Leader()
	if err == nil && n.applier != nil {
		return limited{n}, nil
	}
	return n, err
}

// Reader implements [load.ReadSource]: all clients read from the leader.
func (c *cluster) Reader(int) (load.Reader, error) { return c.Leader() }

// Close stops all nodes and closes their connections and logs.
func (c *cluster) Close() error {
	var errs []error
	for _, n := range c.Nodes {
		if err := n.Close(); err != nil {
			errs = append(errs, fmt.Errorf("node %d: %w", n.id, err))
		}
	}
	return errors.Join(errs...)
}
