package upgrade

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/release"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/internal/trust"
)

var from = flag.String("upgrade.from", "",
	`commits of this checkout to upgrade from, separated by commas; "released" for all in `+release.ListFile+`, or "sample" for some of those`)

// stallMax bounds the time without an answer to any write. An election takes up to two seconds by
// default, and a client may have waited for one of its writes for another second. The rest is for
// machines that do something else as well.
const stallMax = 5 * time.Second

// cluster is a cluster of nodes that run different builds.
type cluster struct {
	nodes    []*node
	load     *load
	idle     *idleSessions
	old, new string // the builds
	oldKnows bool   // the old version has protocol level 2
	// authority is nil unless the nodes use TLS, the new ones in event loops.
	authority *trust.Authority
}

// version is a build of the node's program, with its settings.
type version int

const (
	released version = iota
	newest           // with default settings, which raise the cluster to level 6 once all nodes have them
	withTime         // the newest, with Config.EntryTime, which needs level 2
	pinned           // the newest, with ProtocolLevel 5, which keeps the way back open
	pinnedWithTime
)

// step restarts a node with a version, while a node leads that may be the same. With purge, the
// leader has purged what the node misses, and must send it a snapshot.
type step struct {
	about            string
	leader, restarts codec.NodeID
	version          version
	purge            bool
}

var steps = []step{
	{"the first new node gets a snapshot from an old leader", 1, 2, newest, true},
	{"an old node gets a snapshot from a new leader", 2, 3, released, true},
	{"a new node reads an old log, and follows an old leader", 3, 1, newest, false},
	{"the old leader is upgraded", 3, 3, pinned, false},

	{"a node goes back, and follows a new leader", 1, 2, released, false},
	{"it leads, and a second node goes back", 2, 1, released, false},
	{"the new leader goes back", 3, 3, released, false},

	{"a node with EntryTime follows an old leader", 1, 2, withTime, false},
	{"it leads, and a second node gets EntryTime", 2, 1, withTime, false},
	{"the last old node leads after it, and is upgraded", 3, 3, pinnedWithTime, false},
}

// TestRollingUpgrade upgrades a cluster node by node under load.
func TestRollingUpgrade(t *testing.T) {
	if *from == "" {
		t.Skip("builds older versions: -upgrade.from sample, or released")
	}
	checkout, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	present := build(t, checkout, "new")
	for _, commit := range commits(t, checkout, *from) {
		t.Run(fmt.Sprintf("%.8s", commit), func(t *testing.T) {
			// The builds come first, one after the other, so that each finds the packages of the
			// earlier ones in the cache, and no compiler starves a running cluster.
			c := &cluster{old: older(t, checkout, commit), new: present, oldKnows: hasLevels(t, checkout, commit)}
			t.Parallel()
			upgrade(t, c)
		})
	}
}

// TestRollingUpgradeToTLSInLoops starts from 0.13, the last version whose event loops had no TLS.
func TestRollingUpgradeToTLSInLoops(t *testing.T) {
	if *from == "" {
		t.Skip("builds an older version: -upgrade.from sample, or released")
	}
	checkout, err := filepath.Abs("../..")
	must(t, err)
	authority, err := trust.NewAuthority("upgrade")
	must(t, err)
	upgrade(t, &cluster{old: older(t, checkout, "d7112318"), new: build(t, checkout, "new"), oldKnows: true, authority: authority})
}

func upgrade(t *testing.T, c *cluster) {
	var members []codec.Node
	for id := codec.NodeID(1); id <= 3; id++ {
		n := newNode(t, id)
		if c.authority != nil {
			n.useTLSInLoops(t, c.authority)
		}
		n.start(t, c.old)
		c.nodes, members = append(c.nodes, n), append(members, codec.Node{ID: id, Address: n.setup.Listen})
	}
	ask(t, c.nodes[0], func(m *member.Client, ctx context.Context) (bool, error) { return true, m.Initialize(ctx, members...) })
	ask(t, c.nodes[0], (*member.Client).Leader)
	c.load = newLoad(t, c.nodes)
	c.idle = &idleSessions{load: c.load, recorder: c.load.history.Recorder()}
	c.idle.fill(t, c.nodes[0])
	c.progress(t)
	c.load.quiet()
	for _, s := range steps {
		if !t.Run(s.about, func(t *testing.T) { c.take(t, s) }) {
			t.FailNow()
		}
	}
	if !t.Run("a node goes back at level 2, or is refused", c.tryGoingBack) {
		t.FailNow()
	}
	if !t.Run("the level rises to 6 by itself, and the old version is refused", c.riseToNewest) {
		t.FailNow()
	}
	c.load.end()
	c.check(t)
	for _, n := range c.nodes {
		n.stop(t)
	}
	for _, n := range c.nodes { // from their disks
		n.start(t, c.new)
	}
	c.check(t)
	for _, n := range c.nodes {
		n.stop(t)
	}
}

