package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// When clients write at any node, each node's process runs a share of them. The parent process
// starts these clients just before its own, and merges their measurements and safety books at the
// end.

// ProposerAt implements [load.NodeSource] for the clients in this node's process.
func (n *Node) ProposerAt(int) (load.Proposer, error) {
	select {
	case <-n.ended:
		return nil, fmt.Errorf("node %d has stopped: %w", n.cfg.Node, load.ErrGone)
	default:
		return n.groups[0].proposer(), nil
	}
}

// Proposer implements [load.Source].
func (n *Node) Proposer() (load.Proposer, error) { return n.ProposerAt(int(n.cfg.Node)) }

// proposer returns the proposer for embedded clients: the forwarder if there is one, otherwise the
// replica.
func (g *group) proposer() load.Proposer {
	if g.forwarder != nil {
		return g.forwarder
	}
	return g.Replica
}

// readCommands reads those of a workload if this node will have clients. Reading them in
// startClients would make these start later than the clients of other processes.
func (n *Node) readCommands() (err error) {
	if n.cfg.Workload != "" && n.cfg.WriteAt == setting.WriteAtAny {
		n.commands, err = own.RegisteredCommands()
	}
	return err
}

// startClients starts this node's share of the clients. It succeeds only once per node.
func (n *Node) startClients(cfg load.Config) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.load != nil || n.ctx.Err() != nil {
		return fmt.Errorf("node %d has had its clients, or is closing", n.cfg.Node)
	}
	cfg.Only, cfg.Commands = int(n.cfg.Node), n.commands
	n.load = load.Start(cfg, n)
	return nil
}

// stopClients ends the node's load, and waits for its outstanding writes. It returns nil if there
// was none.
func (n *Node) stopClients(ctx context.Context) (*load.Run, error) {
	n.mu.Lock()
	run := n.load
	n.mu.Unlock()
	if run == nil {
		return nil, nil
	}
	run.Stop()
	if !run.Drain(ctx) {
		return nil, fmt.Errorf("the writes of the clients at node %d were not answered", n.cfg.Node)
	}
	return run, nil
}

// share ends the node's load, and returns its measurement.
func (n *Node) share(ctx context.Context) (load.Share, error) {
	run, err := n.stopClients(ctx)
	if run == nil {
		return load.Share{}, errors.Join(err, fmt.Errorf("node %d has no measurement", n.cfg.Node))
	}
	m := run.Measurement()
	return m.Share(), nil
}

// ProposerAt implements [load.NodeSource] for the clients in this process, which are those of
// node 1.
func (p *processes) ProposerAt(node int) (load.Proposer, error) { return p.local.ProposerAt(node) }

// StartClients implements [target.Embedding].
func (p *processes) StartClients(ctx context.Context, cfg load.Config) error {
	return errors.Join(member.AtOnce(p.children(), func(_ int, n *peer) error {
		_, err := n.ask(ctx, question{Ask: askLoad, Load: &cfg})
		return err
	})...)
}

// StopClients implements [target.Embedding].
func (p *processes) StopClients(ctx context.Context) ([]load.Share, error) {
	children := p.children()
	shares := make([]load.Share, len(children))
	errs := member.AtOnce(children, func(i int, n *peer) (err error) {
		if shares[i], err = askFor[load.Share](ctx, n, question{Ask: askShare}); err != nil {
			return fmt.Errorf("node %d does not say what its clients wrote: %w", n.node, err)
		}
		return nil
	})
	return shares, errors.Join(errs...)
}

// newGroup wraps a Millrace replica in a group.
func (n *Node) newGroup(m millrace, machine *safety.Machine) group {
	g := group{Replica: m, machine: machine}
	g.forwarder = target.NewForwarder(m.Raft, setting.Scenario{WriteAt: n.cfg.WriteAt, Sessions: n.cfg.Sessions})
	return g
}
