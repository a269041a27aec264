package histories

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

// crowd describes many clients that call one node at the same instants.
type crowd struct {
	name string
	// clients each take steps in quick succession, since a node forms batches only at a high rate.
	clients, steps int
	actions        []action
	// resultSizes is nil for the usual sizes.
	resultSizes []int
	// isUniform gives all calls the same options and little data, so that any two may share a
	// batch.
	isUniform bool
	// isStaggered lets the clients call at different instants, so that each read has its own round.
	isStaggered bool
	// rests stops the crowd halfway, until the fault has lasted for [rest]. The fault then meets a
	// whole wave of new calls, which no earlier ones hold back.
	rests bool
	// warmsUp asks for [cluster.warmUp].
	warmsUp bool
}

const rest = electionTimeout

func resting(kind crowd) crowd {
	kind.rests = true
	return kind
}

// stragglers is how many clients of a crowd go on, more slowly, until the fault is over.
const stragglers = 16

var (
	blockingWrites = []action{forwardedSubmit, forwardedSubmit, forwardedSubmit, poolWrite, sharedSessionWrite}

	writers = crowd{name: "writers", clients: 96, steps: 6, actions: blockingWrites}
	mixture = crowd{name: "all kinds", clients: 48, steps: 6, actions: slices.Concat(actions, blockingWrites, blockingWrites)}
	readers = crowd{name: "readers", clients: 64, steps: 16, actions: append([]action{streamWrite}, readActions...), isStaggered: true}
	// fetchers get results that together, and sometimes alone, exceed a message.
	fetchers = crowd{
		name: "large results", clients: 64, steps: 4, actions: blockingWrites, isUniform: true,
		resultSizes: append(slices.Repeat([]int{0, 8, 300, 3000, 20 << 10}, 10), 70<<10, 70<<10, answerBytesMax, answerBytesMax+1),
	}
	queriers = crowd{
		name: "medium results", clients: 32, steps: 8, actions: blockingWrites, isUniform: true, resultSizes: []int{8, 1000, 3000},
	}
	streamers = crowd{
		name: "large results for callbacks", clients: 24, steps: 4, isUniform: true, resultSizes: fetchers.resultSizes,
		actions: []action{forwardedSubmit, streamWrite, streamWrite},
	}
)

// stampede returns a crowd that exceeds a batch, a pool and the window of a session.
func stampede(a action, steps int) crowd {
	return crowd{name: "stampede", clients: 1200, steps: steps, actions: []action{a}, resultSizes: []int{0, 8, 9}, isUniform: true}
}

// liveCrowd has the options among which the clients of a crowd choose, and their progress. Each
// crowd has only a few options, so that many calls are alike, and many differ in just one respect.
//
// Owner: shared by those clients. Only the atomic fields change once they run.
type liveCrowd struct {
	crowd
	lives      []time.Duration
	conditions []engine.LeaderID
	// hasQuitters lets some calls without a deadline be canceled almost at once.
	hasQuitters bool
	isTraced    bool
	// isUndisturbed is set if the crowd meets no fault that could lose an answer.
	isUndisturbed bool
	// session is shared by all clients, and sessionBytes adds up the results of its commands.
	session      *engine.Session
	sessionBytes atomic.Int64

	// running counts the clients, and halfway those that have taken half of their steps.
	running, halfway atomic.Int32
	rested           chan struct{}
	isFaultOver      atomic.Bool
}

// meetCrowds is the busy part of a seed of [TestHistories].
func (c *cluster) meetCrowds() {
	c.meet(writers, noFault)
	c.meet(fetchers, noFault)
	c.meet(streamers, noFault)
	c.meet(readers, longStall)
	c.meet(readers, []fault{longSilence, longLink}[c.seed/layouts%2])
	c.meet(resting(writers), fullLeader)
	c.meet(resting(writers), deposal)
	c.meet(oneOf(c.random, writers, mixture, fetchers), flapping)
	c.meet(mixture, series)

	// Consecutive seeds take turns, so a few of them cover all faults.
	for i := range uint64(2) {
		c.meet(oneOf(c.random, writers, mixture), faults[(2*c.seed+i)%uint64(len(faults))])
	}
	if hasSmallLimits(c.seed) {
		c.meet(resting(queriers), slowCatchUp)
		c.meet(resting(mixture), slowCatchUp)
		return
	}

	// A batch has at most a few milliseconds of work, so only fast machines fill one.
	c.spec = site.Spec{RoundTrip: time.Millisecond}
	c.site.Change(c.spec)
	if c.seed%(2*layouts) == layouts {
		full := resting(stampede(forwardedSubmit, 6))
		full.warmsUp = true
		c.meet(full, asyncWrites)
	}
	c.meet(stampede([]action{sharedSessionWrite, poolWrite}[c.seed%2], 2), noFault)
}

