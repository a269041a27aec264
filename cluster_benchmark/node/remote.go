package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/trust"
)

// remote is a benchmark target whose nodes run in other processes.
//
// Owner: the measuring goroutine, except as noted.
type remote struct {
	run         safety.Run         // zero if the nodes are only queried, not claimed
	secure      *trust.Credentials // nil for plain connections
	connections int                // number of client connections to the leader
	local       *Node              // node 1, if it runs in this process with the clients embedded; else nil
	first       codec.NodeID       // initial leader, unless the scenario needs another
	begun       bool
	machine     []*safety.Machine // set by Close; nil for nodes that did not answer

	// mu guards the fields below. There is no single owner: an event replaces and adds nodes while
	// clients wait for a leader and the run reads counters.
	mu sync.Mutex
	// nodes[0] is node 1. Each peer has its own lock. The slice is copied on write, so callers of
	// all can use it without holding mu.
	nodes   []*peer
	counted map[int]counted     // latest counters from each node
	times   []target.NodeTime   // as of the last call of Counters
	past    target.Counters     // totals of processes that have exited and been restarted
	stages  []map[string]string // histograms received since the last TakeStages
	// resetStages is set from a call of ResetStages until Counters has passed it on.
	resetStages bool
	answers     *own.Answers // largest sample received since the last TakeAnswers

	routes  []*route        // routes[0] is for group 1
	pause   time.Duration   // lookPause, except in tests
	ctx     context.Context // canceled by Close
	end     context.CancelFunc
	looking sync.WaitGroup
}

// ClusterError says that the addresses are not those of one cluster: a node is missing, given
// twice, or from another cluster. [Describe] and [Connect] return it; the caller corrects the
// addresses.
type ClusterError struct{ Problem string }

// Error returns the problem.
func (e *ClusterError) Error() string { return e.Problem }

// Description describes a cluster.
type Description struct {
	Target     string // this engine, or another library
	Nodes      int
	Store      string
	WALBackend string
	WALWrites  string // "" for auto
	Net        string
}

// Describe asks nodes for their configuration. identity is a PEM file with a client's certificate,
// key and authorities, for nodes with TLS, or "". Errors: a [setting.ValueError] for an unusable
// file; a [ClusterError] if the addresses are not those of all nodes of one cluster; a connection
// error.
func Describe(ctx context.Context, addresses []string, identity string) (Description, error) {
	r, err := meet(ctx, safety.Run{}, addresses, identity)
	if err != nil {
		return Description{}, err
	}
	r.hangUp()
	first := &r.nodes[0].about
	if first.Target != "" && !slices.Contains(setting.LibrariesWithNodes(), first.Target) {
		return Description{}, &ClusterError{fmt.Sprintf("the nodes are of library %q, which this build does not know", first.Target)}
	}
	return Description{
		Target: cmp.Or(first.Target, setting.Millrace), Nodes: len(r.nodes), Store: first.Store, WALBackend: first.WALBackend, WALWrites: first.WALWrites,
		Net: cmp.Or(first.Net, setting.NetTCP),
	}, nil
}

