package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal"
)

// Cluster is a number of nodes in this process.
type Cluster struct {
	T        testing.TB
	Nodes    map[codec.NodeID]*engine.Raft
	Machines map[codec.NodeID]*Register // of those that are no witnesses
	Configs  map[codec.NodeID]engine.Config
	Net      *netio.Network            // nil over TCP
	Cables   *Cables                   // nil unless asked for
	Site     *site.Site                // has the modeled links and disks
	Logs     map[codec.NodeID]*wal.Log // those in files, unless the node has opened its own
	Dir      string
	Kind     Options
}

// Options say what a cluster is made of.
type Options struct {
	Nodes  int
	Memory bool           // instead of a WAL in a directory
	TCP    bool           // instead of the in-process network; in virtual time, on modeled links
	Cables bool           // that can be cut and tapped, on either network
	Away   time.Duration  // the round trip of modeled links; it implies TCP
	Blind  bool           // with state machines that keep nothing
	Mode   codec.VoteMode // default: several leaders per term
	Adjust func(*engine.Config)
	// SyncTime and DiskRate are those of each node's modeled disk; see [site.Spec].
	SyncTime time.Duration
	DiskRate float64
	// RealDisk replaces the modeled disks, whose files are real but never synced. Benchmarks imply
	// it.
	RealDisk bool
	// Machine makes the state machine of a node each time it is opened, and the register in it;
	// nil: a register.
	Machine func(codec.NodeID) (engine.StateMachine, *Register)
	// First says what the first membership is, of all nodes; nil: all are voters. Its first voter
	// is initialized.
	First func(nodes []codec.Node) codec.Membership
}

// ShortTimeouts sets timeouts that a busy machine rarely exceeds, and that a test can still wait
// for. The first election doesn't wait.
func ShortTimeouts(cfg *engine.Config) {
	cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = time.Second, 2*time.Second
}

// LongTimeouts sets timeouts that even a starved machine doesn't exceed, so that the leader changes
// only when the test makes it. It is for tests that need the same leader throughout, or time for a
// transfer.
func LongTimeouts(cfg *engine.Config) {
	cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = 5*time.Second, 10*time.Second
}

// Start opens the nodes, initializes the first and waits for a leader.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	c := New(t, o)
	o = c.Kind
	var nodes []codec.Node
	for id := codec.NodeID(1); id <= codec.NodeID(o.Nodes); id++ {
		nodes = append(nodes, c.Add(id))
	}
	first := codec.NewMembership(o.Mode, nodes...)
	if o.First != nil {
		first = o.First(nodes)
	}
	begin := c.Nodes[first.Configs[0].Voters[0]]
	if err := begin.Initialize(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	c.Elect(begin.NodeID())
	c.AwaitMembership(c.Leader().NodeID(), "to name the disk of each", func(m engine.EffectiveMembership) bool {
		return m.Committed && !slices.ContainsFunc(m.Nodes, func(n codec.Node) bool { return n.Incarnation.IsZero() })
	})
	for _, n := range first.Nodes { // it may campaign, and be cut off, from now on
		c.AwaitMembership(n.ID, "itself in it", func(m engine.EffectiveMembership) bool {
			_, in := m.Node(n.ID)
			return in
		})
	}
	return c
}

// Elect makes a node stand for election until there is a leader, so that the first election needs
// no timeout. An attempt may fail while the nodes don't know each other yet, and each one gets more
// time, since the next one ends it, also if a disk is slow to store the vote.
func (c *Cluster) Elect(id codec.NodeID) {
	c.T.Helper()
	wait := 50 * time.Millisecond
	for led := false; !led && c.T.Context().Err() == nil; wait *= 2 {
		_ = c.Nodes[id].Trigger().Elect() // refused where it leads
		soon, cancel := context.WithTimeout(c.T.Context(), wait)
		_, err := c.Nodes[id].WaitLeader(soon)
		cancel()
		led = err == nil
	}
}

