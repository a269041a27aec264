package replica

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/codec"
)

// disconnect cuts all connections from one node to another; packets are lost.
func (g *group) disconnect(from, to codec.NodeID) {
	g.apart = func(a, b codec.NodeID) bool { return a == from && b == to }
	g.lost = func(a codec.NodeID, p *codec.Packet) bool {
		return p.Message.Kind >= codec.MessageForward && g.apart(a, p.Node)
	}
}

func (g *group) reconnect() { g.apart, g.lost = nil, nil }

// TestProposalWaitsForTheConnectionToTheLeader: a node that has just started knows its leader
// before it is connected.
func TestProposalWaitsForTheConnectionToTheLeader(t *testing.T) {
	g, leader, follower := led(t, 3)
	g.disconnect(follower.id, leader.id)
	f, a := forwarding1("x")
	follower.inbox.Requests = append(follower.inbox.Requests, f)
	g.pass(timeout / 2)
	if len(a.errs) != 0 {
		t.Fatalf("answered %v without a connection, want it to wait for one", a.errs)
	}
	g.reconnect()
	g.until("the answer", func() bool { return len(a.errs) > 0 })
	if a.errs[0] != nil {
		t.Fatal(a.errs[0])
	}
}

// TestProposalWithoutConnectionIsRefused: nothing was sent, so the caller learns that the proposal
// had no effect, and which node leads.
func TestProposalWithoutConnectionIsRefused(t *testing.T) {
	g, leader, follower := led(t, 3)
	g.disconnect(follower.id, leader.id)
	f, a := forwarding1("x")
	follower.inbox.Requests = append(follower.inbox.Requests, f)
	g.until("the answer", func() bool { return len(a.errs) > 0 })
	if refused := new(NotLeaderError); !errors.As(a.errs[0], &refused) || refused.Leader.ID != leader.id {
		t.Fatalf("answered %v, want a NotLeaderError that names node %d", a.errs[0], leader.id)
	}
	if !follower.forwarding.idle() {
		t.Error("it still waits for an answer")
	}
}

// TestAnswerWaitsForTheConnectionToItsAsker: a node that has just started may reach the leader
// before the leader reaches it.
func TestAnswerWaitsForTheConnectionToItsAsker(t *testing.T) {
	g, leader, follower := led(t, 3)
	g.disconnect(leader.id, follower.id)
	f, a := forwarding1("x")
	follower.inbox.Requests = append(follower.inbox.Requests, f)
	g.pass(timeout / 2)
	if len(leader.applied) != 1 || len(a.errs) != 0 {
		t.Fatalf("applied %v, answered %v, want it applied and the answer held", leader.applied, a.errs)
	}
	g.reconnect()
	g.until("the answer", func() bool { return len(a.errs) > 0 })
	if a.errs[0] != nil {
		t.Fatal(a.errs[0])
	}
	g.disconnect(leader.id, follower.id)
	f, _ = forwarding1("y")
	follower.inbox.Requests = append(follower.inbox.Requests, f)
	g.pass(3 * timeout)
	if !leader.forwarding.idle() {
		t.Error("the answer for a lost node is never dropped")
	}
}

// TestRouteOfAWrite: it is sent only to a leader that can take it, and waits for one as long as
// that may come.
func TestRouteOfAWrite(t *testing.T) {
	g, leader, follower := led(t, 3)
	over, soon := timerAt(follower.Now()), timerAt(follower.Now().Add(timeout))
	under := follower.Status().Vote.Leader
	for _, c := range []struct {
		state      string
		u          upstream
		leaderWait timer
		apart      bool
		want       route
	}{
		{state: "this node leads", u: upstream{under: codec.LeaderID{Node: follower.id}}, want: routeLocal},
		{state: "another one does", u: upstream{under: under}, want: routeSend},
		{state: "none for long", want: routeRefuse},
		{state: "none since a moment", u: upstream{change: soon}, want: routeWait},
		{state: "no connection", u: upstream{under: under}, apart: true, want: routeWait},
		{state: "no connection for long", u: upstream{under: under}, apart: true, leaderWait: over, want: routeRefuse},
		{state: "denied a moment ago", u: upstream{under: under, denied: true, pause: soon}, want: routeWait},
		{state: "denied for long", u: upstream{under: under, denied: true, pause: soon}, leaderWait: over, want: routeRefuse},
		{state: "denied earlier", u: upstream{under: under, denied: true, pause: over}, leaderWait: soon, want: routeSend},
		{state: "full for long", u: upstream{under: under, full: soon, pause: soon}, leaderWait: over, want: routeSend},
	} {
		if g.reconnect(); c.apart {
			g.disconnect(follower.id, leader.id)
		}
		c.u.r = follower.Replica
		if got := c.u.route(&c.leaderWait); got != c.want {
			t.Errorf("%s: route %d, want %d", c.state, got, c.want)
		}
	}
}