// Connect opens a running cluster as a target for one measurement. addresses are the nodes' client
// addresses, and the first node listed is made the leader. In addition to the errors of [Describe],
// it returns a [member.Error] if another run is using a node, or an error that explains why there
// is no leader.
func Connect(ctx context.Context, s setting.Scenario, addresses []string, identity string) (target.Target, error) {
	r, err := meet(ctx, newRun(), addresses, identity)
	if err != nil {
		return nil, err
	}
	if err := r.begin(ctx, s); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

func newRun() (run safety.Run) {
	rand.Read(run[:]) // never returns an error
	return run
}

func newRemote(run safety.Run, secure *trust.Credentials, groups int) *remote {
	r := &remote{run: run, secure: secure, first: 1, pause: lookPause, counted: map[int]counted{}}
	r.setRoutes(groups)
	r.ctx, r.end = context.WithCancel(context.Background())
	return r
}

// meet connects to every node, asks for its description, and checks that they are one cluster.
func meet(ctx context.Context, run safety.Run, addresses []string, identity string) (_ *remote, err error) {
	secure, err := identify(identity)
	if err != nil {
		return nil, err
	}
	r := newRemote(run, secure, 1)
	for _, a := range addresses {
		r.nodes = append(r.nodes, &peer{remote: r, address: a})
	}
	defer func() {
		if err != nil {
			r.hangUp()
		}
	}()
	if err := r.askAbout(ctx); err != nil {
		return nil, err
	}
	r.first = r.nodes[0].node
	slices.SortFunc(r.nodes, func(a, b *peer) int { return cmp.Compare(a.node, b.node) })
	whole, found := true, ""
	for i, p := range r.nodes {
		first, a := &r.nodes[0].about, &p.about
		whole = whole && int(a.Node) == i+1 && a.Members == len(addresses) && a.Cluster == first.Cluster &&
			a.Store == first.Store && a.WALBackend == first.WALBackend && a.WALWrites == first.WALWrites && a.Target == first.Target && a.Net == first.Net
		found += fmt.Sprintf("; %s is node %d of %d of cluster %q with store %s", p.address, a.Node, a.Members, a.Cluster, strings.TrimSpace(a.Store+" "+a.WALBackend+" "+a.WALWrites))
		if a.Net != "" {
			found += " and net " + a.Net
		}
		if a.Target != "" {
			found += " of " + a.Target
		}
	}
	if !whole {
		return nil, &ClusterError{"want the address of each node of one cluster" + found}
	}
	return r, nil
}

// askAbout asks each node for its description.
func (r *remote) askAbout(ctx context.Context) error {
	for _, p := range r.nodes {
		a, err := askFor[About](ctx, p, question{Ask: askAbout})
		if err != nil {
			return err
		}
		p.node, p.stream.node, p.about = a.Node, a.Node, a
	}
	return nil
}

// begin claims every node, waits for a leader and starts the run in its log.
func (r *remote) begin(ctx context.Context, s setting.Scenario) error {
	r.connections = s.Connections
	for _, p := range r.all() {
		if _, err := p.connect(ctx); err != nil {
			return err
		}
	}
	err := target.EachGroup(r.routes, func(_ int, g *route) error { return g.begin(ctx, s) })
	if err != nil {
		return fmt.Errorf("begin the run: %w", err)
	}
	r.begun = true
	for _, g := range r.routes {
		// Goroutine: keeps track of a group's leader; ended by Close.
		r.looking.Go(g.look)
	}
	return nil
}

// all returns the current nodes.
func (r *remote) all() []*peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.nodes
}

func (r *remote) node(id codec.NodeID) *peer { return r.all()[id-1] }

// Counters returns the sum over all nodes and their earlier processes. For a node that does not
// answer, the last known values count.
func (r *remote) Counters() target.Counters {
	errs := member.AtOnce(r.all(), r.count)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.times, r.resetStages = nil, false
	if errors.Join(errs...) == nil {
		for i := range errs {
			leads := r.leadsAll(codec.NodeID(i + 1))
			if r.local != nil && r.local.cfg.WriteAt == setting.WriteAtAny {
				leads = r.counted[i].Leads // these clients don't notice an election
			}
			r.times = append(r.times, target.NodeTime{Process: r.counted[i].Process, CPU: r.counted[i].CPU, Leads: leads})
		}
	}
	sum := r.past
	for i, c := range r.counted {
		if r.local != nil && i == 0 {
			// Node 1 runs in this process, whose resource usage the measurement already counts.
			c.CPU, c.Alloc, c.PeakRSS = 0, 0, 0
			c.Waits = result.ThreadWaits{}
		}
		sum.Add(c.Counters)
	}
	return sum
}

// leadsAll reports whether the clients of all groups write to a node.
func (r *remote) leadsAll(id codec.NodeID) bool {
	return !slices.ContainsFunc(r.routes, func(g *route) bool {
		s := g.current.Load()
		return s == nil || s.node != id
	})
}

// NodeTimes implements [target.Timed].
func (r *remote) NodeTimes() []target.NodeTime {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.times
}

