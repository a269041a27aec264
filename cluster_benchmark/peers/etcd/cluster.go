package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"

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
	logs    []*storage
	links   []*queue // over TCP
	running sync.WaitGroup
}

// readings maps each supported read mode to the library's option. Scenarios without reads use the empty key.
var readings = map[string]raft.ReadOnlyOption{
	"":                       raft.ReadOnlySafe,
	setting.ReadLinearizable: raft.ReadOnlySafe,
	setting.ReadLease:        raft.ReadOnlyLeaseBased,
}

// open starts the nodes and waits for a leader. The program ends after an error, and the nodes with it.
func open(ctx context.Context, s setting.Scenario, dir string) (target.Target, error) {
	if _, ok := readings[s.Read]; !ok {
		return nil, fmt.Errorf("%w: %g %% %s reads: this program reads on the leader, linearizable or by lease", measure.ErrUnsupported, 100*s.ReadRatio, s.Read)
	}
	c := &cluster{Cluster: peers.Cluster[*node]{Log: written}}
	if err := c.start(s, dir); err != nil {
		return nil, err
	}
	return c, c.Settle(ctx)
}

func (c *cluster) start(s setting.Scenario, dir string) error {
	for i := range s.Nodes {
		path := ""
		if s.Store == setting.StoreWAL {
			path = filepath.Join(dir, fmt.Sprintf("node-%d", i+1))
		}
		log, err := openStorage(s.Nodes, keepEntries(s.Payload), path, c.everyone)
		if err != nil {
			return fmt.Errorf("open the log of node %d: %w", i+1, err)
		}
		c.logs = append(c.logs, log)
		n, err := newNode(uint64(i+1), log, peers.NewMachine(s, 0), readings[s.Read])
		if err != nil {
			return fmt.Errorf("open node %d: %w", i+1, err)
		}
		c.Nodes = append(c.Nodes, n)
	}
	for _, from := range c.Nodes {
		for _, to := range c.Nodes {
			link := &to.queue
			if s.Net == setting.NetTCP && from != to {
				var err error
				if link, err = c.connect(to); err != nil {
					return fmt.Errorf("connect node %d with node %d: %w", from.id, to.id, err)
				}
			}
			from.links = append(from.links, link)
		}
	}
	for i, n := range c.Nodes {
		// Goroutine: drives one node; ended and awaited by Close.
		c.running.Go(func() { n.run(i == 0) })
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
		if err := n.close(); err != nil {
			errs = append(errs, fmt.Errorf("node %d: %w", n.id, err))
		}
	}
	for _, link := range c.links {
		close(link.ready) // nobody sends any more
	}
	c.running.Wait()
	for _, l := range c.logs {
		errs = append(errs, l.close())
	}
	return errors.Join(errs...)
}
