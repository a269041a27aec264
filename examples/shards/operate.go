package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/engine/metrics"
)

// here reports whether this host is a member of the shard's group.
func (s *shard) here() bool {
	m := s.raft.Membership()
	_, member := m.Node(s.raft.NodeID())
	return member
}

// open opens this host's members of all groups, and waits for their leaders. At the first start hosts 1 to 3 form the groups.
func (s *store) open(ctx context.Context) error {
	left, err := s.host.Events(engine.EventRemoved)
	if err != nil {
		return err
	}
	for i := range s.shards {
		if err := s.join(ctx, engine.GroupID(i+1)); err != nil {
			return err
		}
	}
	for i := range s.shards {
		in := s.shards[i].Load()
		if founders := s.nodes[:3]; s.host.NodeID() <= 3 {
			if err := in.raft.Initialize(ctx, engine.NewMembership(founders...)); err != nil && !errors.Is(err, engine.ErrInitialized) {
				return err
			}
		}
		if in.here() {
			if _, err := in.raft.WaitLeader(ctx); err != nil && !errors.As(err, new(*engine.RemovedError)) {
				return err
			}
		}
	}
	// Goroutine: spreads leaders and deletes shards; ends with ctx.
	go s.tend(ctx, left)
	return nil
}

// join opens this host's member of a group. It rests until the group's leader adds the host.
func (s *store) join(ctx context.Context, group engine.GroupID) (err error) {
	in := &shard{values: map[string]string{}}
	if in.raft, err = s.host.Open(group, engine.GroupConfig{}, in); err == nil {
		in.session = sync.OnceValues(func() (*engine.Session, error) { return in.raft.OpenSession(ctx, engine.Forwarding()) })
		s.shards[group-1].Store(in)
	}
	return err
}

// tend spreads the leaders over the hosts every few seconds, since a host that comes back leads nothing. It deletes a shard that this
// host has left, and is then ready to get it back.
func (s *store) tend(ctx context.Context, left *engine.GroupEvents) {
	for ctx.Err() == nil {
		soon, cancel := context.WithTimeout(ctx, 2*time.Second)
		e, err := left.Next(soon)
		cancel()
		switch {
		case err == nil:
			if err = s.host.Remove(ctx, e.Group); err == nil {
				err = s.join(ctx, e.Group)
			}
		case errors.Is(err, engine.ErrStopped):
			return
		default: // nothing was left
			_, _ = s.host.SpreadLeaders(ctx) // a transfer that fails is tried again soon
			continue
		}
		if err != nil {
			log.Print(err)
		}
	}
}

// move moves a shard from one host to another while clients use it, and returns what came of it. order has the numbers of all three.
// Only the shard's leader can do it.
func (s *store) move(ctx context.Context, order string) string {
	var number int
	var from, to engine.NodeID
	if _, err := fmt.Sscan(order, &number, &from, &to); err != nil || number < 1 || number > shards || to < 1 || int(to) > len(s.nodes) {
		return "want the numbers of a shard, of a host that has it, and of one that does not: move 2 3 4"
	}
	in := s.shards[number-1].Load()
	if !in.here() {
		return fmt.Sprintf("this host does not have shard %d", number)
	}
	raft := in.raft
	// The new host receives the shard as a learner, which has no vote, while the old one still has its own.
	_, err := raft.ChangeMembership(ctx, engine.AddLearner(s.nodes[to-1]))
	if err == nil {
		err = raft.WaitCaughtUp(ctx, to)
	}
	if err == nil {
		_, err = raft.ChangeMembership(ctx, engine.Promote(to), engine.Remove(from))
	}
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("shard %d has moved from host %d to host %d", number, from, to)
}

// load writes higher and higher numbers to a key for 20 seconds, and returns the last one.
func (s *store) load(ctx context.Context, key string) string {
	n := 0
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); n++ {
		if err := s.set(ctx, key, fmt.Sprint(n+1)); err != nil {
			return err.Error()
		}
	}
	return fmt.Sprintf("the load is over; the last write was %s=%d", key, n)
}

// busy lists this host's shards with the work that they have caused, the busiest first.
func (s *store) busy() string {
	var lines strings.Builder
	now := s.host.Metrics()
	for _, g := range now.Busiest(shards, s.before) {
		if s.shards[g.Group-1].Load().here() {
			fmt.Fprintf(&lines, "shard %d, led by host %d: %d writes\n", g.Group, g.Leader, g.Entries)
		}
	}
	s.before = now
	return lines.String()
}

// observe makes the collector of metrics.
func observe(cfg *engine.HostConfig) (*metrics.HostCollector, *prometheus.Registry) {
	collector, registry := metrics.NewHostCollector(cfg, 10), prometheus.NewRegistry() // at most 10 groups have series of their own: the busiest
	registry.MustRegister(collector)
	return collector, registry
}

// serve answers Prometheus and command millrace at an address until the server is closed.
func serve(address string, host *engine.Host, registry *prometheus.Registry) (*http.Server, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("/metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.Handle("/millrace/", admin.NewHost(host, admin.Config{}))
	server := &http.Server{Handler: mux}
	// Goroutine: serves metrics and operators; ends when the caller closes the server.
	go func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			log.Print(err)
		}
	}()
	return server, nil
}