// TakeStages implements [target.Staged] with the stages from the last call of Counters.
func (r *remote) TakeStages() map[string]*hdrhistogram.Histogram {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := map[string]*hdrhistogram.Histogram{}
	for _, told := range r.stages {
		for name, text := range told {
			// Skip histograms that can't be decoded; they come from another version of the library.
			if h, err := hdrhistogram.Decode([]byte(text)); err == nil {
				if all[name] == nil {
					all[name] = load.NewHistogram()
				}
				all[name].Merge(h)
			}
		}
	}
	r.stages = nil
	return all
}

// ResetStages implements [target.Staged].
func (r *remote) ResetStages() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stages, r.resetStages = nil, true
}

// BusyTimes implements [target.Watched].
func (r *remote) BusyTimes() map[codec.NodeID]target.BusyTime {
	r.mu.Lock()
	defer r.mu.Unlock()
	times := map[codec.NodeID]target.BusyTime{}
	for i, c := range r.counted {
		if c.Busy != nil {
			times[codec.NodeID(i+1)] = *c.Busy
		}
	}
	return times
}

// TakeAnswers implements [target.Watched].
func (r *remote) TakeAnswers() *own.Answers {
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := r.answers
	r.answers = nil
	return taken
}

// count updates a node's counters.
func (r *remote) count(i int, p *peer) error {
	ctx, cancel := context.WithTimeout(r.ctx, lookTimeout)
	defer cancel()
	r.mu.Lock()
	q := question{Ask: askCounters, ResetStages: r.resetStages}
	r.mu.Unlock()
	c, err := askFor[counted](ctx, p, q)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if before := r.counted[i]; before.Process != c.Process {
		// The node was restarted and counts from 0 again, so keep the totals of its old process.
		before.PeakRSS = 0
		r.past.Add(before.Counters)
	}
	r.counted[i] = c
	if !q.ResetStages {
		r.stages = append(r.stages, c.Stages)
	}
	// All replicas give the same answers, so one node's sample is enough.
	if c.Answers != nil && (r.answers == nil || c.Answers.Sampled > r.answers.Sampled) {
		r.answers = c.Answers
	}
	return nil
}

// Settle waits until all reachable nodes have applied the logs of all groups.
func (r *remote) Settle(ctx context.Context) error {
	return target.EachGroup(r.routes, func(_ int, g *route) error { return g.settle(ctx) })
}

// Proposer returns the proposer of the first group. Clients use GroupSources.
func (r *remote) Proposer() (load.Proposer, error) { return r.routes[0].Proposer() }

// GroupSources implements [load.GroupSource].
func (r *remote) GroupSources() (sources []load.Source) {
	for _, g := range r.routes {
		sources = append(sources, g)
	}
	return sources
}

// closeTimeout bounds the transfer of a node's state.
const closeTimeout = 30 * time.Second

// Close fetches each node's state, if the run has begun, and closes all connections.
func (r *remote) Close() error {
	r.end()
	r.looking.Wait()
	defer r.hangUp()
	if !r.begun {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	nodes := r.all()
	r.machine = make([]*safety.Machine, len(nodes)*len(r.routes))
	return errors.Join(member.AtOnce(nodes, func(i int, p *peer) error {
		for group, g := range r.routes {
			state, err := g.ask(ctx, p, question{Ask: askState})
			m := safety.NewGroupMachine(0, 0, group, len(r.routes))
			if err == nil {
				err = m.Load(state)
			}
			if err != nil {
				return fmt.Errorf("node %d does not say what it has applied: %s", i+1, strings.Join(strings.Fields(err.Error()), " "))
			}
			r.machine[group*len(nodes)+i] = m
		}
		return nil
	})...)
}

func (r *remote) hangUp() {
	for _, p := range r.all() {
		p.close()
	}
}

// Replicas returns the state machine of each group and node, nil for one that did not answer.
func (r *remote) Replicas() []*safety.Machine { return r.machine }

// Nodes implements [target.Placed].
func (r *remote) Nodes() (all []result.Node) {
	for _, p := range r.all() {
		a := &p.about
		all = append(all, result.Node{
			ID: int(p.node), Address: p.address, Machine: a.Machine, Build: a.Build, GOMAXPROCS: a.GOMAXPROCS, GOGC: a.GOGC,
			Library: a.Library, Configuration: a.Configuration, WALBackend: a.WALBackend,
		})
	}
	return all
}