// New returns a cluster without nodes.
func New(t testing.TB, o Options) *Cluster {
	t.Helper()
	if o.Mode == 0 {
		o.Mode = codec.SeveralLeadersPerTerm
	}
	_, measures := t.(*testing.B)
	o.RealDisk = o.RealDisk || measures
	o.TCP = o.TCP || o.Away > 0
	spec := site.Spec{RoundTrip: cmp.Or(o.Away, Nearby.RoundTrip), SyncTime: o.SyncTime, DiskRate: o.DiskRate}
	c := &Cluster{
		T: t, Dir: t.TempDir(), Kind: o, Site: site.New(t, spec), Logs: map[codec.NodeID]*wal.Log{},
		Nodes: map[codec.NodeID]*engine.Raft{}, Machines: map[codec.NodeID]*Register{}, Configs: map[codec.NodeID]engine.Config{},
	}
	if !o.TCP {
		c.Net = netio.NewNetwork()
	}
	if o.Cables {
		c.Cables = newCables()
	}
	t.Cleanup(func() {
		for _, m := range c.Site.Machines() {
			m.Disk.Resume()
		}
		for id := range c.Nodes {
			c.Close(id)
		}
	})
	return c
}

// Add opens a new node, which is no member yet, and returns its description for a membership.
func (c *Cluster) Add(id codec.NodeID) codec.Node {
	c.T.Helper()
	cfg := engine.Config{
		NodeID: id, ClusterID: "test", Seed: uint64(id), Logger: slog.New(slog.NewTextHandler(c.T.Output(), nil)),
		HeartbeatInterval: 25 * time.Millisecond,
	}
	ShortTimeouts(&cfg)
	if !c.Kind.Memory {
		cfg.Dir = filepath.Join(c.Dir, fmt.Sprint(id))
	}
	if c.Kind.TCP {
		cfg.Listen = loopback.Address(c.T)
	}
	if c.Kind.Adjust != nil {
		c.Kind.Adjust(&cfg)
	}
	c.Configs[id] = cfg
	c.Open(id)
	if c.Kind.TCP { // a node comes back at the address the others know
		cfg.Listen = c.Nodes[id].Addr()
		c.Configs[id] = cfg
	}
	return c.Node(id)
}

// Node returns the description of an added node for a membership.
func (c *Cluster) Node(id codec.NodeID) codec.Node {
	return codec.Node{ID: id, Address: c.Nodes[id].Addr(), Witness: c.Configs[id].Witness}
}

// Open starts a node with its configuration and an empty state machine.
func (c *Cluster) Open(id codec.NodeID) {
	c.T.Helper()
	cfg := c.Configs[id]
	if cfg.Dir == "" && cfg.Log == nil {
		cfg.Log = engine.MemoryLog()
	}
	if log, ok := cfg.Log.(*StallingLog); ok {
		cfg.Log = log.whole()
	}
	if cfg.Listen != "" && (c.Kind.Away > 0 || isTimeVirtual()) {
		cfg = c.Site.Machine(id).Plug(cfg)
	}
	if cfg.Transport == nil && (c.Net != nil || c.Cables != nil) {
		c.wire(&cfg)
	}
	if disk := c.Disk(id); disk != nil {
		cfg = onDisk(disk, cfg)
	}
	var sm engine.StateMachine
	if !cfg.Witness {
		if c.Kind.Machine != nil {
			sm, c.Machines[id] = c.Kind.Machine(id)
		} else {
			c.Machines[id] = NewRegister()
			sm = c.Machines[id]
		}
		c.Machines[id].Blind = c.Kind.Blind
	}
	node, err := engine.Open(cfg, sm)
	if err != nil {
		c.T.Fatal(err)
	}
	c.Nodes[id] = node
}

// wire adds a transport to a node's configuration, and a log if that is needed for its incarnation.
func (c *Cluster) wire(cfg *engine.Config) {
	c.T.Helper()
	if cfg.Log == nil {
		if cfg.SnapshotDir == "" {
			cfg.SnapshotDir = filepath.Join(cfg.Dir, "snapshots")
		}
		log := openFileLog(c.T, c.Disk(cfg.NodeID), *cfg)
		c.Logs[cfg.NodeID] = log.Log
		cfg.Log, cfg.Dir = log, ""
	}
	if c.Net != nil {
		cfg.Transport = c.Net.Transport(cfg.NodeID, cfg.ClusterID, cfg.Log.Incarnation())
	} else {
		settings := netio.Config{
			Node: cfg.NodeID, ClusterID: cfg.ClusterID, Incarnation: cfg.Log.Incarnation(), Listen: cfg.Listen, TLS: cfg.TLS, Insecure: cfg.Insecure,
			Listener: cfg.Listener, Logger: cfg.Logger.With("component", string(engine.ComponentNetwork)),
		}
		if cfg.Dial != nil {
			settings.Dialer = netio.DialFunc(cfg.Dial)
		}
		transport, err := netio.NewTCP(settings)
		if err != nil {
			c.T.Fatal(err)
		}
		cfg.Transport, cfg.Listen = transport, ""
		cfg.Listener, cfg.Dial = nil, nil
	}
	if c.Cables != nil {
		cfg.Transport = c.Cables.plug(cfg.NodeID, cfg.Transport)
	}
}