// meet lets a crowd call a node, mostly a follower, and injects a fault while it is at full speed.
func (c *cluster) meet(kind crowd, f fault) {
	g := oneOf(c.random, c.groups...)
	h := c.prepare(g, kind)
	if c.t.Failed() {
		return
	}
	h.isUndisturbed = f.name == noFault.name || f.name == asyncWrites.name
	target := g.follower(c.random)
	if !kind.isUniform && !kind.rests && c.random.IntN(6) == 0 {
		target = g.leader(c.random)
	}
	m := c.site.Machine(target.NodeID())
	if kind.warmsUp {
		c.warmUp(g, target)
	} else if !target.leads() && (kind.rests || c.random.IntN(2) == 0) {
		// A node that has measured a low rate forms no batches. On a new connection it starts
		// afresh.
		m.Link.Cut()
		m.Link.Heal()
		c.pause(2 * electionTimeout)
	}
	c.t.Logf("%s crowd (%s) on node %d, group %d: %s", stamp(time.Now()), kind.name, m.ID, g.id, f.name)

	for i := range kind.clients {
		one := c.newClient(g)
		one.crowd = h
		h.running.Add(1)
		// Goroutine: a client; ends after its steps and the fault, and is awaited below.
		go func() {
			defer h.running.Add(-1)
			one.rush(m)
			if i < stragglers {
				one.straggle(m)
			}
		}()
	}
	switch {
	case kind.rests:
		c.within(waitTimeout, func() bool { return int(h.halfway.Load()) == kind.clients })
		time.AfterFunc(rest, func() { close(h.rested) })
	case !kind.isStaggered:
		c.within(outage, func() bool { return int(h.halfway.Load()) > kind.clients/2 })
	}
	if slices.ContainsFunc(faults, func(plain fault) bool { return plain.name == f.name }) {
		c.disturb(f, g, c.thisOrLeader(g, m))
	} else {
		c.disturb(f, g, m)
	}
	h.isFaultOver.Store(true)
	c.awaitAnswers(&h.running)
	c.sendLateCommands()
	// A later fault may restart the node, which would hide a leak.
	c.checkAllFree(fmt.Sprintf("after a crowd (%s, %s)", kind.name, f.name))
}

// warmUp lets a follower measure a rate at which it fills batches. The rate is in bytes, so a few
// hundred large writes do the work of 100,000 small ones.
func (c *cluster) warmUp(g *group, m *member) {
	one := c.newClient(g)
	one.action, one.member = forwardedSubmit.name, m
	one.crowd = &liveCrowd{lives: []time.Duration{waitTimeout}}
	for range 240 {
		one.submit(engine.Proposal{Forward: true}, one.newWrite(112<<10, 0, nil))
	}
}

func (c *client) rush(m *site.Machine) {
	h := c.crowd
	for step := range h.steps {
		if step == h.steps/2 {
			h.halfway.Add(1)
			if h.rests {
				<-h.rested
			}
		}
		c.awaitWave()
		c.stepOn(c.on(m))
	}
}

func (c *client) straggle(m *site.Machine) {
	for !c.crowd.isFaultOver.Load() {
		c.awaitMultiple(electionTimeout)
		// A few call other nodes, so that the log goes on while the crowd's node is cut off.
		c.stepOn(oneOf(c.random, c.on(m), c.on(m), c.on(m), c.anyMember(c.random)))
	}
}

// prepare first waits until all members have recovered from earlier faults.
func (c *cluster) prepare(g *group, kind crowd) *liveCrowd {
	h := &liveCrowd{crowd: kind, lives: []time.Duration{waitTimeout}, conditions: []engine.LeaderID{{}}, rested: make(chan struct{})}
	h.hasQuitters = !kind.warmsUp // they would keep batches from filling
	h.session = g.awaitRecovery()
	if kind.isUniform {
		return h
	}
	h.lives = []time.Duration{
		oneOf[time.Duration](c.random, 10, 40, 100, 150) * time.Millisecond,
		oneOf[time.Duration](c.random, 120, 200, 500, 1000) * time.Millisecond,
		waitTimeout,
	}
	if kind.isStaggered {
		// Most readers soon leave and come back, so their rounds pile up around those that still
		// wait.
		h.lives = append(h.lives, slices.Repeat([]time.Duration{30 * time.Millisecond}, 20)...)
	}
	present := g.leader(c.random).Metrics().Vote.Leader
	otherTerm, otherNode := present, present
	otherTerm.Term++
	otherNode.Node = g.follower(c.random).NodeID()
	h.conditions = []engine.LeaderID{{}, {}, {}, {}, present, present, otherTerm, otherNode}
	h.isTraced = c.random.IntN(4) == 0
	return h
}

// awaitWave waits for the instant of the client's next step in a crowd.
func (c *client) awaitWave() {
	if c.crowd.isStaggered {
		c.pause(time.Duration(c.random.Int64N(int64(40 * time.Millisecond))))
		return
	}
	c.awaitMultiple(5 * time.Millisecond)
}

// awaitMultiple waits until the clock is at the next multiple of d, where other clients wake too.
func (c *client) awaitMultiple(d time.Duration) { c.pause(time.Until(time.Now().Add(d).Truncate(d))) }

func (c *client) stepOn(m *member) {
	a := oneOf(c.random, c.crowd.actions...)
	c.action, c.member = a.name, m
	a.run(c)
}

// tracedKey marks the context of a call that is traced. Such a call leaves or splits its batch.
type tracedKey struct{}

func (r *trial) observer(string, engine.NodeID) engine.Observer {
	return engine.Observer{Trace: func(ctx context.Context, traced engine.TracedCall) *engine.CallTrace {
		if traced.Parent != (engine.TraceParent{}) {
			r.saw("trace continued by the leader")
		} else if ctx.Value(tracedKey{}) == nil {
			return nil
		}
		return &engine.CallTrace{Parent: func() engine.TraceParent { return engine.TraceParent{0: 1, 16: 1} }}
	}}
}
