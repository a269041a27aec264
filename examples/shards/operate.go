package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/engine/metrics"
)

// open opens this host's members of all groups, and waits for their leaders. At the first start
// hosts 1 to 3 form the groups.
func (s *store) open(ctx context.Context) error {
	left, err := s.host.Events(engine.EventRemoved)
	if err != nil {
		return err
	}
	var groups []engine.GroupID
	for group := engine.GroupID(1); group <= shards; group++ {
		groups = append(groups, group)
	}
	for _, g := range s.host.Groups() {
		if g.Group > shards && !g.Removed {
			groups = append(groups, g.Group)
		}
	}
	if err := s.joinAll(ctx, groups); err != nil {
		return err
	}
	// Don't wait for the shards that were created later: one that was deleted while this host was
	// down never gets a leader.
	for _, group := range groups[:shards] {
		if err := s.await(ctx, group); err != nil {
			return err
		}
	}
	// Goroutine: spreads leaders and deletes shards; ends with ctx.
	go s.tend(ctx, left)
	return nil
}

// joinAll opens the shards that have not moved away, unless an invitation has just done so.
func (s *store) joinAll(ctx context.Context, groups []engine.GroupID) error {
	s.moving.Lock()
	defer s.moving.Unlock()
	for _, group := range groups {
		if _, open := s.host.Group(group); open || s.host.IsRemoved(group) {
			continue
		}
		if err := s.join(ctx, group); err != nil {
			return err
		}
	}
	return nil
}

// await waits until a shard has a leader, unless this host is not meant to have the shard.
func (s *store) await(ctx context.Context, group engine.GroupID) error {
	raft, open := s.host.Group(group)
	if !open || (s.host.NodeID() > founders && s.member(group) == nil) {
		return nil
	}
	if _, err := raft.WaitLeader(ctx); !errors.As(err, new(*engine.RemovedError)) {
		return err
	}
	return nil
}

// join opens this host's member of a group. Hosts 1 to 3 then ask to be added, unless they are
// members. Host 4 rests until the group's leader adds it.
func (s *store) join(ctx context.Context, group engine.GroupID) (err error) {
	in := &shard{group: group}
	if in.raft, err = s.host.Open(group, engine.GroupConfig{}, in); err == nil {
		in.pool = engine.NewSessionPool(in.raft)
		s.shards.Store(group, in)
	}
	return err
}

// form gives a new shard its first members, unless it has some. All hosts must name the same ones.
// Unlike Join, it doesn't wait for a host that is down, so it is only for an operator's order.
func (s *store) form(ctx context.Context, group engine.GroupID) error {
	raft, open := s.host.Group(group)
	if !open || s.host.NodeID() > founders {
		return nil
	}
	if err := raft.Initialize(ctx, engine.NewMembership(s.nodes[:founders]...)); !errors.Is(err, engine.ErrInitialized) {
		return err
	}
	return nil
}

// create opens this host's member of a new shard, and returns what came of it. The shard works once
// two hosts have done so.
func (s *store) create(ctx context.Context, order string) string {
	if order == "new" {
		order = fmt.Sprint(s.unusedNumber())
	}
	n, err := strconv.ParseUint(order, 10, 63)
	if err != nil || n <= shards {
		return fmt.Sprintf("want create new, or the number above %d that it printed on another host", shards)
	}
	group := engine.GroupID(n)
	if s.host.IsRemoved(group) {
		return fmt.Sprintf("shard %d was deleted; a new shard needs a new number", group)
	}
	if s.member(group) != nil {
		return fmt.Sprintf("shard %d is open already, and keeps its keys; a new shard needs a new number", group)
	}
	if _, open := s.host.Group(group); !open {
		err = s.join(ctx, group)
	}
	if err == nil {
		err = s.form(ctx, group)
	}
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("shard %d is open; its keys begin with @%d/", group, group)
}