// Disk returns a node's modeled disk, or nil if the cluster uses the real one.
func (c *Cluster) Disk(id codec.NodeID) *site.Disk {
	if c.Kind.RealDisk {
		return nil
	}
	return c.Site.Machine(id).Disk
}

// Close ends a running node.
func (c *Cluster) Close(id codec.NodeID) {
	c.T.Helper()
	if err := c.Nodes[id].Close(); err != nil {
		c.T.Errorf("closing node %d: %v", id, err)
	}
	delete(c.Nodes, id)
}

// Leader waits until a running node leads and returns it.
func (c *Cluster) Leader() *engine.Raft {
	c.T.Helper()
	var ids []codec.NodeID
	for id := range c.Nodes {
		ids = append(ids, id)
	}
	return c.LeaderAmong(ids)
}

// LeaderAmong waits until one of the nodes leads.
func (c *Cluster) LeaderAmong(ids []codec.NodeID) *engine.Raft {
	c.T.Helper()
	var leader *engine.Raft
	Until(c.T, fmt.Sprintf("one of %v to lead", ids), func() bool {
		i := slices.IndexFunc(ids, func(id codec.NodeID) bool { return Leads(c.Nodes[id]) })
		if i >= 0 {
			leader = c.Nodes[ids[i]]
		}
		return i >= 0
	})
	return leader
}

// Leads reports whether a node knows itself as the leader.
func Leads(r *engine.Raft) bool {
	leader, _ := r.Leader()
	return leader.ID == r.NodeID()
}

// Propose proposes at the current leader until it succeeds.
func (c *Cluster) Propose(data string) engine.Result {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), 20*time.Second)
	defer cancel()
	for {
		r, err := c.Leader().Propose(ctx, []byte(data))
		if err == nil {
			return r
		}
		if ctx.Err() != nil {
			c.T.Fatalf("proposing %q: %v", data, err)
		}
	}
}

// Agree waits until every node except witnesses has applied n entries, and checks that they are the
// same.
func (c *Cluster) Agree(n int) {
	c.T.Helper()
	hashes := map[uint32]bool{}
	for id := range c.Nodes {
		if !c.Configs[id].Witness {
			hashes[c.Machines[id].Await(c.T, n)] = true
		}
	}
	if len(hashes) != 1 {
		c.T.Fatalf("the nodes applied different entries: %d hashes after %d entries", len(hashes), n)
	}
}

