package site

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
)

// MB is a million bytes, for rates.
const MB = 1e6

// Spec describes the hardware of a machine. With the zero value, nothing takes any time.
type Spec struct {
	RoundTrip time.Duration
	SyncTime  time.Duration
	// LinkRate and DiskRate are in bytes per second, or 0 for no limit.
	LinkRate, DiskRate float64
	// ApplyTime is the cost of each entry in the state machine.
	ApplyTime time.Duration
	// Jitter is the mean extra delay of a packet, as a fraction of its usual one. Packets stay in
	// order.
	Jitter float64
	// SyncTail, if above 0, makes sync times log-normal with this sigma. SyncTime is then their
	// median.
	SyncTail float64
	// Recycled makes the zeros of new files free, as for a log that has run long enough to reuse
	// its files.
	Recycled bool
}

// Latency returns the least time that a small write takes: a round trip, a sync and its Apply.
func (s Spec) Latency() time.Duration { return s.RoundTrip + s.SyncTime + s.ApplyTime }

// Site is a set of connected machines. It closes their nodes when the test ends.
//
// Owner: the test's goroutine.
type Site struct {
	// Adjust, if not nil, changes the result of [Machine.Config].
	Adjust func(*engine.Config)

	t        testing.TB
	dir      string
	spec     Spec
	network  network
	machines map[engine.NodeID]*Machine
}

// New returns a site without machines.
func New(t testing.TB, spec Spec) *Site {
	s := &Site{
		t: t, dir: t.TempDir(), spec: spec,
		network: network{listeners: map[string]*listener{}}, machines: map[engine.NodeID]*Machine{},
	}
	t.Cleanup(func() {
		for _, m := range s.Machines() {
			m.Disk.Resume()
			if err := m.Close(); err != nil {
				t.Errorf("closing node %d: %v", m.ID, err)
			}
		}
	})
	return s
}

// Machine returns the machine for a node ID below 65536, and adds it if it is new.
func (s *Site) Machine(id engine.NodeID) *Machine {
	if m := s.machines[id]; m != nil {
		return m
	}
	m := &Machine{
		ID: id, Address: fmt.Sprintf("127.0.0.1:%d", id), Dir: filepath.Join(s.dir, fmt.Sprint(id)),
		Link: &Link{network: &s.network, conns: map[*conn]bool{}, jitter: jitter{random: rand.New(rand.NewPCG(uint64(id), 1))}},
		Disk: NewDisk(uint64(id)),
		Cost: &Cost{}, site: s,
	}
	m.Change(s.spec)
	s.machines[id] = m
	return m
}

// Machines returns all machines, ordered by ID.
func (s *Site) Machines() (all []*Machine) {
	for _, id := range slices.Sorted(maps.Keys(s.machines)) {
		all = append(all, s.machines[id])
	}
	return all
}

// Change changes the hardware of all machines, including those that are added later.
func (s *Site) Change(spec Spec) {
	s.spec = spec
	for _, m := range s.machines {
		m.Change(spec)
	}
}

// Start opens the nodes 1 to n with a [Counter] each, and forms a cluster that the first one leads.
func (s *Site) Start(n engine.NodeID) (nodes []*engine.Raft) {
	s.t.Helper()
	for id := engine.NodeID(1); id <= n; id++ {
		m := s.Machine(id)
		nodes = append(nodes, m.Open(&Counter{Cost: m.Cost}))
	}
	s.Form(nodes...)
	return nodes
}

// StartGroups is like [Site.Start] for hosts. It returns the members of each group, from group 1
// on.
func (s *Site) StartGroups(n engine.NodeID, groups int) [][]*engine.Raft {
	s.t.Helper()
	members := make([][]*engine.Raft, groups)
	for id := engine.NodeID(1); id <= n; id++ {
		m := s.Machine(id)
		host := m.OpenHost(engine.HostConfig{})
		for g := range members {
			r, err := host.Open(engine.GroupID(g+1), engine.GroupConfig{}, &Counter{Cost: m.Cost})
			s.must(err)
			members[g] = append(members[g], r)
		}
	}
	for _, group := range members {
		s.Form(group...)
	}
	return members
}

// Form makes a cluster of new nodes, or a group of new members, and waits until the first one
// leads.
func (s *Site) Form(nodes ...*engine.Raft) {
	s.t.Helper()
	var members []engine.Node
	for _, r := range nodes {
		members = append(members, s.Machine(r.NodeID()).Member())
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	s.must(nodes[0].Initialize(ctx, engine.NewMembership(members...)))
	_, err := nodes[0].WaitLeader(ctx)
	s.must(err)

	// The nodes still exchange their protocol levels and member data.
	time.Sleep(time.Second + 10*s.spec.Latency())
	for _, r := range nodes[1:] {
		if leader, _ := r.Leader(); leader.ID == r.NodeID() {
			s.must(r.TransferLeadership(ctx, nodes[0].NodeID()))
		}
	}
	_, err = nodes[0].EnsureLinearizable(ctx)
	s.must(err)
}

func (s *Site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
