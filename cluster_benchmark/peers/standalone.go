package peers

import (
	"context"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// NodeConfig is the configuration of one node of a library.
type NodeConfig struct {
	ID codec.NodeID
	// Listen is where it listens for its peers, and Members has the addresses at which all nodes
	// are dialled. Listen is "" with net inproc; only the keys of Members count then.
	Listen  string
	Members map[codec.NodeID]string
	// Dir is the directory of its log, which may not exist yet; "" for a log in memory.
	Dir string
	// Read is the kind of reads that clients make, "" for none.
	Read string
	// Forward says that clients write at every node, which must pass their writes to the leader.
	Forward bool
	Machine *Machine
}

// NodeConfigs returns the configurations of a scenario's nodes in this process, with the state
// machines of the first group.
func NodeConfigs(s setting.Scenario, site target.Site) (all []NodeConfig, err error) {
	if site, err = site.WithLinks(s.Nodes); err != nil {
		return nil, err
	}
	for i := range s.Nodes {
		cfg := NodeConfig{ID: codec.NodeID(i + 1), Members: site.Members(s.Nodes), Read: s.Read, Forward: s.WritesAnywhere(), Machine: NewMachine(s, 0)}
		if s.Net != setting.NetInproc {
			cfg.Listen = site.Links[i].Listen
		}
		if s.Store == setting.StoreWAL {
			cfg.Dir = site.NodeDir(cfg.ID)
		}
		all = append(all, cfg)
	}
	return all, nil
}

// Standalone is a node without its peers in this process.
type Standalone interface {
	Node
	// Transfer asks a leader to make another node the leader.
	Transfer(ctx context.Context, to codec.NodeID) error
	// Written returns the bytes and syncs of its log.
	Written() (bytes, syncs uint64)
	// Done is closed when it has failed; nil if a failure ends the process.
	Done() <-chan struct{}
	// Close answers all writes and stops the node.
	Close() error
}

// replica implements [node.Replica].
type replica struct {
	Standalone
	id  codec.NodeID
	led *leaderCounts
}

// Status calls a node the leader only if it can read. Its state machine then has every committed
// write, and the others must reach that.
func (r replica) Status(ctx context.Context) member.Status {
	s := member.Status{Node: r.id, Role: engine.RoleFollower}
	if r.Leads() {
		if last, err := r.Read(ctx); err == nil {
			s.Role, s.Leader, s.Last = engine.RoleLeader, r.id, last
		}
	}
	s.Applied = r.Replica().Last()
	return s
}

// Counters reports frames at the leader alone, as [Cluster.Counters] does.
func (r replica) Counters() (c target.Counters) {
	c.WALBytes, c.WALSyncs = r.Written()
	c.Frames, c.Entries = r.led.update(0, r)
	return c
}
