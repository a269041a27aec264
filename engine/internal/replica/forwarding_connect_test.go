package replica

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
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
	if refused := new(contract.NotLeaderError); !errors.As(a.errs[0], &refused) || refused.Leader.ID != leader.id {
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
		c.u.r, c.u.silence, c.u.removal = &follower.common, &follower.silence, &follower.removal
		if got := c.u.route(&c.leaderWait); got != c.want {
			t.Errorf("%s: route %d, want %d", c.state, got, c.want)
		}
	}
}

// TestRefusalWaitsForTheConnectionToItsAsker: after a start, a node asked its stored leader before
// that had resumed or connected to it. The refusal was lost, and the write waited for its timeout.
func TestRefusalWaitsForTheConnectionToItsAsker(t *testing.T) {
	g, leader, follower := led(t, 3)
	g.disconnect(leader.id, follower.id)
	leader.cfg.ForwardBytesMax = 0 // it refuses everything
	f, a := forwarding1("x")
	follower.inbox.Requests = append(follower.inbox.Requests, f)
	g.pass(timeout / 2)
	if next := leader.serving.deadline(); next > g.now.Add(leader.cfg.HeartbeatInterval) {
		t.Errorf("at %d the refusal is next tried at %d, want within a heartbeat interval", g.now, next)
	}
	leader.cfg.ForwardBytesMax = 1 << 20
	g.reconnect()
	g.until("the answer", func() bool { return len(a.errs) > 0 })
	if a.errs[0] != nil || len(leader.applied) != 1 {
		t.Fatalf("answered %v and applied %v, want the write to succeed once", a.errs[0], leader.applied)
	}
}

// TestProposalWaitsUntilTheLeaderIsHeard, after this node's start and after a broken connection.
// The leader's host may not have opened the group yet.
func TestProposalWaitsUntilTheLeaderIsHeard(t *testing.T) {
	for _, restarts := range []bool{true, false} {
		g, leader, follower := led(t, 3)
		g.lost = func(from codec.NodeID, p *codec.Packet) bool {
			return from == leader.id || p.Node == leader.id
		}
		follower.round()
		if restarts {
			follower.restart(func(*codec.LogState) {})
		} else {
			follower.inbox.Downs = append(follower.inbox.Downs, leader.id)
		}
		f, a := forwarding1("x")
		follower.inbox.Requests = append(follower.inbox.Requests, f)
		g.pass(timeout / 4)
		g.reconnect()
		g.until("the answer", func() bool { return len(a.errs) > 0 })
		if a.errs[0] != nil {
			t.Errorf("restart %v: %v", restarts, a.errs[0])
		}
	}
}

// TestReadDoesNotWaitForItsRepeat if the leader was out of reach only for a moment.
func TestReadDoesNotWaitForItsRepeat(t *testing.T) {
	for _, connected := range []bool{true, false} {
		g, leader, follower := led(t, 3)
		if connected { // to a host that has not opened the group yet
			g.lost = func(from codec.NodeID, p *codec.Packet) bool {
				return from == leader.id || p.Node == leader.id
			}
			follower.round()
			follower.inbox.Downs = append(follower.inbox.Downs, leader.id)
		} else {
			g.disconnect(follower.id, leader.id)
			g.lost = func(from codec.NodeID, p *codec.Packet) bool { return g.apart(from, p.Node) }
		}
		follower.inbox.Reads = append(follower.inbox.Reads, Read{Caller: &reader{waits: true}})
		g.pass(timeout / 10)
		g.reconnect()
		g.pass(timeout / 4)
		if n := follower.countReads(ReadConfirmed); n != 1 {
			t.Errorf("connected %v: %d reads are confirmed, want 1", connected, n)
		}
	}
}
