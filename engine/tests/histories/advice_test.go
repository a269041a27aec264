package histories

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

const (
	// teams is the number of groups of clients that share a context, and teamSize their size.
	teams, teamSize = 4, 4
	// paymentSessionsMax has room for the clients and pools, and is quick to fill for an eviction.
	paymentSessionsMax = 41
)

// latePackets loses nothing and is too short for an election, but it outlasts most deadlines.
var latePackets = fault{"late packets", func(c *cluster, _ *group, m *site.Machine) {
	for range 2 {
		m.Link.Pause(130 * time.Millisecond)
		c.pause(electionTimeout)
	}
}}

// TestAdvice follows the godoc of the errors under all faults.
func TestAdvice(t *testing.T) {
	// A forwarded SubmitAsync is seldom both unanswered and lost. At the same rate as the other
	// ways, most seeds would never read behind its fence and miss the payment.
	async := ways[slices.IndexFunc(ways, func(w way) bool { return w.name == "SubmitAsync" })]
	careful := plan{
		follow: followGodoc,
		ways:   slices.Concat(ways, []way{async, async}),
		faults: append(slices.Repeat([]fault{latePackets}, 4), faults...),
		object: func(p *payment, objection string) { p.failf("%s: %v", objection, p) },
	}
	w := careful.workload()
	w.callsMax = []int{0, 0, 0, 4}
	w.events = adviceEvents()
	runSeeds(t, layouts, w)
}

func adviceEvents() []string {
	events := []string{
		"call succeeded after its caller had left", "call ended by another call's session error",
		"not done after an unknown outcome", "sent again because of NoEffect", "NoEffect after another call",
		"SessionAnsweredError in doubt", "payment beyond CallsMax", "payment refused for overload", "payment with an ID sent again",
		"payment in doubt was made", "payment in doubt was lost", "audit of a payment that is not paid",
	}
	for _, when := range []string{"after SessionExpiredError", "after Close"} {
		events = append(events, "read "+when+" found the payment", "read "+when+" missed the payment")
	}
	for _, w := range ways {
		events = append(events, w.name+" paid after several calls")
		if w.fence != nil {
			events = append(events, "read behind the fence of "+w.name+" missed the payment")
		}
	}
	for _, r := range followedRows() {
		events = append(events, r.event())
	}
	return events
}

// advice decides a payment's next step from the answer to its newest call.
type advice func(*payment, error) verdict

// plan says how clients pay, and what happens to them.
type plan struct {
	follow advice
	ways   []way
	faults []fault
	// object receives each finding of the audit.
	object func(p *payment, objection string)
}

func (p plan) workload() workload {
	part := func(c *cluster) { (&campaign{cluster: c, plan: p}).run() }
	return workload{parts: []func(*cluster){part}, makesPayments: true, sessionsMax: paymentSessionsMax}
}

// campaign is the payments of one seed.
//
// Owner: the test's goroutine. The clients share payments, which mu guards.
type campaign struct {
	*cluster
	plan
	mu       sync.Mutex
	payments []*payment
}

func (c *campaign) run() {
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	var running atomic.Int32
	repeat := func(step func()) {
		running.Add(1)
		// Goroutine: a team or a client; ends after the faults, and is awaited below.
		go func() {
			defer running.Add(-1)
			for ctx.Err() == nil {
				step()
			}
		}()
	}
	for i := range teams {
		var team []*client
		for range teamSize {
			team = append(team, c.newClient(c.groups[i%len(c.groups)]))
		}
		repeat(func() { c.payTogether(team) })
	}
	for _, g := range c.groups {
		evictor, flooder := c.newClient(g), c.newClient(g)
		repeat(func() { c.evict(evictor) })
		repeat(func() { c.flood(flooder) })
	}
	for _, i := range c.random.Perm(len(c.faults)) {
		c.inject(c.faults[i])
	}
	cancel()
	c.awaitAnswers(&running)
	if !c.t.Failed() {
		c.audit()
	}
}

