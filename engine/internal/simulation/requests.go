package simulation

import (
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/replica"
)

// Administrative requests that take a member more than one step. An administrator who has waited
// long enough cancels the request and checks the answer to that.

func (a *admin) request(n *node, r *rand.Rand, ask func(replica.Caller) replica.Request, done func(contract.Result, error)) {
	if n == nil || !n.up {
		done(contract.Result{}, errDown)
		return
	}
	a.s.counts[CountRequests]++
	c, life := n.ask(done), n.life
	n.post(func(m *replica.Inbox) { m.Requests = append(m.Requests, ask(c)) })
	a.s.after(logDuration(r, a.s.shape.timeout/2, 30*a.s.shape.timeout), func() {
		if n.life == life && n.up && c.done != nil {
			n.left = append(n.left, c)
			n.post(func(m *replica.Inbox) { m.Requests = append(m.Requests, replica.Cancel{Caller: c, Cause: errLeft}) })
		}
	})
}

// changeTo lets a leader carry out a membership change, with new voters as learners first, and
// checks the answer.
func (a *admin) changeTo(l *node, r *rand.Rand, want *codec.Membership, done func(took bool)) {
	at := l.status.MemberAt
	edit := func(now *codec.Membership) (replica.Wanted, error) {
		if l.status.MemberAt != at && !staged(now, want) {
			return replica.Wanted{}, errMoved
		}
		return replica.Wanted{Membership: want.Clone()}, nil
	}
	a.request(l, r, func(c replica.Caller) replica.Request { return replica.Change{Caller: c, Edit: edit} }, func(result contract.Result, err error) {
		a.s.tracef("node %d has changed the membership to %v: %v, %v", l.id, describe(want), result.LogID, err)
		switch id := result.LogID; {
		case err == nil:
			if !a.s.check.historyOf(l).has(id) || (!l.witness && !l.status.WantsSnapshot && l.appliedTo() < id.Index) {
				a.s.violate("node %d says that the membership of %v is committed and applied", l.id, id)
			}
		case errors.Is(err, consensus.ErrMembership):
			a.s.violate("a valid change to %v is refused: %v", describe(want), err)
		}
		done(err == nil)
	})
}

// staged reports whether the new voters of want are learners in the current membership.
func staged(now, want *codec.Membership) bool {
	return slices.ContainsFunc(now.Nodes, func(n codec.Node) bool { return want.IsVoter(n.ID) && !now.IsVoter(n.ID) })
}

// requestTransfer requests a transfer of leadership and checks who leads once it is reported as
// done.
func (a *admin) requestTransfer(l *node, r *rand.Rand, target codec.NodeID) {
	ask := func(c replica.Caller) replica.Request {
		return replica.Transfer{Caller: c, Target: target, Timeout: logDuration(r, a.s.shape.timeout/50, 8*a.s.shape.timeout)}
	}
	a.request(l, r, ask, func(_ contract.Result, err error) {
		if err != nil {
			return
		}
		a.s.faults.count(ClassTransfer)
		if now := l.status.Leader; l.up && (now == 0 || target != 0 && now != target) {
			a.s.violate("node %d says that it has transferred its leadership to node %d, but knows node %d as the leader", l.id, target, now)
		}
	})
}

// checkBarrier appends a blank entry and checks that it follows everything acknowledged before.
func (a *admin) checkBarrier(l *node, r *rand.Rand) {
	acked := a.s.check.acknowledged()
	a.request(l, r, func(c replica.Caller) replica.Request { return replica.Barrier{Caller: c} }, func(result contract.Result, err error) {
		if err != nil {
			return
		}
		a.s.check.answered(l, result.LogID, true)
		floor := a.s.check.historyOf(l).keeps(acked)
		if at := result.LogID.Index; at <= floor || l.appliedTo() < at {
			a.s.violate("node %d has a barrier at %d, although %d had been acknowledged before, and has applied %d", l.id, at, floor, l.appliedTo())
		}
	})
}

// awaitAll waits until all members have caught up with their leader.
func (a *admin) awaitAll(l *node, r *rand.Rand) {
	ids := idsOf(a.s.check.seen[l.id].member)
	a.request(l, r, func(c replica.Caller) replica.Request { return replica.CaughtUp{Caller: c, Nodes: ids} }, func(contract.Result, error) {})
}
