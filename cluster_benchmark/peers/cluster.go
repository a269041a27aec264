package peers

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
)

// Node is a node of a library.
type Node interface {
	target.Node
	load.Proposer
	// Counts returns those of [Machine], which each node embeds.
	Counts() (batches, writes uint64)
}

// Cluster implements [target.Target], except for Close, for the nodes of a library.
type Cluster[N Node] struct {
	Nodes []N
	// Log returns the bytes and syncs written to the logs of all nodes; nil if they are not
	// counted.
	Log func() (bytes, syncs uint64)

	led leaderCounts
}

// Leader returns the node that leads. Errors: as [target.Leader].
func (c *Cluster[N]) Leader() (N, error) { return target.Leader(c.Nodes) }

// Proposer returns the leader.
func (c *Cluster[N]) Proposer() (load.Proposer, error) { return c.Leader() }

// ProposerAt implements [load.NodeSource], for a library that forwards writes.
func (c *Cluster[N]) ProposerAt(node int) (load.Proposer, error) {
	_, err := c.Leader()
	return c.Nodes[node-1], err
}

// Counters reports the batches of the leader's state machine as frames.
func (c *Cluster[N]) Counters() (sum target.Counters) {
	for i, n := range c.Nodes {
		sum.Frames, sum.Entries = c.led.update(i, n)
	}
	if c.Log != nil {
		sum.WALBytes, sum.WALSyncs = c.Log()
	}
	return sum
}

// leaderCounts adds up the batches that leaders apply. Those of a follower would not do: it may
// lag behind the answers, and it batches differently.
type leaderCounts struct {
	mu              sync.Mutex // any goroutine may ask a target for its counters
	seen            map[int]applied
	batches, writes uint64
}

type applied struct{ batches, writes uint64 }

// update adds what node i has applied since its last update if it leads now, and returns the
// totals. Unlike the counts of whichever node leads, they never decrease.
func (c *leaderCounts) update(i int, n Node) (batches, writes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var now applied
	now.batches, now.writes = n.Counts()
	if n.Leads() {
		c.batches += now.batches - c.seen[i].batches
		c.writes += now.writes - c.seen[i].writes
	}
	if c.seen == nil {
		c.seen = map[int]applied{}
	}
	c.seen[i] = now
	return c.batches, c.writes
}

// Settle waits until a node leads, and all have applied its log.
func (c *Cluster[N]) Settle(ctx context.Context) error { return target.Settle(ctx, c.Nodes) }

// Replicas returns the state machine of each node.
func (c *Cluster[N]) Replicas() []*safety.Machine { return target.Replicas(c.Nodes) }

// ErrNoState stops a node that lags so far that it needs a snapshot. The state machine only checks
// entries, so it can't restore another node's state.
var ErrNoState = errors.New("the state machine takes no state of another node")

// Machine is the state machine of a node, in batches.
//
// Owner: the goroutine that applies.
type Machine struct {
	*safety.Machine
	batches, writes atomic.Uint64
	next            []codec.Entry
}

// NewMachine returns the machine of a group, counted from 0.
func NewMachine(s setting.Scenario, group int) *Machine {
	return &Machine{Machine: target.NewMachine(s, group)}
}

// Replica implements [target.Node].
func (m *Machine) Replica() *safety.Machine { return m.Machine }

// Counts returns the batches and writes that were applied.
func (m *Machine) Counts() (batches, writes uint64) { return m.batches.Load(), m.writes.Load() }

// LogID returns the same ID for an entry on every replica. A term has at most one leader, so the
// node is constant.
func LogID(term, index uint64) codec.LogID {
	return codec.LogID{Leader: codec.LeaderID{Term: codec.Term(term), Node: 1}, Index: codec.Index(index)}
}

// Add adds a committed write to the next batch.
func (m *Machine) Add(term, index uint64, data []byte) {
	m.next = append(m.next, codec.Entry{ID: LogID(term, index), Kind: codec.EntryNormal, Data: data})
}

// Flush applies the batch.
func (m *Machine) Flush() {
	if len(m.next) == 0 {
		return
	}
	if err := m.Apply(m.next, nil); err != nil {
		panic("BUG: the safety machine never fails: " + err.Error())
	}
	m.batches.Add(1)
	m.writes.Add(uint64(len(m.next)))
	clear(m.next)
	m.next = m.next[:0]
}
