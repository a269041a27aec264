package target

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/wal"
)

// Target accepts writes and answers them.
type Target interface {
	load.Source
	// Counters returns the totals since the start.
	Counters() Counters
	// Settle waits until every replica has applied the longest log. It is called once no write is
	// outstanding. The error names the replicas that are behind.
	Settle(ctx context.Context) error
	// Close answers outstanding writes, ends the target and returns when nothing of it runs any
	// more. The error is that of a failed node.
	Close() error
	// Replicas returns the state machines, to be read after Close; nil if there are none. Of
	// several groups, those of the first come first.
	Replicas() []*safety.Machine
}

// Counters are totals over all nodes since the start of a target.
type Counters struct {
	Frames   uint64 // batches that puts went through, counted once however many nodes they went to
	Entries  uint64 // puts in them
	WALBytes uint64 // written to logs
	WALSyncs uint64 // of logs
	// WALDirectSyncs are the syncs of logs that write past the page cache, and WALRingSyncs those
	// through io_uring.
	WALDirectSyncs, WALRingSyncs uint64
	// WireBytes were sent to other nodes, without the headers of TLS and TCP. Only this engine
	// counts them.
	WireBytes uint64
	// Rounds and Wakes are those of the engine's loops, see [engine.LoopCounts]; 0 for other
	// targets.
	Rounds, Wakes uint64
	// CPU (seconds) and Alloc (bytes of heap, including freed ones) are those of nodes in other
	// processes; PeakRSS is the sum of their peak resident memory since the start, in bytes. All
	// are 0 if the nodes run in this process.
	CPU            float64
	Alloc, PeakRSS uint64
	// Waits is also that of nodes in other processes.
	Waits result.ThreadWaits `json:",omitzero"`
}

// Placed is a [Target] whose nodes run in other processes.
type Placed interface {
	Target
	// Nodes describes each node.
	Nodes() []result.Node
}

// Embedding is a [Target] whose other nodes can run clients in their own processes. Those of node 1
// are in this one.
type Embedding interface {
	Target
	// StartClients starts each other node's share of a load.
	StartClients(ctx context.Context, cfg load.Config) error
	// StopClients ends them, waits for their outstanding writes and returns their measurements.
	StopClients(ctx context.Context) ([]load.Share, error)
}

// Timed is a [Target] with a process for each node.
type Timed interface {
	Target
	// NodeTimes returns the state of each node's process at the last call of Counters, or nil if a
	// node did not answer it.
	NodeTimes() []NodeTime
}

// NodeTime is the processor time of a node's process.
type NodeTime struct {
	Process int     // its pid
	CPU     float64 // seconds since its start
	Leads   bool    // all groups of the cluster
}

// Profiled is a [Target] whose nodes write profiles of their own processes.
type Profiled interface {
	Target
	// StartProfiles begins to write, StopProfiles completes the files and returns their names,
	// without those of killed nodes.
	StartProfiles() error
	StopProfiles() ([]string, error)
}

// Add adds the counters of other nodes.
func (c *Counters) Add(other Counters) {
	c.Frames += other.Frames
	c.Entries += other.Entries
	c.WALBytes += other.WALBytes
	c.WALSyncs += other.WALSyncs
	c.WALDirectSyncs += other.WALDirectSyncs
	c.WALRingSyncs += other.WALRingSyncs
	c.WireBytes += other.WireBytes
	c.Rounds += other.Rounds
	c.Wakes += other.Wakes
	c.CPU += other.CPU
	c.Alloc += other.Alloc
	c.PeakRSS += other.PeakRSS
	c.Waits = c.Waits.Add(other.Waits)
}

// WithLogOf returns the counters with the counts of another's log and network, which the groups of
// a node share.
func (c Counters) WithLogOf(other Counters) Counters {
	c.WALBytes, c.WALSyncs, c.WireBytes = other.WALBytes, other.WALSyncs, other.WireBytes
	c.WALDirectSyncs, c.WALRingSyncs = other.WALDirectSyncs, other.WALRingSyncs
	return c
}

// Sub returns the difference to an earlier reading. The peak stays as it is.
func (c Counters) Sub(before Counters) Counters {
	return Counters{
		Frames: c.Frames - before.Frames, Entries: c.Entries - before.Entries,
		WALBytes: c.WALBytes - before.WALBytes, WALSyncs: c.WALSyncs - before.WALSyncs,
		WALDirectSyncs: c.WALDirectSyncs - before.WALDirectSyncs, WALRingSyncs: c.WALRingSyncs - before.WALRingSyncs,
		WireBytes: c.WireBytes - before.WireBytes,
		Rounds:    c.Rounds - before.Rounds, Wakes: c.Wakes - before.Wakes,
		CPU: c.CPU - before.CPU, Alloc: c.Alloc - before.Alloc, PeakRSS: c.PeakRSS,
		Waits: c.Waits.Sub(before.Waits),
	}
}

// Open starts a target in this process, ready for writes.
func Open(ctx context.Context, name string, s setting.Scenario, site Site) (Target, error) {
	if setting.IsCeiling(name) && s.Delay > 0 {
		return nil, fmt.Errorf("%w: a delay: a ceiling has no nodes to put it between", ErrUnsupported)
	}
	var t Target
	var err error
	switch name {
	case setting.Millrace:
		if s.Groups > 1 {
			t, err = newGroups(s, site).start(ctx)
		} else {
			t, err = newCluster(s, site).start(ctx)
		}
	case setting.CeilingHandoff:
		var c *ceiling
		if c, err = newCeiling(); err == nil {
			t = c.serve() // which answers each write as soon as one goroutine has received it
		}
	case setting.CeilingWake:
		t = openWake()
	case setting.CeilingDisk:
		t, err = openDisk(s.Nodes, site.Dir, wal.WriteMode(s.WALWrites))
	case setting.CeilingNet:
		t, err = openNet()
	default:
		panic("BUG: unknown target " + name)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return t, nil
}
