package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	transport "github.com/lni/dragonboat/v4/plugin/chan"

	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// Library settings that differ from the defaults.
const (
	rttMillis     = 10
	heartbeatRTT  = 10  // 100 ms
	electionRTT   = 100 // 1 to 2 s
	logsKept      = 262_144
	snapshotAfter = 131_072
)

// hosts are the nodes, all in this process. Each has a replica of every group.
type hosts struct {
	all    []*dragonboat.NodeHost
	groups target.Groups[*cluster]
}

// cluster is a group: its replicas on all nodes.
type cluster struct {
	peers.Cluster[*node]
	*hosts
	group uint64 // its ID, from 1
}

// sharded is the target with several groups.
type sharded struct {
	target.Groups[*cluster]
	*hosts
}

// open starts the nodes with their replicas of all groups, and waits for the leaders. The program ends after an error, and the nodes with it.
func open(ctx context.Context, l logEngine, s setting.Scenario, site target.Site) (target.Target, error) {
	h := &hosts{}
	if err := h.start(ctx, l, s, site); err != nil {
		return nil, err
	}
	if len(h.groups) == 1 {
		return h.groups[0], nil
	}
	return &sharded{h.groups, h}, nil
}

func (h *hosts) start(ctx context.Context, l logEngine, s setting.Scenario, site target.Site) error {
	configs, err := peers.NodeConfigs(s, site)
	if err != nil {
		return err
	}
	for _, cfg := range configs {
		host, err := l.openHost(cfg)
		if err != nil {
			return fmt.Errorf("open node %d: %w", cfg.ID, err)
		}
		h.all = append(h.all, host)
	}
	for i := range max(1, s.Groups) {
		c := &cluster{hosts: h, group: uint64(i + 1)}
		h.groups = append(h.groups, c)
		for j, cfg := range configs {
			cfg.Machine = peers.NewMachine(s, i)
			n, err := startNode(h.all[j], c.group, cfg)
			if err != nil {
				return fmt.Errorf("start node %d of group %d: %w", cfg.ID, c.group, err)
			}
			c.Nodes = append(c.Nodes, n)
		}
	}
	for _, c := range h.groups {
		if err := c.Settle(ctx); err != nil {
			return fmt.Errorf("group %d: %w", c.group, err)
		}
		if len(h.groups) > 1 {
			if err := target.Await(ctx, c.misled); err != nil {
				return fmt.Errorf("group %d: %w", c.group, err)
			}
		}
	}
	return nil
}

// openHost opens a NodeHost.
func (l logEngine) openHost(node peers.NodeConfig) (*dragonboat.NodeHost, error) {
	cfg := config.NodeHostConfig{
		NodeHostDir: cmp.Or(node.Dir, "in-memory"), RTTMillisecond: rttMillis, RaftAddress: node.Members[node.ID], ListenAddress: node.Listen,
	}
	cfg.Expert.Engine = config.EngineConfig{ExecShards: 1, CommitShards: 1, ApplyShards: 1, SnapshotShards: 1, CloseShards: 1}
	l.equip(&cfg, node.Dir != "")
	if node.Listen == "" {
		cfg.Expert.TransportFactory = &channels{}
	}
	return dragonboat.NewNodeHost(cfg)
}

func replicaConfig(group, replica uint64) config.Config {
	return config.Config{
		ReplicaID: replica, ShardID: group, CheckQuorum: true, PreVote: true, ElectionRTT: electionRTT, HeartbeatRTT: heartbeatRTT,
		SnapshotEntries: snapshotAfter, CompactionOverhead: logsKept, WaitReady: true,
	}
}

// misled returns an error until the node whose turn it is leads the group.
func (c *cluster) misled() error {
	leader, err := c.Leader()
	if due := c.Nodes[(c.group-1)%uint64(len(c.Nodes))]; err == nil && leader != due {
		return errors.Join(target.ErrNoLeader, leader.host.RequestLeaderTransfer(c.group, due.replica))
	}
	return err
}

// Close answers all pending writes and stops the nodes.
func (h *hosts) Close() error {
	for _, c := range h.groups {
		for _, n := range c.Nodes {
			n.Futures.Close()
		}
	}
	for _, host := range h.all {
		host.Close() // panics if it can't close its files
	}
	return nil
}

// channels is the library's in-process transport, whose own Validate is not implemented.
type channels struct{ transport.ChanTransportFactory }

// Validate accepts every address.
func (*channels) Validate(string) bool { return true }
