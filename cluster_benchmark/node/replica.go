package node

import (
	"context"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
)

// Replica is the Raft node behind a [Node]'s front end, implemented by Millrace or another library.
// It must be safe for concurrent use. Its Propose methods must not retain the data passed to them.
type Replica interface {
	load.Proposer
	// Leads reports whether the replica believes that it leads.
	Leads() bool
	// Status returns the replica's position in the log. Once no write is outstanding, the cluster
	// is settled when every replica's Applied has reached the leader's Last.
	Status(ctx context.Context) member.Status
	// Transfer asks a leader to make another node the leader. It need not wait for that.
	Transfer(ctx context.Context, to codec.NodeID) error
	// Counters returns its part of the cluster's counters.
	Counters() target.Counters
	// Done returns a channel that is closed when the replica has failed, or nil if a failure exits
	// the process.
	Done() <-chan struct{}
	// Close answers all accepted writes, stops the replica and returns its failure.
	Close() error
}

// Library describes another Raft library, so that a program that links it can run it as a [Node].
type Library struct {
	// Name is the target's name. Version, Configuration and WALBackend are for results.
	Name, Version, Configuration, WALBackend string
	// Reads lists the kinds of reads that can be measured. If it is not empty, the replica must
	// implement [load.Reader].
	Reads []string
	// Open starts a replica that applies to machine, with an empty log. It listens at cfg.Peers and
	// dials cfg.Members, which may start later.
	Open func(cfg Config, machine *safety.Machine) (Replica, error)
}
