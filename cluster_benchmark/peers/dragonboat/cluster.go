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
	rttMillis       = 10
	heartbeatMillis = 100
	electionMillis  = 1000 // to twice as long
	logsKept        = 262_144
	snapshotAfter   = 131_072
)

// Settings for many groups.
const (
	// fewGroupsMax is the most groups that run with the settings of a single one.
	fewGroupsMax = 16
	// manyGroupsRTTMillis is a longer tick, since each tick steps every replica of a node.
	manyGroupsRTTMillis = 100
)

// setUp selects a target of this program.
type setUp struct {
	log logEngine
	// database is set if each write is stored in pebble.
	database bool
}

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

// open starts the nodes with their replicas of all groups, and waits for the leaders. The program
// ends after an error, and the nodes with it.
func open(ctx context.Context, u setUp, s setting.Scenario, site target.Site) (target.Target, error) {
	if u.database && (s.Groups > 1 || s.Store != setting.StoreWAL) {
		return nil, fmt.Errorf("%w: a state on disk is measured with one group and store %s", target.ErrUnsupported, setting.StoreWAL)
	}
	h := &hosts{}
	if err := h.start(ctx, u, s, site); err != nil {
		return nil, err
	}
	if len(h.groups) == 1 {
		return h.groups[0], nil
	}
	return &sharded{h.groups, h}, nil
}

func (h *hosts) start(ctx context.Context, u setUp, s setting.Scenario, site target.Site) error {
	configs, err := peers.NodeConfigs(s, site)
	if err != nil {
		return err
	}
	for _, cfg := range configs {
		host, err := u.openHost(cfg, s)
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
			n, err := u.startNode(h.all[j], c.group, cfg)
			if err != nil {
				return fmt.Errorf("start node %d of group %d: %w", cfg.ID, c.group, err)
			}
			c.Nodes = append(c.Nodes, n)
		}
	}
	return target.EachGroup(h.groups, func(_ int, c *cluster) error {
		if err := c.Settle(ctx); err != nil || len(h.groups) == 1 {
			return err
		}
		return target.Await(ctx, c.misled)
	})
}

// openHost opens a NodeHost.
func (u setUp) openHost(node peers.NodeConfig, s setting.Scenario) (*dragonboat.NodeHost, error) {
	cfg := config.NodeHostConfig{
		NodeHostDir: cmp.Or(node.Dir, "in-memory"), RTTMillisecond: rttMillis, RaftAddress: node.Members[node.ID], ListenAddress: node.Listen,
	}
	cfg.Expert.Engine = config.EngineConfig{ExecShards: 1, CommitShards: 1, ApplyShards: 1, SnapshotShards: 1, CloseShards: 1}
	u.log.equip(&cfg, node.Dir != "", s.Groups)
	// The library counts timeouts in ticks, so callers with a deadline need short ones.
	if s.Groups > fewGroupsMax && s.Deadline == 0 {
		cfg.RTTMillisecond = manyGroupsRTTMillis
	}
	// Each replica allocates its whole queue at once, which is too much memory for many groups.
	if node.Forward && s.Groups <= fewGroupsMax {
		lengthenQueues()
	}
	if node.Listen == "" {
		cfg.Expert.TransportFactory = &channels{}
	}
	return dragonboat.NewNodeHost(cfg)
}

func replicaConfig(host *dragonboat.NodeHost, group, replica uint64) config.Config {
	tick := host.NodeHostConfig().RTTMillisecond
	return config.Config{
		ReplicaID: replica, ShardID: group, CheckQuorum: true, PreVote: true, ElectionRTT: electionMillis / tick, HeartbeatRTT: heartbeatMillis / tick,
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
	var errs []error
	for _, c := range h.groups {
		for _, n := range c.Nodes {
			errs = append(errs, n.closeDatabase())
		}
	}
	return errors.Join(errs...)
}

// channels is the library's in-process transport, whose own Validate is not implemented.
type channels struct{ transport.ChanTransportFactory }

// Validate accepts every address.
func (*channels) Validate(string) bool { return true }
