package histories

import (
	"context"
	"io"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

const (
	electionTimeout = 300 * time.Millisecond
	forwardTimeout  = 4 * electionTimeout
	// sessionBytesMax is small, because the frequent snapshots contain the cached results.
	sessionBytesMax = 4 << 10
)

// These repeat limits of package replica. If one changes there, its event no longer happens.
const (
	// answerBytesMax is the largest result that a leader sends, given the settings of [configure].
	answerBytesMax = 1 << 20
	batchCallsMax  = 1024
)

// cluster is the nodes or hosts of one seed.
//
// Owner: the test's goroutine. Others use only the groups, the atomic fields, and whether hosts is
// nil.
type cluster struct {
	*trial
	seed   uint64
	random *rand.Rand
	site   *site.Site
	spec   site.Spec
	// hosts is nil for lone nodes.
	hosts map[engine.NodeID]*engine.Host
	// running has the newest node or host of each machine.
	running   map[engine.NodeID]io.Closer
	groups    []*group
	clients   int
	isFlooded atomic.Bool
	// readsSlowly delays the entries that any log reads from its disk.
	readsSlowly atomic.Bool
	// holds can keep back the data of one stream.
	holds holds
	// isOnDisk is set if the state machines keep their state on disk.
	isOnDisk bool
	// witness is the machine that is a witness in all groups, or 0.
	witness engine.NodeID
	// audited has the members that run, or were closed since the last [cluster.checkAllFree].
	audited []*member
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
	hasLeases, isWitness           bool
	isClosing, isClosed, lostPower atomic.Bool
	// disk is the state machine around state if that is kept on disk. A witness has neither, and
	// its state stays empty.
	disk *stateOnDisk
	// book is the state machine instead of state if the workload makes payments.
	book *book
	// effects counts the writes that were made here, and that any member has applied.
	effects atomic.Int64
	// inPool counts the calls that are in the pool.
	inPool atomic.Int64
	// isPoolClosed is only for the test's goroutine.
	isPoolClosed bool
}

func (m *member) leads() bool {
	leader, _ := m.Leader()
	return leader.ID == m.NodeID() && !m.isClosed.Load()
}

func oneOf[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }

func newCluster(r *trial, seed uint64) *cluster {
	random := rand.New(rand.NewPCG(seed, 0))
	c := &cluster{trial: r, seed: seed, random: random, running: map[engine.NodeID]io.Closer{}, spec: site.Spec{
		RoundTrip: oneOf(random, 0, time.Millisecond, 5*time.Millisecond, 20*time.Millisecond),
		SyncTime:  oneOf(random, 0, 200*time.Microsecond, 4*time.Millisecond),
		ApplyTime: oneOf(random, 0, 20*time.Microsecond, 200*time.Microsecond),
	}}
	c.site = site.New(r.t, c.spec)
	c.site.Adjust = func(cfg *engine.Config) {
		configure(cfg, seed)
		cfg.SessionsMax = r.sessionsMax
		cfg.Witness = cfg.NodeID == c.witness
		cfg.Observers = append(cfg.Observers, r.observer)
	}
	r.t.Cleanup(func() {
		for _, m := range c.site.Machines() {
			m.Disk.Resume()
		}
		for _, running := range c.running {
			_ = running.Close() // it is closed already, unless the test has failed
		}
	})
	nodes, groups := oneOf[engine.NodeID](random, 3, 3, 3, 5), engine.GroupID(1)
	if seed%2 == 1 {
		c.hosts, groups = map[engine.NodeID]*engine.Host{}, 2
	}
	r.t.Logf("%d nodes, %d groups, %+v", nodes, groups, c.spec)
	founders := nodes
	if r.variesMembers {
		c.chooseMembers(nodes)
		founders--
	}
	for i := range groups {
		h := &history{trial: r, batches: map[uint64]bool{}, endings: map[engine.SessionID]sessionEnding{}}
		c.groups = append(c.groups, &group{history: h, id: i + 1, members: make([]atomic.Pointer[member], nodes)})
	}
	for i := range nodes {
		m := c.site.Machine(i + 1)
		m.Disk.UseMemory(vfs.NewMem())
		c.open(m)
	}
	for _, g := range c.groups {
		var rafts []*engine.Raft
		for i := range founders {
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
	cfg.ForwardTimeout = forwardTimeout
	cfg.SessionBytesMax = sessionBytesMax
	cfg.ProposalBytesMax = answerBytesMax
	cfg.CloseTimeout = oneOf(random, electionTimeout/30, 2*electionTimeout)
	cfg.NoTransferOnClose = random.IntN(4) == 0
	cfg.LeaseReads = seed%3 != 2
	cfg.EntryTime = oneOf(random, 0, time.Second)
	cfg.Compression = oneOf(random, engine.CompressionNone, engine.CompressionS2)
	cfg.SegmentBytes = 128 << 10
	cfg.SnapshotChunkBytes = 1 << 10
	cfg.Snapshot.Entries = oneOf[uint64](random, 100, 400)
	cfg.Keep.Entries = oneOf[int64](random, -1, 20, 300)
	if seed%layouts == 0 {
		cfg.FrameBytesMax = 512 << 10 // by default, a batch reaches this limit before batchCallsMax
	}
	if hasSmallLimits(seed) {
		cfg.IntakeBytesMax = 16 << 10
		cfg.UnappliedBytesMax = 8 << 10
		cfg.ForwardBytesMax = 4 << 10
		cfg.RecentBytesMax = 16 << 10
		cfg.FrameBytesMax = 1 << 10
		cfg.WindowFramesMax = 8
	}
}

func hasSmallLimits(seed uint64) bool { return seed%layouts >= 2 }

// config is for one start. [site.Machine.Open] would replace the dialer that adds the taps.
func (c *cluster) config(m *site.Machine) engine.Config {
	cfg := m.Plug(m.Mount(m.Config()))
	if c.callsMax != nil {
		cfg.CallsMax = oneOf(c.random, c.callsMax...)
	}
	cfg.NoAdaptiveAdmission = slices.Index(c.site.Machines(), m) < c.withoutAdmission
	cfg.Log = slowLog{cfg.Log.(site.FileLog), &c.readsSlowly}
	cfg.Listener = holdingListener{cfg.Listener, &c.holds}
	return c.withTaps(cfg)
}

// slowLog can delay reads, which take no time on a modeled disk.
type slowLog struct {
	site.FileLog
	isSlow *atomic.Bool
}

func (l slowLog) Group(id engine.GroupID, flushed func(uint64, error)) (engine.GroupLog, codec.LogState, error) {
	g, state, err := l.OpenGroup(id, flushed)
	return slowGroupLog{g, l.isSlow}, state, err
}

type slowGroupLog struct {
	*wal.Group
	isSlow *atomic.Bool
}

func (l slowGroupLog) ReadFrame(index engine.Index, done func(codec.Frame, error)) {
	if !l.isSlow.Load() {
		l.Group.ReadFrame(index, done)
		return
	}
	l.Group.ReadFrame(index, func(f codec.Frame, err error) {
		time.AfterFunc(electionTimeout/6, func() { done(f, err) })
	})
}

func (c *cluster) open(m *site.Machine) {
	if c.hosts != nil {
		host, err := engine.OpenHost(engine.HostConfig{Config: c.config(m), Workers: oneOf(c.random, 1, 2)})
		if err != nil {
			c.t.Fatal(err)
		}
		c.hosts[m.ID], c.running[m.ID] = host, host
	}
	for _, g := range c.groups {
		c.openMember(g, m)
	}
}

func (c *cluster) openMember(g *group, m *site.Machine) {
	opened := &member{state: &state{history: g.history, machine: m}, hasLeases: m.Config().LeaseReads}
	var machine engine.StateMachine
	switch {
	case m.ID == c.witness:
		opened.isWitness = true
	case c.makesPayments:
		opened.book = &book{machine: m}
		machine = opened.book
	case c.isOnDisk:
		opened.disk = openOnDisk(opened.state, g.on(m))
		machine = opened.disk
	default:
		machine = opened.state
	}
	var err error
	if c.hosts == nil {
		opened.Raft, err = engine.Open(c.config(m), machine)
	} else {
		opened.Raft, err = c.hosts[m.ID].Open(g.id, engine.GroupConfig{}, machine)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	if c.hosts == nil {
		c.running[m.ID] = opened.Raft
	}
	opened.pool = engine.NewSessionPool(opened.Raft)
	g.members[m.ID-1].Store(opened)
	if !detectsRaces() {
		c.audited = append(c.audited, opened)
	}
}

func (c *cluster) close(m *site.Machine) { c.end(m, c.running[m.ID].Close, c.groups...) }

// end calls a function that stops a machine's members of the given groups.
func (c *cluster) end(m *site.Machine, stop func() error, groups ...*group) {
	for _, g := range groups {
		g.on(m).isClosing.Store(true)
	}
	began := time.Now()
	if err := stop(); err != nil {
		c.failf("closing node %d: %v", m.ID, err)
	}
	isOverdue := time.Since(began) >= m.Config().CloseTimeout
	for _, g := range groups {
		ended := g.on(m)
		ended.isClosed.Store(true)
		if ended.disk != nil && (isOverdue || ended.lostPower.Load()) {
			g.noteUnsavedSessions()
		}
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
		m.CutPower(oneOf(c.random, vfstest.LoseAll(), vfstest.RandomCrash(c.random.Uint64())))
		for _, g := range c.groups {
			if disk := g.on(m).disk; disk != nil {
				disk.cutPower(c.random)
			}
		}
		// This only ends the goroutines. Their syncs fail, and they must not take leave of their
		// peers.
		m.Link.Cut()
		_ = c.running[m.ID].Close()
		m.Link.Heal()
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

// follower returns a member that doesn't believe it leads, or else any member.
func (g *group) follower(random *rand.Rand) (m *member) {
	for _, i := range random.Perm(len(g.members)) {
		if m = g.members[i].Load(); !m.leads() {
			break
		}
	}
	return m
}

// awaitRecovery checks that the group commits again, and that all members reach the end of its log.
// It returns a new session, unless the test has failed.
func (g *group) awaitRecovery() (s *engine.Session) {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	for i := range g.members {
		if g.t.Failed() {
			return nil // further waits could trip the watchdog, whose panic would hide the failure
		}
		m := g.members[i].Load()
		var err error
		if s, err = m.OpenSession(ctx, engine.Forwarding()); err != nil {
			g.failf("node %d of group %d can't write after the faults: %v", m.NodeID(), g.id, err)
		}
		if !m.isWitness && !g.eventually(func() bool { return m.state.count() == g.appliedCount() }) {
			g.failf("node %d of group %d stays at write %d of %d", m.NodeID(), g.id, m.state.count(), g.appliedCount())
		}
	}
	return s
}

// settle ends the use of a group.
func (g *group) settle() {
	g.awaitRecovery()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	for i := range g.members {
		m := g.members[i].Load()
		m.isPoolClosed = true
		if err := m.pool.Close(ctx); err != nil {
			g.failf("node %d of group %d can't close its pool: %v", m.NodeID(), g.id, err)
		}
	}
}
