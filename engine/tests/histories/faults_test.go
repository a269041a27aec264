package histories

import (
	"context"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/internal/site"
)

// outage is the longest time that a fault lasts. Most last long enough for an election.
const outage = 3 * electionTimeout

// fault disturbs a machine, or its member of a group, and returns when the disturbance is over.
type fault struct {
	name string
	run  func(*cluster, *group, *site.Machine)
}

var faults = []fault{
	{"delay", (*cluster).delay},
	{"slow Apply", (*cluster).slowApply},
	{"overload", (*cluster).overload},
	{"partition", (*cluster).partition},
	{"silence", (*cluster).silence},
	{"broken connections", (*cluster).breakConnections},
	{"held stream", (*cluster).holdStream},
	{"stalled disk", (*cluster).stallDisk},
	{"transfer", (*cluster).transfer},
	{"restart", (*cluster).restart},
	{"restart of a member", (*cluster).restartMember},
	{"power cut", (*cluster).crash},
	{"power cut of all", (*cluster).crashAll},
}

// longOutage outlasts all deadlines, and several attempts of a call without one.
const longOutage = 3 * forwardTimeout

// These faults are for crowds, and get the crowd's machine.
var (
	noFault     = fault{"no fault", func(*cluster, *group, *site.Machine) {}}
	longStall   = fault{"long stall of Apply", (*cluster).stallApply}
	longSilence = fault{"long silence", (*cluster).longSilence}
	longLink    = fault{"long link", (*cluster).lengthenLink}
	fullLeader  = fault{"full leader", (*cluster).fillLeader}
	slowCatchUp = fault{"slow catch-up", (*cluster).catchUpSlowly}
	asyncWrites = fault{"asynchronous writes", (*cluster).interpose}
	deposal     = fault{"deposal", (*cluster).depose}
	flapping    = fault{"flapping link", (*cluster).flap}
	series      = fault{"series of faults", (*cluster).series}
)

// meetFaults injects each fault once, while a few clients call all nodes.
func (c *cluster) meetFaults() {
	stopClients := c.startClients()
	for _, i := range c.random.Perm(len(faults)) {
		c.wait(electionTimeout)
		c.inject(faults[i])
	}
	stopClients()
	c.sendLateCommands()
	c.checkAllFree("after the faults")
}

// inject aims a fault at a leader, or less often at any node.
func (c *cluster) inject(f fault) {
	g := oneOf(c.random, c.groups...)
	if !c.eventually(func() bool { return g.leader(c.random).leads() }) {
		c.failf("group %d elects no leader", g.id)
	}
	m := c.site.Machine(oneOf(c.random, g.leader, g.leader, g.anyMember)(c.random).NodeID())

	// A slow machine has queues, so the fault meets writes at every stage.
	slow := c.site.Machine(oneOf(c.random, g.leader, g.anyMember)(c.random).NodeID())
	slow.Cost.SetEntryTime(oneOf(c.random, c.spec.ApplyTime, 2*time.Millisecond))
	c.wait(electionTimeout / 3)
	c.disturb(f, g, m)
}

func (c *cluster) disturb(f fault, g *group, m *site.Machine) {
	c.t.Logf("%s %s: node %d, group %d", stamp(time.Now()), f.name, m.ID, g.id)
	for _, open := range g.openCalls() {
		if len(open.writes) > 0 {
			c.saw(f.name + " during a write")
			break
		}
	}
	g.faults.Add(1)
	f.run(c, g, m)
	c.site.Change(c.spec)
}

func (c *cluster) delay(g *group, m *site.Machine) {
	for range 2 {
		m.Link.Set(electionTimeout/3, 2*site.MB)
		c.wait(outage / 2)
		m.Change(c.spec)
		m = c.site.Machine(g.anyMember(c.random).NodeID())
	}
}

func (c *cluster) slowApply(_ *group, m *site.Machine) {
	m.Cost.SetEntryTime(5 * time.Millisecond)
	c.wait(outage)
	stall := oneOf(c.random, outage/10, outage)
	m.Cost.Stall(stall)
	c.wait(stall)
}

func (c *cluster) overload(*group, *site.Machine) {
	for _, m := range c.site.Machines() {
		m.Cost.SetEntryTime(4 * time.Millisecond)
	}
	c.isFlooded.Store(true)
	c.wait(2 * outage)
	c.isFlooded.Store(false)
}

func (c *cluster) partition(_ *group, m *site.Machine) {
	m.Link.Cut()
	c.wait(outage)
	m.Link.Heal()
}

func (c *cluster) silence(_ *group, m *site.Machine) {
	m.Link.Pause(outage)
	c.wait(outage)
}

func (c *cluster) breakConnections(_ *group, m *site.Machine) {
	for range 3 {
		m.Link.Cut()
		m.Link.Heal()
		c.wait(electionTimeout / 2)
	}
}

func (c *cluster) stallDisk(_ *group, m *site.Machine) {
	m.Disk.Stall()
	c.wait(outage)
	m.Disk.Resume()
}

func (c *cluster) transfer(g *group, _ *site.Machine) {
	for range 4 {
		ctx, cancel := context.WithTimeout(context.Background(), outage)
		if g.leader(c.random).TransferLeadership(ctx, oneOf(c.random, 0, g.anyMember(c.random).NodeID())) == nil {
			c.saw("leadership transferred")
		}
		cancel()
		c.wait(electionTimeout / 3)
	}
}

func (c *cluster) restart(_ *group, m *site.Machine) {
	c.close(m)
	c.wait(oneOf(c.random, time.Millisecond, outage))
	c.open(m)
}