// payTogether makes one payment for each client. The first calls share a context as in an
// errgroup: the first error cancels the others, and becomes the context's cause.
func (c *campaign) payTogether(team []*client) {
	var payments []*payment
	for _, one := range team {
		payments = append(payments, c.newPayment(one))
	}
	ctx, cancel := context.WithCancelCause(team[0].timeout(team[0].patience()))
	defer cancel(nil)
	var running sync.WaitGroup
	for _, p := range payments {
		// Goroutine: a client; ends with its payment, and is awaited below.
		running.Go(func() {
			c.pause(time.Duration(p.random.Int64N(int64(p.roundTrip + time.Millisecond))))
			err := p.call(ctx)
			foreign, _ := sessionError(p.foreignCause(err))
			c.sawIf(foreign, "call ended by another call's session error")
			if err != nil {
				cancel(err)
			}
			p.conclude(err, c.follow)
		})
	}
	running.Wait()
	c.pause(20 * time.Millisecond)
}

func (c *campaign) newPayment(one *client) *payment {
	p := &payment{client: one, way: oneOf(one.random, c.ways...)}
	c.mu.Lock()
	c.payments = append(c.payments, p)
	p.number = len(c.payments)
	c.mu.Unlock()
	p.data = paymentCommand(p.way.flags|oneOf[byte](one.random, 0, 0, hasLargeResult), p.number)
	one.action = p.way.name
	one.member = oneOf(one.random, one.leader, one.anyMember)(one.random)
	p.ensureSession()
	return p
}

// evict waits for a while, and then opens enough sessions to evict all others.
func (c *campaign) evict(one *client) {
	c.pause(time.Duration(one.random.Int64N(int64(outage))))
	leader, ctx := one.leader(one.random), one.timeout(electionTimeout)
	site.Burst(c.sessionsMax, func(context.Context) error { return errOf(leader.OpenSession(ctx)) }).Wait()
}

// flood offers more writes than a leader can apply, while the fault "overload" lasts.
func (c *campaign) flood(one *client) {
	c.pause(10 * time.Millisecond)
	if !c.isFlooded.Load() {
		return
	}
	load := engine.Proposal{Data: padded(paymentCommand(0, filler))}
	leader, ctx := one.leader(one.random), one.timeout(200*time.Millisecond)
	for range 8 {
		_ = leader.SubmitAsync(ctx, load, func(engine.Result, error) {}) // refusals are the aim
	}
}

// The objections of the audit.
const (
	paidTwice      = "paid more than once"
	paymentMissing = "reported as paid, but missing"
	paymentDenied  = "reported as not paid, but made"
)

// audit compares each client's verdict with the book of every member.
func (c *campaign) audit() {
	// A write that is still on its way must get its chance to do harm.
	c.pause(forwardTimeout)
	for _, g := range c.groups {
		for i := range g.members {
			m := g.members[i].Load()
			ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
			isCurrent := c.eventually(func() bool { return errOf(m.EnsureLinearizable(ctx)) == nil })
			cancel()
			if !isCurrent {
				c.failf("node %d of group %d can't read after the faults", m.NodeID(), g.id)
				return
			}
		}
	}
	for _, p := range c.payments {
		c.auditPayment(p)
	}
}

func (c *campaign) auditPayment(p *payment) {
	var counts []int
	for i := range p.members {
		counts = append(counts, p.members[i].Load().book.timesPaid(p.number))
	}
	switch times := counts[0]; {
	case slices.Min(counts) != slices.Max(counts):
		c.object(p, fmt.Sprint("the members disagree, with the counts ", counts))
	case times > 1:
		c.object(p, paidTwice)
	case times == 0 && p.verdict == paid:
		c.object(p, paymentMissing)
	case times == 1 && p.verdict == unpaid:
		c.object(p, paymentDenied)
	default:
		c.sawIf(p.verdict == inDoubt && times == 1, "payment in doubt was made")
		c.sawIf(p.verdict == inDoubt && times == 0, "payment in doubt was lost")
		c.sawIf(p.verdict == unpaid, "audit of a payment that is not paid")
	}
}
