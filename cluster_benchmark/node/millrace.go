package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/metrics"
	"github.com/millrace/millrace/internal/brief"
)

// millrace is this engine as a [Replica].
type millrace struct{ *engine.Raft }

// Leads implements [Replica].
func (m millrace) Leads() bool {
	leader, ok := m.Leader()
	return ok && leader.ID == m.NodeID()
}

// Status implements [Replica].
func (m millrace) Status(context.Context) member.Status { return member.StatusOf(m.Raft) }

// Transfer implements [Replica].
func (m millrace) Transfer(ctx context.Context, to codec.NodeID) error {
	return m.TransferLeadership(ctx, to)
}

// Counters implements [Replica].
func (m millrace) Counters() target.Counters { return target.Count(m.Raft) }

// openMillrace opens the engine and its pages, and initializes the cluster if the configuration has members.
func (n *Node) openMillrace() (err error) {
	cfg := &n.cfg
	ec := engine.Config{NodeID: cfg.Node, ClusterID: cfg.Cluster, Listen: cfg.Peers, Advertise: cfg.Advertise, Insecure: cfg.Insecure, Logger: cfg.Log}
	if err := target.OpenLog(&ec, cfg.Store, cfg.Dir, cfg.WALBackend); err != nil {
		return fmt.Errorf("dir %s: %w", brief.Value(cfg.Dir), brief.Error(err))
	}
	if cfg.secured() {
		ec.TLS = &engine.TLS{Certificate: cfg.Certificate, Key: cfg.Key, Authorities: cfg.Authorities}
	}
	ec.Stages = n.stages.Observe
	var collector *metrics.Collector
	if cfg.HTTP != "" {
		collector = metrics.NewCollector(&ec)
	}
	if cfg.Stages == "off" {
		ec.Stages = nil
	}
	if n.actor, err = target.OpenActor(ec, n.machine, cfg.Event, cfg.Snapshots); err != nil {
		return err // the log is closed
	}
	n.raft = n.actor.Raft()
	n.replica = millrace{n.raft}
	if collector != nil {
		if err := n.servePages(collector); err != nil {
			return err
		}
	}
	if len(cfg.Members) == 0 {
		return nil
	}
	return n.found()
}

func (n *Node) servePages(collector *metrics.Collector) error {
	listener, err := net.Listen("tcp", n.cfg.HTTP)
	if err != nil {
		return fmt.Errorf("http %s: %w", n.cfg.HTTP, err)
	}
	n.web = &http.Server{
		Addr: listener.Addr().String(), Handler: pages(collector, n.raft, n.refusals),
		ReadTimeout: 5 * time.Second, WriteTimeout: 30 * time.Second, IdleTimeout: 2 * time.Minute,
	}
	// Goroutine: serves metrics; ended and awaited by Close.
	n.serving.Go(func() { _ = n.web.Serve(listener) }) // it ends by Close alone
	return nil
}

// foundTimeout bounds the wait for the first entry of a new cluster.
const foundTimeout = 30 * time.Second

// found initializes the cluster with the configured membership, as all of its nodes do. An existing member stays what it is.
func (n *Node) found() error {
	var nodes []codec.Node
	for id := codec.NodeID(1); id <= codec.NodeID(len(n.cfg.Members)); id++ {
		nodes = append(nodes, codec.Node{ID: id, Address: n.cfg.Members[id]})
	}
	ctx, cancel := context.WithTimeout(context.Background(), foundTimeout)
	defer cancel()
	if err := n.raft.Initialize(ctx, engine.NewMembership(nodes...)); err != nil && !errors.Is(err, engine.ErrInitialized) {
		return fmt.Errorf("initialize the cluster: %w", err)
	}
	return nil
}

// HTTP returns the address for metrics and probes, "" for none.
func (n *Node) HTTP() string {
	if n.web == nil {
		return ""
	}
	return n.web.Addr
}

// OnLeader calls tell with each new leader, 0 for none, until the node has stopped. It is for nodes of this engine.
func (n *Node) OnLeader(tell func(codec.NodeID)) error {
	_, err := n.raft.OnLeaderChange(func(leader codec.Node, _ codec.Vote) { tell(leader.ID) })
	return err
}
