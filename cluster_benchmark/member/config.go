package member

import (
	"fmt"
	"net"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/netio"
)

// Config is the configuration of a node: the engine's, with nil Log and Transport, and the
// following.
type Config struct {
	engine.Config
	// Clients is the host:port for clients; port 0 takes a free one. Anyone who reaches it controls
	// the node, so that a host beyond loopback needs Insecure, as for peers. Required.
	Clients string
	// Groups is the number of Raft groups, whose IDs begin with 1. With more than one, the node is
	// an [engine.Host]. Default: 1.
	Groups int
	// Drift is the clock error in parts per million: slow while the node leads, fast otherwise, the
	// worst case for a lease. With several groups, nodes with an even ID are always slow and the
	// others fast. With it Clock must be nil, and ClockDriftMax at least twice as large. Default:
	// none.
	Drift int
	// Fault is the node's planted bug. Default: none.
	Fault Fault
}

// Fault is a bug that is planted around the engine to test the checker. All nodes must have the
// same.
type Fault string

// The planted bugs.
const (
	// FaultReadWithoutQuorum answers every read from the node's own state, so that old values pass
	// for linearizable ones.
	FaultReadWithoutQuorum Fault = "read-without-quorum"
	// FaultAcknowledgeEarly answers writes on the leader, outside of sessions, before they are on
	// any disk or committed. The position of an append is then unknown, and the answer is an
	// [engine.AppliedError].
	FaultAcknowledgeEarly Fault = "acknowledge-early"
	// FaultForgetSession treats each attempt of a session's command as a new one, so that retries
	// write twice.
	FaultForgetSession Fault = "forget-session"
	// FaultAnswerBeforeSync reports log writes as durable at once. Only nodes that lose power
	// together lose data by it.
	FaultAnswerBeforeSync Fault = "answer-before-sync"
	// FaultReadAsLeader makes a node that considers itself the leader answer reads without a
	// quorum, even if another one leads.
	FaultReadAsLeader Fault = "read-as-leader"
	// FaultTrustClocks ignores clock drift in leases.
	FaultTrustClocks Fault = "trust-clocks"
)

// Faults returns all planted bugs.
func Faults() []Fault {
	return []Fault{FaultReadWithoutQuorum, FaultAcknowledgeEarly, FaultForgetSession, FaultAnswerBeforeSync, FaultReadAsLeader, FaultTrustClocks}
}

// listen opens the port for clients.
func (c *Config) listen() (net.Listener, error) {
	address, err := net.ResolveTCPAddr("tcp", c.Clients)
	if err != nil {
		return nil, fmt.Errorf("clients %s: %w", c.Clients, err)
	}
	if !address.IP.IsLoopback() && !c.Insecure {
		return nil, fmt.Errorf("clients %s: other machines reach it, and Insecure is not set: %w", c.Clients, netio.ErrInsecure)
	}
	return net.ListenTCP("tcp", address)
}
