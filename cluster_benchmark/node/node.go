package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"runtime"
	"runtime/metrics"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/trust"
)

// Node is a benchmark node: a front end for clients, and a replica behind it.
type Node struct {
	cfg       Config
	build     result.Build
	library   Library // zero for this engine
	groups    []group // groups[0] is group 1; empty until they are open
	ended     <-chan struct{}
	clients   *member.Server
	profiling atomic.Pointer[func() error] // completes the profiles, nil for none
	trust     *trust.Credentials           // nil without TLS
	refusals  prometheus.Counter
	ctx       context.Context // canceled by Close
	end       context.CancelFunc
	serving   sync.WaitGroup

	// These fields are only used with Millrace.
	actor    target.Actor
	raft     *engine.Raft // replica of group 1
	host     *engine.Host // nil with one group
	stages   target.Stages
	states   target.States
	busy     *target.Watch
	commands *own.Commands // for the clients in this process; nil without a workload
	web      *http.Server  // serves metrics and probes; nil if disabled

	// mu guards load and claims, which maps each connection that has claimed the node to its run.
	// There is no single owner: each connection has its own goroutine. Invariant: all claims belong
	// to the same run.
	mu     sync.Mutex
	claims map[*member.Guest]safety.Run
	load   *load.Run // embedded clients started by the parent process; nil for none
}

// group is a node's member of a Raft group.
type group struct {
	Replica
	machine   *safety.Machine
	forwarder *target.Forwarder // used by embedded clients; nil if they call the replica
}

// group returns a group of the node. The error wraps [codec.ErrCorrupt].
func (n *Node) group(id codec.GroupID) (*group, error) {
	if id == 0 || id > codec.GroupID(len(n.groups)) {
		return nil, fmt.Errorf("group %d, want 1 to %d: %w", id, len(n.groups), codec.ErrCorrupt)
	}
	return &n.groups[id-1], nil
}

// Open starts a node, and initializes its cluster if the configuration lists members. build is
// reported to clients. libraries lists the other Raft libraries linked into this program. Open
// returns a [setting.ValueError] for an invalid configuration.
func Open(cfg Config, build result.Build, libraries ...Library) (*Node, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	n := &Node{cfg: cfg, build: build, claims: map[*member.Guest]safety.Run{}, refusals: newRefusals()}
	if err := n.listen(); err != nil {
		return nil, err
	}
	n.ctx, n.end = context.WithCancel(context.Background())
	if err := n.startLoops(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	if err := n.openReplica(libraries); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	n.watchGroups()
	if n.trust != nil {
		// Goroutine: reloads changed certificates; ended and awaited by Close.
		n.serving.Go(func() { n.trust.Watch(n.ctx) })
	}
	n.clients.Serve()
	return n, nil
}

// listen opens the port for clients.
func (n *Node) listen() (err error) {
	n.clients = &member.Server{Take: n.take, Refused: refused(n.cfg.Log, n.refusals), Left: n.leave, Uses: func(g *member.Guest) bool {
		_, claimed := n.runOf(g)
		return claimed
	}}
	if n.cfg.secured() {
		if n.trust, err = openTrust(&n.cfg); err != nil {
			return err
		}
		n.clients.Secure = n.trust.Server(trust.Client)
	}
	n.clients.Listener, err = net.Listen("tcp", n.cfg.Clients)
	return err
}

// startLoops starts the event loops of the gnet front end. Each loop keeps a CPU busy with system
// calls, so they get only half of the CPUs.
func (n *Node) startLoops() error {
	if n.cfg.FrontEnd != setting.FrontEndGnet {
		return nil
	}
	return n.clients.StartLoops(max(1, runtime.GOMAXPROCS(0)/2))
}

func (n *Node) openReplica(libraries []Library) error {
	if n.cfg.Library == "" {
		return n.openMillrace()
	}
	i := slices.IndexFunc(libraries, func(l Library) bool { return l.Name == n.cfg.Library })
	if i < 0 {
		return configf("library", n.cfg.Library, "one that this program has")
	}
	// Ignore the error: if the directory is unusable, the library's Open reports it.
	if files, _ := os.ReadDir(n.cfg.Dir); len(files) > 0 {
		return configf("dir", n.cfg.Dir, "an empty directory: a node of %s keeps no state of earlier runs, so all nodes must start over", n.cfg.Library)
	}
	n.library = libraries[i]
	machine := safety.NewMachine(0, 0)
	replica, err := n.library.Open(n.cfg, machine)
	if err != nil {
		return fmt.Errorf("%s: %w", n.cfg.Library, err)
	}
	n.groups = []group{{Replica: replica, machine: machine}}
	return nil
}

// Addr returns the address for clients.
func (n *Node) Addr() string { return n.clients.Listener.Addr().String() }

// Ended is closed when the replica of any group has stopped.
func (n *Node) Ended() <-chan struct{} { return n.ended }

// watchGroups sets up the channel that Ended returns.
func (n *Node) watchGroups() {
	if len(n.groups) == 1 {
		n.ended = n.groups[0].Done()
		return
	}
	ended := make(chan struct{})
	end := sync.OnceFunc(func() { close(ended) })
	for _, g := range n.groups {
		// Goroutine: waits for the end of a group; ended and awaited by Close.
		n.serving.Go(func() {
			<-g.Done()
			end()
		})
	}
	n.ended = ended
}

// About returns the node's description.
func (n *Node) About() About {
	a := About{
		Node: n.cfg.Node, Cluster: n.cfg.Cluster, Members: len(n.cfg.Members), Peers: n.cfg.Peers, Store: n.cfg.Store,
		Target: n.library.Name, Library: n.library.Version, Configuration: n.library.Configuration,
		Build: n.build, Machine: result.ThisMachine(n.cfg.Dir), GOMAXPROCS: runtime.GOMAXPROCS(0), GOGC: gogc(),
	}
	if n.raft != nil {
		a.Peers = n.raft.Addr()
	}
	if n.cfg.Store == setting.StoreWAL {
		a.WALBackend = cmp.Or(n.library.WALBackend, n.cfg.WALBackend)
		a.WALWrites = n.cfg.WALWrites
	}
	a.Net = n.cfg.effectiveNet()
	return a
}

// gogc returns the garbage collector's setting in this process.
func gogc() int {
	sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(sample)
	return int(sample[0].Value.Uint64())
}

// Close answers all accepted writes, closes the node and all connections, and waits for its
// goroutines to exit. If the node has failed, Close returns that error.
func (n *Node) Close() (err error) {
	n.end()
	if n.host != nil {
		err = n.host.Close()
	} else if len(n.groups) > 0 {
		err = n.groups[0].Close()
	}
	// This needs no timeout, since closing the replica has answered all outstanding writes.
	_, stopped := n.stopClients(context.Background())
	err = errors.Join(err, stopped, n.clients.Close(), n.states.Close())
	if n.web != nil {
		err = errors.Join(err, n.web.Close())
	}
	n.serving.Wait()
	return errors.Join(err, n.profile(true))
}
