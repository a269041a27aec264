package testbed

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/site"
)

// HostCluster is three hosts in this process, with members of the same groups; see [Place]. Its
// arrays and methods count hosts from 0, so host i has the node ID i+1.
type HostCluster struct {
	T        *testing.T
	Dir      string
	Site     *site.Site
	Members  engine.Membership
	Hosts    [3]*engine.Host
	Rafts    [3]map[engine.GroupID]*engine.Raft
	Machines [3]map[engine.GroupID]*TimedRegister
	Adjust   func(*engine.Config) // of hosts that are opened from now on; nil for none
}

// TimedRegister is a register whose entries may take time. Unlike [Costly], it has no snapshots.
type TimedRegister struct {
	*Register
	Cost site.Cost
}

// Apply spends the cost of the entries, and keeps them.
func (r *TimedRegister) Apply(entries []engine.Entry, results []engine.Result) error {
	r.Cost.SpendApply(len(entries))
	return r.Register.Apply(entries, results)
}

// StartHosts opens the hosts and the given groups on each, and closes them when the test ends.
func StartHosts(t *testing.T, groups ...engine.GroupID) *HostCluster {
	t.Helper()
	return StartHostsWith(t, nil, groups...)
}

// StartHostsWith is like [StartHosts], and lets adjust change each host's configuration.
func StartHostsWith(t *testing.T, adjust func(*engine.Config), groups ...engine.GroupID) *HostCluster {
	t.Helper()
	h := &HostCluster{T: t, Dir: t.TempDir(), Site: site.New(t, Nearby), Adjust: adjust}
	var nodes []engine.Node
	for i := range h.Hosts {
		nodes = append(nodes, engine.Node{ID: engine.NodeID(i + 1), Address: loopback.Address(t)})
	}
	h.Members = engine.NewMembership(nodes...)
	for i := range h.Hosts {
		h.Open(i, groups...)
	}
	t.Cleanup(func() {
		for i, host := range h.Hosts {
			if err := host.Close(); err != nil {
				t.Errorf("host %d: %v", i+1, err)
			}
		}
	})
	return h
}

// Open opens a host that is closed, and the given groups on it.
func (h *HostCluster) Open(i int, groups ...engine.GroupID) {
	h.T.Helper()
	node := h.Members.Nodes[i]
	cfg := engine.Config{NodeID: node.ID, ClusterID: "hosts", Dir: filepath.Join(h.Dir, fmt.Sprint(node.ID)), Listen: node.Address, SegmentBytes: 64 << 10}
	if h.Adjust != nil {
		h.Adjust(&cfg)
	}
	var err error
	if h.Hosts[i], err = OpenHostOn(h.Site.Machine(node.ID), cfg); err != nil {
		h.T.Fatal(err)
	}
	h.Rafts[i], h.Machines[i] = map[engine.GroupID]*engine.Raft{}, map[engine.GroupID]*TimedRegister{}
	for _, group := range groups {
		h.OpenGroup(i, group)
	}
}

// OpenGroup opens a group on a host, with a new state machine.
func (h *HostCluster) OpenGroup(i int, group engine.GroupID) {
	h.T.Helper()
	sm := &TimedRegister{Register: NewRegister()}
	r, err := h.Hosts[i].Open(group, engine.GroupConfig{}, sm)
	if err != nil {
		h.T.Fatal(err)
	}
	if r.Group() != group {
		h.T.Fatalf("group %d says that it is %d", group, r.Group())
	}
	h.Rafts[i][group], h.Machines[i][group] = r, sm
}

// Initialize gives groups their first membership, which is Members.
func (h *HostCluster) Initialize(groups ...engine.GroupID) {
	h.T.Helper()
	var calls sync.WaitGroup
	for _, group := range groups {
		// Goroutine: initializes one group; it ends with that call, which Wait below awaits.
		calls.Go(func() {
			if err := h.Rafts[0][group].Initialize(h.Context(), h.Members); err != nil {
				h.T.Errorf("group %d: %v", group, err)
			}
		})
	}
	calls.Wait()
}

// Context returns a context that ends after a minute, or with the test.
func (h *HostCluster) Context() context.Context {
	ctx, cancel := context.WithTimeout(h.T.Context(), time.Minute)
	h.T.Cleanup(cancel)
	return ctx
}

// Write proposes data to a group, from any host.
func (h *HostCluster) Write(from int, group engine.GroupID, data string) {
	h.T.Helper()
	if _, err := h.Rafts[from][group].WaitLeader(h.Context()); err != nil {
		h.T.Fatal(err)
	}
	if _, err := h.Rafts[from][group].Submit(h.Context(), engine.Proposal{Data: []byte(data), Forward: true}); err != nil {
		h.T.Fatalf("group %d: %v", group, err)
	}
}

// Lead makes a host the leader of a group.
func (h *HostCluster) Lead(host int, group engine.GroupID) {
	h.T.Helper()
	if leader, _ := h.Rafts[host][group].Leader(); leader.ID != engine.NodeID(host+1) {
		if err := h.Rafts[leader.ID-1][group].TransferLeadership(h.Context(), engine.NodeID(host+1)); err != nil {
			h.T.Fatal(err)
		}
	}
	if _, err := h.Rafts[host][group].Wait(h.Context(), engine.RoleIs(engine.RoleLeader)); err != nil {
		h.T.Fatal(err)
	}
}

// Leave removes a host from a group and the group from the host.
func (h *HostCluster) Leave(left int, group engine.GroupID) {
	h.T.Helper()
	id := engine.NodeID(left + 1)
	leader, err := h.Rafts[left][group].WaitLeader(h.Context())
	if err != nil {
		h.T.Fatal(err)
	}
	if _, err := h.Rafts[leader.ID-1][group].ChangeMembership(h.Context(), engine.Remove(id)); err != nil {
		h.T.Fatal(err)
	}
	ended, cancel := context.WithCancel(h.Context())
	cancel()
	if _, err := h.Rafts[left][group].Wait(h.Context(), engine.When("its removal", func(m engine.Metrics) bool {
		_, err := h.Rafts[left][group].WaitLeader(ended)
		_, member := m.Membership.Node(id)
		return errors.As(err, new(*engine.RemovedError)) || (m.Membership.Committed && !member)
	})); err != nil {
		h.T.Fatal(err)
	}
	if err := h.Hosts[left].Remove(h.Context(), group); err != nil {
		h.T.Fatal(err)
	}
}

// Join adds a host to a group as a voter, and waits until it has caught up.
func (h *HostCluster) Join(asked, joins int, group engine.GroupID) {
	h.T.Helper()
	for { // the leader may change meanwhile
		leader, err := h.Rafts[asked][group].WaitLeader(h.Context())
		if err != nil {
			h.T.Fatal(err)
		}
		_, err = h.Rafts[leader.ID-1][group].ChangeMembership(h.Context(), engine.AddVoter(h.Members.Nodes[joins]))
		if err == nil {
			return
		}
		if !errors.As(err, new(*engine.NotLeaderError)) && !errors.As(err, new(*engine.UnknownError)) {
			h.T.Fatal(err)
		}
	}
}
