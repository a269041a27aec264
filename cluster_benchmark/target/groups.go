package target

import (
	"context"
	"errors"
	"fmt"

	"github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// Groups implements [Target] and [load.GroupSource], except for Close, with a target for each Raft
// group.
type Groups[T Target] []T

// Proposer returns the leader of the first group. Clients use GroupSources.
func (g Groups[T]) Proposer() (load.Proposer, error) { return g[0].Proposer() }

// GroupSources implements [load.GroupSource].
func (g Groups[T]) GroupSources() []load.Source {
	var sources []load.Source
	for _, c := range g {
		sources = append(sources, c)
	}
	return sources
}

// atOnce is the number of groups that are asked, opened or elect a leader at the same time. With a
// thousand, elections would time out.
const atOnce = 64

// EachGroup calls f for all groups, for some at the same time, and returns the first error. It
// names the group if there are several.
func EachGroup[T any](groups []T, f func(int, T) error) error {
	if len(groups) == 1 {
		return f(0, groups[0])
	}
	var calls errgroup.Group
	calls.SetLimit(atOnce)
	for i, c := range groups {
		// Goroutine: calls f for one group; awaited below.
		calls.Go(func() error {
			if err := f(i, c); err != nil {
				return fmt.Errorf("group %d: %w", i+1, err)
			}
			return nil
		})
	}
	return calls.Wait()
}

// Counters returns the sum over all groups.
func (g Groups[T]) Counters() (sum Counters) {
	all := make([]Counters, len(g))
	_ = EachGroup(g, func(i int, c T) error { all[i] = c.Counters(); return nil })
	for _, one := range all {
		sum.Add(one)
	}
	return sum
}

// Settle waits until all nodes have applied the logs of all groups.
func (g Groups[T]) Settle(ctx context.Context) error {
	return EachGroup(g, func(_ int, c T) error { return c.Settle(ctx) })
}

// Replicas returns the state machines of all groups.
func (g Groups[T]) Replicas() (all []*safety.Machine) {
	for _, c := range g {
		all = append(all, c.Replicas()...)
	}
	return all
}

// hosts has the nodes of this engine with several Raft groups, all in this process. Each node is an
// [engine.Host] with a member of every group.
type hosts struct {
	Groups[*cluster]
	nodes *cluster // configures the hosts, and has no members
	hosts []*engine.Host
}

func newGroups(s setting.Scenario, site Site) *hosts {
	h := &hosts{nodes: newCluster(s, site)}
	for range s.Groups {
		h.Groups = append(h.Groups, &cluster{scenario: s, members: make([]member, s.Nodes)})
	}
	return h
}

// start starts the hosts with their groups, forms each group and waits until all have a leader and
// each host leads its part.
func (h *hosts) start(ctx context.Context) (*hosts, error) {
	if err := h.nodes.prepare(); err != nil {
		return nil, err
	}
	for i := range h.nodes.scenario.Nodes {
		if err := h.open(i); err != nil {
			return nil, errors.Join(fmt.Errorf("open node %d: %w", i+1, err), h.Close())
		}
	}
	if err := h.elect(ctx); err != nil {
		return nil, errors.Join(err, h.Close())
	}
	return h, nil
}

// open starts a host and its members of all groups.
func (h *hosts) open(node int) error {
	s := h.nodes.scenario
	cfg, err := h.nodes.configure(codec.NodeID(node + 1))
	if err != nil {
		return err
	}
	host, err := OpenHost(cfg, s.Store)
	if err != nil {
		return err
	}
	h.hosts = append(h.hosts, host)
	watch := NewWatch(cfg.Log, s.Groups, s.Workload)
	return EachGroup(h.Groups, func(i int, c *cluster) error {
		machine := NewMachine(s, i)
		watch.Attach(machine, i)
		sm, err := h.nodes.states.Open(s.Workload, machine, h.nodes.site.StateDir(cfg.NodeID), i)
		if err != nil {
			return err
		}
		raft, err := host.Open(codec.GroupID(i+1), engine.GroupConfig{}, sm)
		if err == nil {
			c.members[node] = member{Actor: Actor{node: raft}, machine: machine, watch: watch, forwarder: NewForwarder(raft, s)}
		}
		return err
	})
}

// OpenHost opens a node for several groups, whose log is from [OpenLog].
func OpenHost(cfg engine.Config, store string) (*engine.Host, error) {
	if store == setting.StoreWAL {
		cfg.Snapshot.Bytes = groupSnapshotBytes
	}
	return engine.OpenHost(engine.HostConfig{Config: cfg})
}

// groupSnapshotBytes of a group's log cause a snapshot of its state. Less would let the log reuse
// its files earlier, but the syncs of so many snapshots would slow the writes.
const groupSnapshotBytes = 8 << 20

// elect initializes all groups and waits until each has a leader and the leaders are spread over
// the hosts.
func (h *hosts) elect(ctx context.Context) error {
	// Hosts take turns from the start, so that few leaders have to move.
	if err := EachGroup(h.Groups, func(i int, c *cluster) error { return c.elect(ctx, i%len(h.hosts)) }); err != nil {
		return err
	}
	for i, host := range h.hosts {
		spread := func() error {
			_, err := host.SpreadLeaders(ctx)
			return err
		}
		if err := Await(ctx, spread); err != nil {
			return fmt.Errorf("spread the leaders of node %d: %w", i+1, err)
		}
	}
	return h.Settle(ctx)
}

// Reader implements [load.ReadSource] for the first group. Clients use GroupSources.
func (h *hosts) Reader(client int) (load.Reader, error) { return h.Groups[0].Reader(client) }

// Counters returns the sum over all nodes and groups, which share the nodes' logs.
func (h *hosts) Counters() Counters {
	return h.Groups.Counters().WithLogOf(h.Groups[0].Counters())
}

// Close closes all hosts.
func (h *hosts) Close() error {
	var errs []error
	for i, host := range h.hosts {
		if err := host.Close(); err != nil {
			errs = append(errs, fmt.Errorf("node %d: %w", i+1, err))
		}
	}
	return errors.Join(append(errs, h.nodes.states.Close())...)
}

// BusyTimes implements [Watched].
func (h *hosts) BusyTimes() map[codec.NodeID]BusyTime { return busyTimes(h.Groups...) }

// TakeAnswers implements [Watched].
func (h *hosts) TakeAnswers() *own.Answers { return h.nodes.TakeAnswers() }

// TakeStages implements [Staged].
func (h *hosts) TakeStages() map[string]*hdrhistogram.Histogram { return h.nodes.TakeStages() }

// ResetStages implements [Staged].
func (h *hosts) ResetStages() { h.nodes.ResetStages() }
