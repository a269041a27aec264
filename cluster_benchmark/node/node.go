package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/metrics"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/trust"
)

// Node is a node that serves measurements.
type Node struct {
	*member.Node
	cfg       Config
	build     result.Build
	machine   *safety.Machine
	actor     target.Actor
	raft      *engine.Raft // the actor's
	stages    target.Stages
	profiling atomic.Pointer[func() error] // completes the profiles, nil for none
	trust     *trust.Credentials           // nil without TLS
	refusals  prometheus.Counter
	web       *http.Server    // for metrics and probes, nil without
	ctx       context.Context // ends with Close
	end       context.CancelFunc
	serving   sync.WaitGroup

	// mu guards claims, the run of each connection that has claimed the node. There is no single owner: each has its own goroutine.
	mu     sync.Mutex
	claims map[*member.Guest]safety.Run
}

// Open starts a node and initializes its cluster if the configuration names one. build is reported to clients. It returns a
// [setting.ValueError] for an unusable configuration.
func Open(cfg Config, build result.Build) (*Node, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	n := &Node{cfg: cfg, build: build, machine: safety.NewMachine(0, 0), claims: map[*member.Guest]safety.Run{}, refusals: newRefusals()}
	n.ctx, n.end = context.WithCancel(context.Background())
	clients := &member.Server{Take: n.take, Refused: refused(cfg.Log, n.refusals), Left: n.leave, Uses: func(g *member.Guest) bool {
		_, claimed := n.runOf(g)
		return claimed
	}}
	if cfg.secured() {
		var err error
		if n.trust, err = openTrust(&cfg); err != nil {
			return nil, err
		}
		clients.Secure = n.trust.Server(trust.Client)
	}
	var err error
	ec := engine.Config{NodeID: cfg.Node, ClusterID: cfg.Cluster, Listen: cfg.Peers, Insecure: cfg.Insecure, Logger: cfg.Log}
	if n.Node, err = member.Open(member.Config{Config: ec, Clients: cfg.Clients, Server: clients, Engine: n.open}); err != nil {
		return nil, err
	}
	if n.trust != nil {
		// Goroutine: reloads changed certificates; ended and awaited by Close.
		n.serving.Go(func() { n.trust.Watch(n.ctx) })
	}
	if n.web != nil {
		listener, err := net.Listen("tcp", cfg.HTTP)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("http %s: %w", cfg.HTTP, err), n.Close())
		}
		n.web.Addr = listener.Addr().String()
		// Goroutine: serves metrics; ended and awaited by Close.
		n.serving.Go(func() { _ = n.web.Serve(listener) }) // it ends by Close alone
	}
	n.Serve()
	if len(cfg.Members) > 0 {
		if err := n.found(); err != nil {
			return nil, errors.Join(err, n.Close())
		}
	}
	return n, nil
}

// open opens the engine.
func (n *Node) open(ec engine.Config) (*engine.Raft, error) {
	cfg := &n.cfg
	if err := target.OpenLog(&ec, cfg.Store, cfg.Dir, cfg.WALBackend); err != nil {
		return nil, fmt.Errorf("dir %s: %w", brief.Value(cfg.Dir), brief.Error(err))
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
	var err error
	if n.actor, err = target.OpenActor(ec, n.machine, cfg.Event, cfg.Snapshots); err != nil {
		return nil, err // the log is closed
	}
	n.raft = n.actor.Raft()
	if collector != nil {
		n.web = &http.Server{Handler: pages(collector, n.raft, n.refusals), ReadTimeout: 5 * time.Second, WriteTimeout: 30 * time.Second, IdleTimeout: 2 * time.Minute}
	}
	return n.raft, nil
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

// About returns the node's description.
func (n *Node) About() About {
	a := About{
		Node: n.cfg.Node, Cluster: n.cfg.Cluster, Members: len(n.cfg.Members), Peers: n.raft.Addr(), Store: n.cfg.Store,
		WALBackend: n.cfg.WALBackend, Build: n.build, Machine: result.ThisMachine(n.cfg.Dir), GOMAXPROCS: runtime.GOMAXPROCS(0),
	}
	if n.trust != nil {
		a.Net = setting.NetTLS
	}
	return a
}

// OnLeader calls tell with each new leader, 0 for none, until the node has stopped.
func (n *Node) OnLeader(tell func(codec.NodeID)) error {
	_, err := n.raft.OnLeaderChange(func(leader codec.Node, _ codec.Vote) { tell(leader.ID) })
	return err
}

// Close answers all accepted writes, closes the node and all connections, and returns when nothing of it runs any more. It returns the
// node's failure.
func (n *Node) Close() error {
	n.end()
	err := n.Node.Close()
	if n.web != nil {
		err = errors.Join(err, n.web.Close())
	}
	n.serving.Wait()
	return errors.Join(err, n.profile(true))
}
