package simulation

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/replica"
)

// admin makes the requests of administrators. Each class acts independently, so requests often
// overlap. Administrators know which disks are lost, and request nothing that the remaining nodes
// could not survive.
//
// Owner: the run.
type admin struct {
	s            *run
	wanted       []*codec.Membership // pending requests
	fresh        []*node             // running nodes that were never a member, or not since they returned
	earlierNodes int
	restores     map[uint64]bool // states whose last part was proposed, by hash
}

func (a *admin) init(s *run) { a.s, a.restores = s, map[uint64]bool{} }

// attemptsMax is how often a temporarily refused change is requested.
const attemptsMax = 5

// begin starts the operators, who move nodes to their address in the membership and switch off
// removed ones.
func (a *admin) begin() {
	r := stream(a.s.seed, streamAdmin)
	var maintain func()
	maintain = func() {
		if a.s.healing {
			return
		}
		a.maintain(r)
		if len(a.s.groups) > 1 { // which leave hosts and return to them
			a.s.after(100*time.Millisecond+exponential(r, 200*time.Millisecond), maintain)
			return
		}
		a.s.after(500*time.Millisecond+exponential(r, time.Second), maintain)
	}
	a.s.after(time.Second, maintain)
}

func (a *admin) maintain(r *rand.Rand) {
	m := a.s.check.newest()
	if m == nil {
		return
	}
	inForce := a.s.inForce()
	for _, n := range a.s.nodes {
		if n.gone {
			if n.removal != 0 && r.IntN(3) == 0 && n.comeBack() {
				a.fresh = append([]*node{n}, a.fresh...)
				a.s.after(exponential(r, 300*time.Millisecond), func() { a.change(ClassLearner, r, attemptsMax) })
				a.wakeFormer(r)
			}
			continue
		}
		n.moveToMembership(m, inForce)
		member := slices.ContainsFunc(inForce, func(m *codec.Membership) bool { _, ok := m.Node(n.id); return ok })
		if !member && !slices.Contains(a.fresh, n) && r.IntN(5) == 0 {
			a.s.tracef("node %d is switched off for good", n.id)
			if n.up && !n.isAlone() && r.IntN(2) > 0 {
				n.remove()
			} else {
				n.switchedOff = n.up && !n.isAlone()
				n.leave()
			}
		}
	}
}

// wakeFormer starts nodes again that were switched off after they had left. They may go by a
// membership whose other voters have left and returned since.
func (a *admin) wakeFormer(r *rand.Rand) {
	for _, n := range a.s.nodes {
		if n.switchedOff && n.host.up && n.openedIn == n.host.life && r.IntN(4) > 0 {
			a.s.tracef("node %d is switched on again", n.id)
			n.gone, n.switchedOff = false, false
			n.host.reopen(func(o *node) bool { return o == n })
		}
	}
}

// moveToMembership moves a node to its address in the newest committed membership, unless it has
// that of a later one.
func (n *node) moveToMembership(m *codec.Membership, inForce []*codec.Membership) {
	named, ok := m.Node(n.id)
	there := slices.ContainsFunc(inForce, func(m *codec.Membership) bool { o, ok := m.Node(n.id); return ok && o.Address == n.address })
	if ok && !n.gone && !there {
		n.s.net.moves(n.host, named.Address)
	}
}

func (a *admin) strike(c Class, r *rand.Rand) {
	switch c {
	case ClassTransfer:
		a.transfer(r)
	case ClassElect:
		a.ask(a.s.faults.victim(r), c, consensus.Input{Kind: consensus.InputElect})
	case ClassForget:
		all := r.IntN(2) == 0 // a node that is then told to campaign may do so although its leader is alive
		for _, n := range a.s.nodes {
			if all || r.IntN(2) == 0 {
				a.ask(n, c, consensus.Input{Kind: consensus.InputForgetLeader})
			}
		}
		if all {
			n := a.s.nodes[r.IntN(len(a.s.nodes))]
			a.s.after(a.s.shape.delay, func() { a.ask(n, c, consensus.Input{Kind: consensus.InputElect}) })
		}
	case ClassSwitch:
		n := a.s.faults.victim(r)
		a.setSwitches(n, consensus.Switches{NoElections: r.IntN(2) == 0, NoHeartbeats: r.IntN(2) == 0, NoPreVote: r.IntN(2) == 0})
		back := n.switches
		a.s.after(exponential(r, 2*time.Second), func() { a.setSwitches(n, back) })
	case ClassHeartbeat:
		a.ask(a.leader(r), c, consensus.Input{Kind: consensus.InputHeartbeat})
		if l := a.leader(r); l != nil {
			a.checkBarrier(l, r)
			a.awaitAll(l, r)
		}
	case ClassRestore:
		a.restore(r)
	case ClassProgram:
		a.changeProgram(r)
	case ClassLeftover:
		if a.joinWithLeftovers(r) {
			a.s.faults.count(c)
		}
	default:
		a.change(c, r, attemptsMax)
	}
}

// ask sends a request and counts it if it succeeds.
func (a *admin) ask(n *node, c Class, in consensus.Input) {
	a.put(n, in, func(refused bool, _ error) {
		if !refused {
			a.s.faults.count(c)
		}
	})
}

func (a *admin) put(n *node, in consensus.Input, done func(refused bool, reason error)) {
	if n == nil || !n.up {
		done(true, errDown)
		return
	}
	a.s.note(70, uint64(n.id), uint64(in.Kind))
	c := n.ask(func(_ contract.Result, err error) { done(err != nil, err) })
	n.post(func(m *replica.Inbox) { m.Requests = append(m.Requests, replica.Command{Caller: c, Input: in}) })
}

