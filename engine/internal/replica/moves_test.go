package replica

import (
	"testing"

	"github.com/millrace/millrace/codec"
)

// spot is the address at which a node is reached, and the one that it names as its own.
type spot struct{ reached, named string }

// follow sets where a member finds the others.
func (m *member) follow(at map[codec.NodeID]spot) {
	m.metadata.Registry().SetLocator(func(n codec.Node, _ string) (reached, named string) {
		if s, moved := at[n.ID]; moved {
			return s.reached, s.named
		}
		return n.Address, n.Address
	})
}

// address returns a node's address in a member's membership.
func (m *member) address(id codec.NodeID) string {
	n, _ := m.Core().Membership().Node(id)
	return n.Address
}

// set changes an address in the membership like an operator.
func (m *member) set(id codec.NodeID, address string) {
	m.g.t.Helper()
	caller := &answers{}
	m.inbox.Requests = append(m.inbox.Requests, Change{Caller: caller, Edit: func(now *codec.Membership) (Wanted, error) {
		next := now.Clone()
		SetNode(&next, codec.Node{ID: id, Address: address})
		return Wanted{Membership: next}, nil
	}})
	m.g.until("the operator's answer", func() bool { return len(caller.errs) > 0 })
	if caller.errs[0] != nil {
		m.g.t.Fatal(caller.errs[0])
	}
}

// TestLeaderCorrectsAddresses: only if a member has left its address in the membership, and is
// reached at the one that it names now.
func TestLeaderCorrectsAddresses(t *testing.T) {
	t.Parallel()
	const old, now = "10.0.0.2:7001", "10.0.0.9:7001"
	for name, c := range map[string]struct {
		first     spot   // while the membership has the address in member
		member    string // "" for old
		then      spot
		corrected bool
	}{
		"it moved":                     {spot{old, old}, "", spot{now, now}, true},
		"it names an unused address":   {spot{old, old}, "", spot{old, now}, false},
		"it is not reached":            {spot{old, old}, "", spot{"", now}, false},
		"it is reached by another way": {spot{old, old}, "", spot{"10.0.0.8:7001", now}, false},
		"it has not said where it is":  {spot{old, old}, "", spot{now, ""}, false},
		"it is behind a proxy":         {spot{old, "192.168.0.2:7001"}, "", spot{"192.168.0.2:7001", "192.168.0.2:7001"}, false},
		"a DNS name":                   {spot{"two.example:7001", now}, "two.example:7001", spot{now, now}, false},
		"a DNS name that it named":     {spot{"two.example:7001", "two.example:7001"}, "two.example:7001", spot{now, now}, false},
		"another DNS name":             {spot{"two.example:7001", "two.example:7001"}, "two.example:7001", spot{"new.example:7001", "new.example:7001"}, true},
		"an unspecified address":       {spot{}, "[::]:7001", spot{now, now}, true},
	} {
		t.Run(name, func(t *testing.T) {
			g, leader, other := led(t, 3)
			if c.member == "" {
				c.member = old
			}
			at := map[codec.NodeID]spot{other.id: c.first}
			for _, m := range g.members {
				m.follow(at)
			}
			leader.set(other.id, c.member)
			g.pass(2 * checkIntervalMax)
			if got := leader.address(other.id); got != c.member {
				t.Fatalf("at first the membership has %q, want %q", got, c.member)
			}
			at[other.id] = c.then
			g.pass(2 * checkIntervalMax)
			want := c.member
			if c.corrected {
				want = c.then.named
			}
			for _, m := range g.members {
				if got := m.address(other.id); got != want {
					t.Errorf("node %d has %q, want %q", m.id, got, want)
				}
			}
		})
	}
}

// TestLeaderKeepsAddressesSetByOperators: an operator may set an address before the member moves
// there. Once it was there, the leader follows it again.
func TestLeaderKeepsAddressesSetByOperators(t *testing.T) {
	t.Parallel()
	const old, planned, later = "10.0.0.2:7001", "10.0.0.3:7001", "10.0.0.4:7001"
	g, leader, other := led(t, 3)
	at := map[codec.NodeID]spot{}
	for _, m := range g.members {
		m.follow(at)
	}
	for _, step := range []struct{ set, at, want string }{
		{old, old, old}, {planned, old, planned}, {"", planned, planned}, {"", later, later}, {old, later, old},
	} {
		at[other.id] = spot{step.at, step.at}
		if step.set != "" {
			leader.set(other.id, step.set)
		}
		g.pass(2 * checkIntervalMax)
		if got := leader.address(other.id); got != step.want {
			t.Fatalf("the membership has %q, want %q, after %+v", got, step.want, step)
		}
	}
}

// TestMovedLeaderCorrectsItself: no other node could.
func TestMovedLeaderCorrectsItself(t *testing.T) {
	t.Parallel()
	g, leader, follower := led(t, 3)
	at := map[codec.NodeID]spot{}
	leader.follow(at)
	leader.set(leader.id, "10.0.0.1:7001")
	g.pass(2 * checkIntervalMax)
	at[leader.id] = spot{"10.0.0.9:7001", "10.0.0.9:7001"}
	g.pass(2 * checkIntervalMax)
	if got := follower.address(leader.id); got != "10.0.0.9:7001" {
		t.Errorf("the leader is at %q by the membership", got)
	}
}

// TestLeaderCorrectsSharedAddresses: a member was taken for lost and got the address of the learner
// that was to replace it. It returns where it was.
func TestLeaderCorrectsSharedAddresses(t *testing.T) {
	t.Parallel()
	const home, shared = "10.0.0.2:7001", "10.0.0.3:7001"
	g, leader, other := led(t, 3)
	third := 6 - leader.id - other.id
	at := map[codec.NodeID]spot{other.id: {"", ""}, third: {shared, shared}}
	for _, m := range g.members {
		m.follow(at)
	}
	leader.set(third, shared)
	leader.set(other.id, shared)
	g.pass(2 * checkIntervalMax)
	if got := leader.address(other.id); got != shared {
		t.Fatalf("while it is away the membership has %q, want %q", got, shared)
	}
	at[other.id] = spot{home, home}
	g.pass(2 * checkIntervalMax)
	if got, kept := leader.address(other.id), leader.address(third); got != home || kept != shared {
		t.Errorf("the membership has %q and %q, want %q and %q", got, kept, home, shared)
	}
}