func (c *cluster) node(id codec.NodeID) *node { return c.nodes[id-1] }

func (c *cluster) status(t *testing.T, id codec.NodeID) member.Status {
	t.Helper()
	return ask(t, c.node(id), (*member.Client).Status)
}

// progress waits for some writes.
func (c *cluster) progress(t *testing.T) {
	t.Helper()
	before := c.load.acknowledged()
	await(t, "answers to writes", func() bool { return c.load.acknowledged() > before+testenv.Pick(50, 200) })
}

// lead makes a node the leader.
func (c *cluster) lead(t *testing.T, id codec.NodeID) {
	t.Helper()
	await(t, "transfer of the leadership", func() bool {
		leader := c.status(t, id).Leader
		if leader != 0 && leader != id {
			_ = c.node(leader).client.Load().Transfer(t.Context(), id) // repeated until it leads
		}
		return leader == id
	})
}

// start starts a node with a version.
func (c *cluster) start(t *testing.T, n *node, v version) {
	t.Helper()
	program := c.new
	n.setup.EntryTime, n.setup.ProtocolLevel = 0, 0
	if v == released {
		program = c.old
	}
	if v == withTime || v == pinnedWithTime {
		n.setup.EntryTime = time.Second
	}
	if v == pinned || v == pinnedWithTime {
		n.setup.ProtocolLevel = 5
	}
	n.start(t, program)
}

// tryGoingBack starts the old version on a node after the cluster has raised its level. A version
// of level 1 must say why it can't run, and leave the data usable.
func (c *cluster) tryGoingBack(t *testing.T) {
	const id = 3
	c.lead(t, 1)
	n := c.node(id)
	await(t, "protocol level 2", func() bool { return ask(t, n, (*member.Client).Level) >= 2 })
	if c.oldKnows {
		c.take(t, step{leader: 1, restarts: id, version: released})
		c.take(t, step{leader: id, restarts: id, version: pinnedWithTime})
		return
	}
	c.refuseOld(t, n, pinnedWithTime, "membership version 2")
}

// riseToNewest removes the last ProtocolLevel, after which no node can go back.
func (c *cluster) riseToNewest(t *testing.T) {
	n := c.node(3)
	c.take(t, step{leader: 1, restarts: 3, version: withTime})
	await(t, "protocol level 6", func() bool { return ask(t, n, (*member.Client).Level) == 6 })
	want := "membership version 2"
	if c.oldKnows {
		want = "the cluster needs protocol level 6"
	}
	c.refuseOld(t, n, withTime, want)
}

// refuseOld starts the old version on a follower of node 1. It must end with a reason, and leave
// the data usable for version v.
func (c *cluster) refuseOld(t *testing.T, n *node, v version, want string) {
	c.idle.replace(t, c.node(1))
	n.stop(t)
	reason := n.refusal(t, c.old)
	t.Log(reason)
	if !strings.Contains(reason, want) {
		t.Errorf("the old version ended with %q, want %q in it", reason, want)
	}
	c.start(t, n, v)
	c.lead(t, n.setup.ID)
	c.idle.replace(t, n)
}

// take takes a step.
func (c *cluster) take(t *testing.T, s step) {
	c.lead(t, s.leader)
	c.idle.replace(t, c.node(s.leader))
	n := c.node(s.restarts)
	last := c.status(t, s.restarts).Last
	n.stop(t)
	c.progress(t)
	if s.purge {
		await(t, "purged log", func() bool { return ask(t, c.node(s.leader), (*member.Client).Snapshot) > last })
	}
	c.start(t, n, s.version)
	c.progress(t)
	target := c.status(t, 1+s.restarts%3).Applied
	await(t, "node that has caught up", func() bool { return c.status(t, s.restarts).Applied >= target })
	if got := c.status(t, s.restarts).Snapshot; s.purge && got <= last { // it takes none by itself
		t.Errorf("its newest snapshot is at %d, want one that it received, after %d", got, last)
	}
	c.progress(t)
	silence := c.load.quiet()
	t.Logf("%d writes so far, the longest pause was %v", c.load.acknowledged(), silence)
	if silence > stallMax {
		t.Errorf("no write was answered for %v, want at most %v", silence, stallMax)
	}
}

// check checks the state of each node.
func (c *cluster) check(t *testing.T) {
	t.Helper()
	var states []safety.State
	for _, n := range c.nodes {
		ask(t, n, func(m *member.Client, ctx context.Context) (uint32, error) {
			return m.Length(ctx, member.ReadOnFollower)
		})
		states = append(states, ask(t, n, func(m *member.Client, ctx context.Context) (s safety.State, err error) {
			s.Node = uint64(n.setup.ID)
			s.List, s.Applied, err = m.State(ctx)
			return s, err
		}))
	}
	c.load.check(t, states)
}