// unusedNumber returns a number for a new shard. It comes from the clock, which no restore or
// import takes back, and is above all that this host has had, in case the clock was wrong.
func (s *store) unusedNumber() engine.GroupID {
	next := engine.GroupID(time.Now().UnixMilli())
	for _, g := range s.host.Groups() {
		next = max(next, g.Group+1)
	}
	return next
}

// tend spreads the leaders over the hosts every few seconds, since a host that comes back leads
// nothing, and invites learners, which may have restarted or been added by an operator. It deletes a
// shard that this host has left.
func (s *store) tend(ctx context.Context, left *engine.GroupEvents) {
	for ctx.Err() == nil {
		soon, cancel := context.WithTimeout(ctx, 2*time.Second)
		e, err := left.Next(soon)
		cancel()
		switch {
		case err == nil && e.Group > shards:
			// These don't move. Command millrace is deleting the group, and does it here too.
		case err == nil:
			err = s.leave(ctx, e.Group)
		case errors.Is(err, engine.ErrStopped):
			return
		default: // nothing was left
			_, _ = s.host.SpreadLeaders(ctx) // a transfer that fails is tried again soon
			for group := engine.GroupID(1); group <= shards; group++ {
				s.inviteLearners(ctx, group)
			}
			continue
		}
		if err != nil {
			log.Print(err)
		}
	}
}

// loadTime is how long a load lasts. Tests shorten it.
var loadTime = 20 * time.Second

// loadWindow is the number of writes that a load has in flight.
const loadWindow = 256

// load writes higher and higher numbers to a key, and returns the last one. It does not wait for
// one write before it sends the next: they keep their order, also if another host leads the shard.
func (s *store) load(ctx context.Context, key string) string {
	in, err := s.of(ctx, key)
	if err != nil {
		return err.Error()
	}
	window := make(chan struct{}, loadWindow)
	// A write may fail when the leader changes. It needs no retry, since the next one replaces it.
	answered := func(engine.Result, error) { <-window }
	n := 1
	for end := time.Now().Add(loadTime); time.Now().Before(end); n++ {
		window <- struct{}{}
		write := engine.Proposal{Data: fmt.Appendf(nil, "%s=%d", key, n), Forward: true}
		if err := in.raft.SubmitAsync(ctx, write, answered); err != nil {
			return err.Error()
		}
	}
	for range loadWindow { // wait for the writes in flight
		window <- struct{}{}
	}
	// Nothing replaces the last write, so it goes through the pool.
	if err := s.set(ctx, key, fmt.Sprint(n)); err != nil {
		return err.Error()
	}
	return fmt.Sprintf("the load is over; the last write was %s=%d", key, n)
}

// busy lists this host's shards with the work that they have caused, the busiest first.
func (s *store) busy() string {
	var lines strings.Builder
	now := s.host.Metrics()
	for _, g := range now.Busiest(len(now.Groups), s.before) {
		if s.member(g.Group) != nil {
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

func (s *store) webAddress(host engine.NodeID) string {
	return fmt.Sprintf("127.0.0.1:%d", s.web+int(host))
}

// serve answers Prometheus, command millrace and the other hosts until the server is closed.
// Requests are canceled when ctx ends.
func (s *store) serve(ctx context.Context, registry *prometheus.Registry) (*http.Server, error) {
	listener, err := net.Listen("tcp", s.webAddress(s.host.NodeID()))
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("/metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.Handle("/millrace/", admin.NewHost(s.host, admin.Config{DeleteGroup: s.host.Abandon}))
	mux.Handle("PUT /shards/{number}", admin.Guard(http.HandlerFunc(s.receive)))
	server := &http.Server{Handler: mux, BaseContext: func(net.Listener) context.Context { return ctx }}
	// Goroutine: serves metrics and operators; ends when the caller closes the server.
	go func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			log.Print(err)
		}
	}()
	return server, nil
}

// shutDown answers the requests in progress, and closes the server.
func shutDown(server *http.Server) {
	defer server.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*stopGrace)
	defer cancel()
	_ = server.Shutdown(ctx) // a stalled client is not a failure of the host
}