// restartMember leaves the other groups of a host running.
func (c *cluster) restartMember(g *group, m *site.Machine) {
	c.end(m, g.on(m).Close, g)
	c.wait(oneOf(c.random, time.Millisecond, outage))
	c.openMember(g, m)
}

func (c *cluster) crash(_ *group, m *site.Machine) {
	c.cutPower(m)
	c.wait(oneOf(c.random, time.Millisecond, outage))
	c.open(m)
}

func (c *cluster) crashAll(*group, *site.Machine) {
	// The cuts come one after the other. Meanwhile, the remaining machines must not save anything.
	for _, m := range c.site.Machines() {
		m.Disk.Stall()
	}
	for _, m := range c.site.Machines() {
		c.cutPower(m)
	}
	for _, m := range c.site.Machines() {
		c.open(m)
	}
}

func (c *cluster) leadingMachine(g *group) *site.Machine {
	return c.site.Machine(g.leader(c.random).NodeID())
}

func (c *cluster) thisOrLeader(g *group, m *site.Machine) *site.Machine {
	return oneOf(c.random, m, c.leadingMachine(g))
}

// series leaves no time to recover between its faults.
func (c *cluster) series(g *group, m *site.Machine) {
	for range 3 {
		c.disturb(oneOf(c.random, faults...), g, c.thisOrLeader(g, m))
	}
}

func (c *cluster) stallApply(g *group, m *site.Machine) {
	m.Cost.Stall(longOutage)
	c.pause(electionTimeout / 5)
	before := g.on(m).Metrics()
	c.pause(longOutage / 2)
	after := g.on(m).Metrics()
	// The applier's queue takes four times ReadRequestsMax. With ReadRequestsMax more, the node
	// looks for abandoned reads.
	c.sawIf(after.Applied == before.Applied && after.Reads-before.Reads > 5*replica.ReadRequestsMax, "read rounds piled up behind Apply")
	c.pause(longOutage / 2)
}

func (c *cluster) longSilence(_ *group, m *site.Machine) {
	// The answers are late at first, so that the node asks again, and then gets two.
	m.Link.Pause(2 * electionTimeout / 3)
	c.pause(electionTimeout)
	m.Link.Pause(longOutage)
	c.pause(longOutage)
}

// lengthenLink keeps many answers under way, while the leader commits writes that they don't cover.
func (c *cluster) lengthenLink(g *group, m *site.Machine) {
	m.Link.Set(oneOf(c.random, electionTimeout/3, 2*electionTimeout/3), 0)
	c.burden(g, c.leadingMachine(g), 60, wordBytes)
}

// burden writes to a leader without waiting for the results.
func (c *cluster) burden(g *group, leader *site.Machine, writes, size int) {
	one := c.newClient(g)
	one.action, one.member = "SubmitAsync", g.on(leader)
	for range writes {
		one.submitAsync(context.Background(), engine.Proposal{}, one.newWrite(size, 0, nil))
		c.pause(rest / 20)
	}
}

// fillLeader leaves the leader no room, so that forwarded batches wait there beyond some deadlines.
func (c *cluster) fillLeader(g *group, _ *site.Machine) {
	leader := c.leadingMachine(g)
	leader.Cost.Stall(rest + oneOf(c.random, electionTimeout/2, 4*electionTimeout/5))
	size := 128 << 10
	if hasSmallLimits(c.seed) {
		size = 1 << 10
	}
	c.burden(g, leader, 12, size)
	c.pause(2 * electionTimeout)
}

// depose makes a leader step down while its last entries are replicated but not committed. It stays
// connected, so it can tell its peers their log IDs.
func (c *cluster) depose(g *group, _ *site.Machine) {
	leader := g.leader(c.random)
	for _, m := range c.site.Machines() {
		m.Disk.Stall()
	}
	c.within(longOutage, func() bool { return !leader.leads() })
	for _, m := range c.site.Machines() {
		m.Disk.Resume()
	}
}

// catchUpSlowly lets a follower fall behind the leader's cache. The results for it then wait behind
// entries that are read from a slow disk.
func (c *cluster) catchUpSlowly(g *group, m *site.Machine) {
	c.readsSlowly.Store(true)
	m.Disk.Stall()
	c.burden(g, c.leadingMachine(g), 19, 4<<10)
	m.Disk.Resume()
	c.pause(outage)
	c.readsSlowly.Store(false)
}

// interpose makes asynchronous writes while a crowd is busy. Blocking calls wait behind those, and
// then leave in one round, however the scheduler has run their goroutines.
func (c *cluster) interpose(g *group, m *site.Machine) {
	one := c.newClient(g)
	one.action, one.member = streamWrite.name, g.on(m)
	c.pause(rest - time.Millisecond)
	for range 40 {
		one.stream()
		c.pause(time.Millisecond)
	}
}

// flap cuts a link again and again, mostly just after a write from there has taken effect. So the
// attempts of one call are refused, lost and left unanswered, in any order.
func (c *cluster) flap(g *group, m *site.Machine) {
	m.Link.Set(20*time.Millisecond, 0)
	effects := &g.on(m).effects
	for i := range 6 {
		if before := effects.Load(); i%2 == 1 || c.random.IntN(3) == 0 {
			c.sawIf(c.within(2*outage, func() bool { return effects.Load() > before }), "answer cut off")
		} else if i > 0 {
			c.wait(2 * outage)
		}
		if i > 0 {
			g.faults.Add(1) // the caller has counted the first
		}
		c.partition(g, m)
	}
}
