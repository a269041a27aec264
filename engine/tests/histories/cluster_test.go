package histories

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/wal/vfs"
)

const electionTimeout = 300 * time.Millisecond

// cluster is the nodes or hosts of one seed.
//
// Owner: the test's goroutine. Clients use only the groups and isFlooded.
type cluster struct {
	*trial
	random *rand.Rand
	site   *site.Site
	spec   site.Spec
	// hosts is nil for lone nodes.
	hosts     map[engine.NodeID]*engine.Host
	groups    []*group
	isFlooded atomic.Bool
}

// group is a Raft group with its history.
type group struct {
	*history
	id engine.GroupID
	// members has the newest member of each machine. Clients go on calling one that was closed.
	members []atomic.Pointer[member]
}

// member is a node from one Open to its Close.
type member struct {
	*engine.Raft
	pool                           *engine.SessionPool
	state                          *state
	hasLeases                      bool
	isClosing, isClosed, lostPower atomic.Bool
}

func (m *member) leads() bool {
	leader, _ := m.Leader()
	return leader.ID == m.NodeID() && !m.isClosed.Load()
}

func oneOf[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }

func newCluster(r *trial, seed uint64) *cluster {
	random := rand.New(rand.NewPCG(seed, 0))
	c := &cluster{trial: r, random: random, spec: site.Spec{
		RoundTrip: oneOf(random, 0, time.Millisecond, 5*time.Millisecond, 20*time.Millisecond),
		SyncTime:  oneOf(random, 0, 200*time.Microsecond, 4*time.Millisecond),
		ApplyTime: oneOf(random, 0, 20*time.Microsecond, 200*time.Microsecond),
	}}
	c.site = site.New(r.t, c.spec)
	c.site.Adjust = func(cfg *engine.Config) {
		configure(cfg, seed)
		cfg.SessionsMax = r.sessionsMax
	}
	nodes, groups := oneOf[engine.NodeID](random, 3, 3, 3, 5), engine.GroupID(1)
	if seed%2 == 1 {
		c.hosts, groups = map[engine.NodeID]*engine.Host{}, 2
	}
	r.t.Logf("%d nodes, %d groups, %+v", nodes, groups, c.spec)
	for i := range groups {
		c.groups = append(c.groups, &group{history: &history{trial: r}, id: i + 1, members: make([]atomic.Pointer[member], nodes)})
	}
	for i := range nodes {
		m := c.site.Machine(i + 1)
		m.Disk.UseMemory(vfs.NewMem())
		c.open(m)
	}
	for _, g := range c.groups {
		var rafts []*engine.Raft
		for i := range g.members {
			rafts = append(rafts, g.members[i].Load().Raft)
		}
		c.site.Form(rafts...)
	}
	return c
}

// configure gives all nodes of a seed the same settings.
func configure(cfg *engine.Config, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 1))
	cfg.Seed += seed << 8
	cfg.ElectionTimeoutMin = electionTimeout
	cfg.DiskStallTimeout = 2 * electionTimeout
	cfg.ForwardTimeout = 4 * electionTimeout
	cfg.CloseTimeout = oneOf(random, electionTimeout/30, 2*electionTimeout)
	cfg.NoTransferOnClose = random.IntN(4) == 0
	cfg.LeaseReads = seed%3 != 2
	cfg.EntryTime = oneOf(random, 0, time.Second)
	cfg.Compression = oneOf(random, engine.CompressionNone, engine.CompressionS2)
	cfg.SegmentBytes = 128 << 10
	cfg.SnapshotChunkBytes = 1 << 10
	cfg.Snapshot.Entries = oneOf[uint64](random, 100, 400)
	cfg.Keep.Entries = oneOf[int64](random, -1, 20, 300)
	if seed%layouts >= 2 {
		cfg.IntakeBytesMax = 16 << 10
		cfg.UnappliedBytesMax = 8 << 10
		cfg.ForwardBytesMax = 4 << 10
		cfg.RecentBytesMax = 16 << 10
		cfg.FrameBytesMax = 1 << 10
		cfg.WindowFramesMax = 8
	}
}

func (c *cluster) open(m *site.Machine) {
	if c.hosts != nil {
		c.hosts[m.ID] = m.OpenHost(engine.HostConfig{Workers: oneOf(c.random, 1, 2)})
	}
	for _, g := range c.groups {
		c.openMember(g, m)
	}
}

func (c *cluster) openMember(g *group, m *site.Machine) {
	opened := &member{state: &state{history: g.history, machine: m}, hasLeases: m.Config().LeaseReads}
	if c.hosts == nil {
		opened.Raft = m.Open(opened.state)
	} else {
		var err error
		if opened.Raft, err = c.hosts[m.ID].Open(g.id, engine.GroupConfig{}, opened.state); err != nil {
			c.t.Fatal(err)
		}
	}
	opened.pool = engine.NewSessionPool(opened.Raft)
	g.members[m.ID-1].Store(opened)
}

func (c *cluster) close(m *site.Machine) { c.end(m, m.Close, c.groups...) }

// end calls a function that stops a machine's members of the given groups.
func (c *cluster) end(m *site.Machine, stop func() error, groups ...*group) {
	for _, g := range groups {
		g.on(m).isClosing.Store(true)
	}
	if err := stop(); err != nil {
		c.failf("closing node %d: %v", m.ID, err)
	}
	for _, g := range groups {
		g.on(m).isClosed.Store(true)
	}
}

func (c *cluster) cutPower(m *site.Machine) {
	for _, g := range c.groups {
		if err := g.on(m).Err(); err != nil {
			c.failf("node %d has stopped itself: %v", m.ID, err)
		}
		g.on(m).lostPower.Store(true)
	}
	c.end(m, func() error {
		m.CutPower(oneOf(c.random, vfs.LoseAll(), vfs.RandomCrash(c.random.Uint64())))
		return nil
	}, c.groups...)
}

// wait pauses for between half of a time and all of it.
func (c *cluster) wait(d time.Duration) { c.pause(d - time.Duration(c.random.Int64N(int64(d/2)))) }

func (g *group) on(m *site.Machine) *member { return g.members[m.ID-1].Load() }

func (g *group) anyMember(random *rand.Rand) *member {
	return g.members[random.IntN(len(g.members))].Load()
}

// leader returns a member that believes it leads, perhaps wrongly, or else any member.
func (g *group) leader(random *rand.Rand) (m *member) {
	for _, i := range random.Perm(len(g.members)) {
		if m = g.members[i].Load(); m.leads() {
			break
		}
	}
	return m
}

// settle checks that the group commits again, and that all members reach the end of its log.
func (g *group) settle() {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for i := range g.members {
		if g.t.Failed() {
			return // further waits could trip the watchdog, whose panic would hide the failure
		}
		m := g.members[i].Load()
		if _, err := m.OpenSession(ctx, engine.Forwarding()); err != nil {
			g.failf("node %d of group %d can't write after the faults: %v", m.NodeID(), g.id, err)
		}
		if err := m.pool.Close(ctx); err != nil {
			g.failf("node %d of group %d can't close its pool: %v", m.NodeID(), g.id, err)
		}
		if !g.eventually(func() bool { return m.state.count() == g.appliedCount() }) {
			g.failf("node %d of group %d stays at write %d of %d", m.NodeID(), g.id, m.state.count(), g.appliedCount())
		}
	}
}
