package hosts

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// portsPerNode counts the port for peers, and the next one for clients.
const portsPerNode = 2

// Survey checks the ports that the scenarios need, and measures the round trips and the disks.
func (c *Cluster) Survey(ctx context.Context, scenarios []setting.Scenario) error {
	for _, h := range c.hosts {
		h.ports = portsPerNode
	}
	if slices.ContainsFunc(scenarios, func(s setting.Scenario) bool { return s.Event == setting.EventSnapshot }) {
		c.hosts[len(c.hosts)-1].ports += portsPerNode // for the node that joins
	}
	described, err := c.askAll(request{Op: opDescribe})
	if err != nil {
		return err
	}
	for i, h := range c.hosts {
		h.machine, h.coresID = described[i].Machine, string(described[i].Data)
	}
	return c.probe(ctx)
}

// InMemory returns the names of the hosts whose data directory is on no disk. It needs
// [Cluster.Survey].
func (c *Cluster) InMemory() (names []string) {
	for _, h := range c.hosts {
		if h.machine.IsInMemory() {
			names = append(names, h.Name)
		}
	}
	return names
}

// probe measures the round trips and the disks.
func (c *Cluster) probe(ctx context.Context) error {
	trips, err := c.roundTrips(ctx)
	if err != nil {
		return err
	}
	for i, h := range c.hosts { // one at a time, since virtual machines may share a disk
		synced, err := c.ask(ctx, h, request{Op: opSync})
		if err != nil {
			return h.blame(err)
		}
		h.roundTrip, h.sync = trips[i], synced.Time
	}
	return nil
}

// roundTrips checks that each host reaches the ports of all, and returns the round trips from the
// first.
func (c *Cluster) roundTrips(ctx context.Context) (trips []time.Duration, err error) {
	for _, to := range c.hosts {
		trip, err := c.reach(ctx, to)
		if err != nil {
			return nil, err
		}
		trips = append(trips, trip)
	}
	return trips, nil
}

// reach does that for the ports of one host.
func (c *Cluster) reach(ctx context.Context, to *host) (trip time.Duration, err error) {
	// The listener proves with this text that the address has not led to another machine.
	q := request{Op: opListen, Data: []byte(rand.Text())}
	for offset := range to.ports {
		q.Addresses = append(q.Addresses, to.address(offset))
	}
	var listener sync.WaitGroup
	defer listener.Wait()
	listening, stop := context.WithCancel(ctx)
	defer stop()
	ready := make(chan error, 2)
	listen := &task{request: q, stopped: listening, aborted: c.alive, note: func([]byte) { ready <- nil }}
	// Goroutine: keeps the ports open; ended and awaited above.
	listener.Go(func() {
		_, err := c.call(listen, to)
		ready <- err
	})
	if err := <-ready; err != nil {
		return 0, to.blame(err)
	}
	q.Op = opDial
	for i, from := range c.hosts {
		r, err := c.ask(ctx, from, q)
		if r.Err != nil {
			err = c.explainUnreachable(ctx, from, to, err)
		}
		if err != nil {
			return 0, to.blame(err)
		}
		if i == 0 {
			trip = r.Time
		}
	}
	return trip, nil
}

// explainUnreachable says what to do about a failed connection between two hosts.
func (c *Cluster) explainUnreachable(ctx context.Context, from, to *host, failure error) error {
	// Either end may take the address for loopback, as Debian does with a machine's own name.
	for _, h := range []*host{to, from} {
		r, err := c.ask(ctx, h, request{Op: opLoopback, Addresses: []string{to.address(0)}})
		if err != nil {
			return h.blame(err)
		}
		if len(r.Data) == 0 || from == to {
			continue
		}
		cause := fmt.Sprintf("host %s resolves %s to the loopback address %s", h.Name, to.Address, r.Data)
		if to.Address == string(r.Data) {
			cause = to.Address + " is a loopback address"
		}
		return fmt.Errorf("host %s can't reach it, since %s; want an IP address that all hosts reach, as in %s=10.0.0.1", from.Name, cause, to.Name)
	}
	return fmt.Errorf("host %s can't reach it: %w; want TCP ports %d to %d open between the hosts, or others, as in %s=ADDRESS:PORT",
		from.Name, failure, to.Port, to.Port+to.ports-1, to.Name)
}

// floor returns the least latency that the round trips and disks allow: the way to the leader and
// back, and the time until a majority has synced. The leader's disk works beside the network.
func (c *Cluster) floor(s setting.Scenario) time.Duration {
	durable := make([]time.Duration, len(c.hosts))
	for i, h := range c.hosts {
		if i > 0 {
			durable[i] = h.roundTrip
		}
		if s.Store == setting.StoreWAL {
			durable[i] += h.sync
		}
	}
	slices.Sort(durable)
	floor := durable[len(durable)/2]
	if !s.Embedded || s.Forwards() {
		floor += c.placement(s)[0].roundTrip
	}
	return floor
}