// setSwitches sets a node's switches for a while.
func (a *admin) setSwitches(n *node, switches consensus.Switches) {
	a.ask(n, ClassSwitch, consensus.Input{Kind: consensus.InputSwitch, Switches: switches})
}

// leader returns a node that thinks it leads, or nil.
func (a *admin) leader(r *rand.Rand) *node {
	start := r.IntN(len(a.s.nodes))
	for i := range a.s.nodes {
		if n := a.s.nodes[(start+i)%len(a.s.nodes)]; n.leads() {
			return n
		}
	}
	return nil
}

// transfer transfers the leadership to the default target, a voter, or any node.
func (a *admin) transfer(r *rand.Rand) {
	l := a.leader(r)
	if l == nil {
		return
	}
	in := consensus.Input{Kind: consensus.InputTransfer}
	if nodes := a.s.check.seen[l.id].member.Nodes; r.IntN(3) > 0 {
		in.Peer = nodes[r.IntN(len(nodes))].ID
	}
	if r.IntN(2) == 0 {
		a.requestTransfer(l, r, in.Peer)
		return
	}
	if r.IntN(4) > 0 {
		in.Timeout = logDuration(r, a.s.shape.timeout/50, 8*a.s.shape.timeout)
	}
	a.ask(l, ClassTransfer, in)
}

// reverts reports whether disks are restored from older copies in this run.
func (s *run) reverts() bool { return s.faults.on[ClassReversion] || s.faults.on[ClassSetBack] }

// change requests one membership change from the leader, repeatedly if it is temporarily refused.
func (a *admin) change(c Class, r *rand.Rand, attempts int) {
	if attempts == 0 || a.s.healing {
		return
	}
	again := func() {
		a.s.after(50*time.Millisecond+exponential(r, 300*time.Millisecond), func() { a.change(c, r, attempts-1) })
	}
	l := a.leader(r)
	if l == nil {
		again()
		return
	}
	have := a.s.check.seen[l.id].member
	want, ok := a.draw(c, r, l, have)
	if !ok {
		again()
		return
	}
	if err := l.metadata.Complete(&want); err != nil {
		a.s.violate("node %d knows other incarnations than its membership: %v", l.id, err)
	}
	if c != ClassRefusable && r.IntN(2) == 0 {
		a.wanted = append(a.wanted, &want)
		a.changeTo(l, r, &want, func(took bool) {
			a.wanted = slices.DeleteFunc(a.wanted, func(m *codec.Membership) bool { return m == &want })
			if took {
				a.s.faults.count(c)
				a.took(c, r, &want)
			} else {
				again()
			}
		})
		return
	}
	in := consensus.Input{Kind: consensus.InputChange, Membership: &want}
	stale := false
	if r.IntN(2) == 0 {
		at := l.status.MemberAt
		if c == ClassRefusable && r.IntN(4) == 0 {
			at.Index++
			stale = true
		}
		in.If = &at
	}
	a.s.tracef("administrator (%v) asks node %d for %v", c, l.id, describe(&want))
	a.wanted = append(a.wanted, &want)
	a.put(l, in, func(refused bool, reason error) {
		a.wanted = slices.DeleteFunc(a.wanted, func(m *codec.Membership) bool { return m == &want })
		a.s.tracef("node %d refuses the change: %v, %v", l.id, refused, reason)
		if a.settled(c, in.If, stale, refused, reason) {
			a.s.faults.count(c)
			a.took(c, r, &want)
		} else {
			again()
		}
	})
}

// settled checks how a change was answered. It returns false if the change must be requested again.
func (a *admin) settled(c Class, expected *codec.LogID, stale, refused bool, reason error) bool {
	var behind *consensus.BehindError
	var changed *consensus.ChangedError
	switch {
	case !refused && c == ClassRefusable:
		a.s.violate("a change was made that had to be refused")
	case !refused:
		return true
	case errors.As(reason, &changed):
		if expected == nil || *expected != changed.Want || changed.Want == changed.Have {
			a.s.violate("a change that expects %v is refused: %v", expected, reason)
		}
		return stale
	case errors.As(reason, &behind):
		return c == ClassRefusable
	case errors.Is(reason, consensus.ErrMembership):
		if c != ClassRefusable {
			a.s.violate("a valid change (%v) is refused: %v", c, reason)
		}
		return true
	case errors.As(reason, new(*contract.NotLeaderError)), errors.Is(reason, consensus.ErrTermNotCommitted),
		errors.Is(reason, consensus.ErrChangeInProgress), errors.Is(reason, consensus.ErrTransferInProgress), errors.Is(reason, errDown), errors.Is(reason, contract.ErrStopped):
	default:
		a.s.violate("a change is refused: %v", reason)
	}
	return false
}

// took follows up on an accepted change.
func (a *admin) took(c Class, r *rand.Rand, want *codec.Membership) {
	a.fresh = slices.DeleteFunc(a.fresh, func(n *node) bool { _, ok := want.Node(n.id); return ok && c != ClassRefusable })
	if c != ClassAddress || r.IntN(2) == 0 {
		return // operators move the node once the change is committed
	}
	for _, o := range want.Nodes {
		if n := a.s.node(o.ID); !n.gone && n.address != o.Address {
			a.s.net.moves(n.host, o.Address)
		}
	}
}