// Others returns the running nodes except these.
func (c *Cluster) Others(without ...codec.NodeID) (ids []codec.NodeID) {
	for id := range c.Nodes {
		if !slices.Contains(without, id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// EachKind runs a test in memory, on disk, and over TCP, all in virtual time. The long form also
// runs it on real sockets and the real disk.
func EachKind(t *testing.T, test func(t *testing.T, o Options)) {
	for name, o := range map[string]Options{"memory": {Nodes: 3, Memory: true}, "disk": {Nodes: 3}, "tcp": {Nodes: 3, TCP: true}} {
		RunVirtually(t, name, func(t *testing.T) { test(t, o) })
	}
	if testenv.Long() {
		t.Run("real", func(t *testing.T) {
			t.Parallel()
			test(t, Options{Nodes: 3, TCP: true, RealDisk: true})
		})
	}
}

// AwaitAcks waits until every peer of a leader has acknowledged all entries.
func (c *Cluster) AwaitAcks(leader *engine.Raft) {
	c.T.Helper()
	if _, err := leader.Wait(c.T.Context(), engine.When("all acknowledgements", func(m engine.Metrics) bool {
		return !slices.ContainsFunc(m.Peers, func(p engine.PeerMetrics) bool { return p.Match < m.Last.Index })
	})); err != nil {
		c.T.Fatal(err)
	}
}

// Change makes a change at the current leader until it succeeds.
func (c *Cluster) Change(changes ...engine.Change) codec.LogID {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), 20*time.Second)
	defer cancel()
	for {
		id, err := c.Leader().ChangeMembership(ctx, changes...)
		if err == nil {
			return id
		}
		// A leader that leaves refuses the change too, and one may lose its leadership between two
		// steps.
		if !lostLeader(err) && !errors.Is(err, engine.ErrChangeInProgress) {
			c.T.Fatalf("changing the membership: %v", err)
		}
	}
}

// lostLeader reports whether a call failed because its node does not lead any more.
func lostLeader(err error) bool {
	return engine.ClassOf(err) == engine.ClassLeader || errors.As(err, new(*engine.NotLeaderError))
}

// Succeed makes one of some nodes the leader without waiting for a timeout, after their leader was
// lost or they were cut off from it. The others follow it then: on a slow machine, one of an
// earlier attempt could otherwise still be elected after it.
func (c *Cluster) Succeed(ids []codec.NodeID) *engine.Raft {
	c.T.Helper()
	deadline := time.Now().Add(20 * time.Second)
	for n, wait := 0, 50*time.Millisecond; time.Now().Before(deadline); n, wait = n+1, min(wait*3/2, time.Second) { // who lacks entries is not elected
		if next := c.followed(ids); next != nil {
			return next
		}
		for _, id := range ids {
			_ = c.Nodes[id].ForgetLeader() // refused where it knows none
		}
		next := c.Nodes[ids[n%len(ids)]]
		_ = next.Trigger().Elect() // refused where it may not lead
		soon, cancel := context.WithTimeout(c.T.Context(), wait)
		_, _ = next.WaitLeader(soon) // nobody, or not yet
		cancel()
	}
	c.T.Fatalf("none of %v leads after 20 s", ids)
	return nil
}

// followed returns the node that leads, once all of these know it; nil if none does.
func (c *Cluster) followed(ids []codec.NodeID) *engine.Raft {
	c.T.Helper()
	for {
		i := slices.IndexFunc(ids, func(id codec.NodeID) bool { return Leads(c.Nodes[id]) })
		if i < 0 {
			return nil
		}
		leader, known := c.Nodes[ids[i]], false
		Until(c.T, fmt.Sprintf("%v to follow node %d", ids, ids[i]), func() bool {
			known = !slices.ContainsFunc(ids, func(id codec.NodeID) bool {
				known, _ := c.Nodes[id].Leader()
				return known.ID != ids[i]
			})
			return known || !Leads(leader)
		})
		if known {
			return leader
		}
	}
}

// AwaitMembership waits until a node's membership is what it should be.
func (c *Cluster) AwaitMembership(id codec.NodeID, what string, ok func(m engine.EffectiveMembership) bool) {
	c.T.Helper()
	Until(c.T, fmt.Sprintf("node %d to have a membership with %s", id, what), func() bool { return ok(c.Nodes[id].Membership()) })
}

// Follower returns the leader and a node that follows it.
func (c *Cluster) Follower() (leader, follower *engine.Raft) {
	c.T.Helper()
	Until(c.T, "a follower to know the leader", func() bool {
		leader = c.Leader()
		follower = c.Nodes[c.Others(leader.NodeID())[0]]
		n, ok := follower.Leader()
		return ok && n.ID == leader.NodeID()
	})
	return leader, follower
}

// AwaitApplied waits until all nodes have applied the leader's entries.
func (c *Cluster) AwaitApplied() {
	c.T.Helper()
	last := c.Leader().Metrics().Last.Index
	for _, n := range c.Nodes {
		if _, err := n.Wait(c.T.Context(), engine.AppliedAtLeast(last)); err != nil {
			c.T.Fatal(err)
		}
	}
}

// AwaitConnections waits until all nodes are connected: before that, some packets are dropped.
func (c *Cluster) AwaitConnections() {
	c.T.Helper()
	if !c.Kind.TCP {
		return
	}
	want := int64(len(c.Nodes)-1) * int64(codec.LaneEnd-codec.LaneControl)
	for _, n := range c.Nodes {
		Until(c.T, "connections with all others", func() bool { return n.Metrics().Transport.ConnectionsOut == want })
	}
}

// NoElections sets timeouts that never expire in a test, so that nodes act only when told to.
func NoElections(cfg *engine.Config) {
	cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = 10*time.Second, 20*time.Second
	cfg.Switches.NoElections = true
}

// WithWitness makes node 3 a witness.
func WithWitness(o Options) Options {
	o.Adjust = func(cfg *engine.Config) {
		LongTimeouts(cfg)
		cfg.Witness = cfg.NodeID == 3
	}
	return o
}

// NoRecords is for a test that counts entries. A leader's records would come between them.
func NoRecords(cfg *engine.Config) { cfg.Compare = engine.CompareOff }
