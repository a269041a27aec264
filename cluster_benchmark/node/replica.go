package node

import (
	"context"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
)

// Replica is the Raft node behind a [Node]'s front end, of this engine or of another library. Any goroutine may call it.
// Its Propose methods must not keep their data.
type Replica interface {
	load.Proposer
	// Leads reports whether the replica believes that it leads.
	Leads() bool
	// Status returns its position. Once no write is outstanding, the cluster is settled when Applied of every replica has
	// reached Last of the leader.
	Status(ctx context.Context) member.Status
	// Transfer asks a leader to make another node the leader. It need not wait for that.
	Transfer(ctx context.Context, to codec.NodeID) error
	// Counters returns its part of the cluster's counters.
	Counters() target.Counters
	// Done is closed when it has failed; nil if a failure ends the process.
	Done() <-chan struct{}
	// Close answers all accepted writes, stops the replica and returns its failure.
	Close() error
}

// Library is another Raft library, which a program around it can run as a [Node].
type Library struct {
	// Name is the target's name. Version, Configuration and WALBackend are for results.
	Name, Version, Configuration, WALBackend string
	// Reads lists the kinds of reads that it is measured with. With any, its replica is a [load.Reader].
	Reads []string
	// Open starts a replica that applies to machine, with an empty log. It listens at cfg.Peers and dials cfg.Members, which
	// may start later.
	Open func(cfg Config, machine *safety.Machine) (Replica, error)
}
