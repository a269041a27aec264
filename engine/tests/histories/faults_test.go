package histories

import (
	"context"
	"time"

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
	{"stalled disk", (*cluster).stallDisk},
	{"transfer", (*cluster).transfer},
	{"restart", (*cluster).restart},
	{"restart of a member", (*cluster).restartMember},
	{"power cut", (*cluster).crash},
	{"power cut of all", (*cluster).crashAll},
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

	c.t.Logf("%s %s: node %d, group %d", stamp(time.Now()), f.name, m.ID, g.id)
	for _, open := range g.openCalls() {
		if len(open.writes) > 0 {
			c.saw(f.name + " during a write")
			break
		}
	}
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
