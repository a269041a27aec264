package upgrade

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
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

var from = flag.String("upgrade.from", "", `the commit of this checkout to upgrade from; "released" for the last release`)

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
	variant
}

// variant is what a cluster uses besides the defaults.
type variant struct {
	name string
	tls  bool
	// join makes the nodes find each other, and publish member data.
	join bool
	// late adds two voters, of which the last starts only after all steps. The old version keeps
	// such a cluster below protocol level 6.
	late bool
}

// lateNode is the member that is down in a [variant] with late.
const lateNode = 5

var variants = []variant{
	{name: "plain"},
	{name: "TLS", tls: true},
	{name: "Join and member data", join: true},
	{name: "a member is down", late: true},
}

// version is a build of the node's program, with its settings.
type version int

const (
	released version = iota
	newest
	withTime // the newest, with Config.EntryTime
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
	{"the old leader is upgraded", 3, 3, newest, false},

	{"a node goes back, and follows a new leader", 1, 2, released, false},
	{"it leads, and a second node goes back", 2, 1, released, false},
	{"the new leader goes back", 3, 3, released, false},

	{"a node with EntryTime follows an old leader", 1, 2, withTime, false},
	{"it leads, and a second node gets EntryTime", 2, 1, withTime, false},
	{"the last old node leads after it, and is upgraded", 3, 3, withTime, false},
	{"a node goes back with times in its log", 1, 3, released, false},
	{"it leads, and is upgraded again", 3, 3, withTime, false},
}

// TestRollingUpgrade upgrades a cluster node by node under load.
func TestRollingUpgrade(t *testing.T) {
	if *from == "" {
		t.Skip("builds an older version: -upgrade.from released")
	}
	checkout, err := filepath.Abs("../..")
	must(t, err)
	// The builds come first, so that no compiler starves a running cluster.
	present, old := build(t, checkout, "new"), older(t, checkout, release.Commit(t, checkout, *from))
	for _, v := range variants {
		t.Run(v.name, func(t *testing.T) {
			t.Parallel()
			upgrade(t, &cluster{old: old, new: present, variant: v})
		})
	}
}

// form starts a cluster of old nodes.
func (c *cluster) form(t *testing.T) {
	authority, err := trust.NewAuthority("upgrade")
	must(t, err)
	var members []codec.Node
	var addresses []string
	size := codec.NodeID(3)
	if c.late {
		size = lateNode
	}
	for id := codec.NodeID(1); id <= size; id++ {
		n := newNode(t, id)
		c.nodes = append(c.nodes, n)
		members = append(members, codec.Node{ID: id, Address: n.setup.Listen})
		addresses = append(addresses, n.setup.Listen)
	}
	for _, n := range c.nodes {
		if c.tls {
			n.useTLSInLoops(t, authority)
		}
		if c.join {
			n.setup.Join = addresses
		}
		if n.setup.ID != lateNode {
			c.start(t, n, released)
		}
	}
	if !c.join {
		ask(t, c.nodes[0], func(m *member.Client, ctx context.Context) (bool, error) { return true, m.Initialize(ctx, members...) })
	}
}

func upgrade(t *testing.T, c *cluster) {
	c.form(t)
	ask(t, c.nodes[0], (*member.Client).Leader)
	c.load = newLoad(t, c.nodes)
	c.idle = &idleSessions{load: c.load, recorder: c.load.history.Recorder()}
	c.idle.fill(t, c.nodes[0])
	c.progress(t)
	if level := ask(t, c.nodes[0], (*member.Client).Level); c.late && level != 1 {
		t.Fatalf("the old cluster has protocol level %d, want 1", level)
	}
	c.load.quiet()
	for _, s := range steps {
		if !t.Run(s.about, func(t *testing.T) { c.take(t, s) }) {
			t.FailNow()
		}
		// Under an old leader a new node joins, and the reverse.
		if c.join && s.purge {
			c.joinAndLeave(t, s)
		}
	}
	if c.late && !t.Run("the late member starts with the old version", c.finishLate) {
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
	n.setup.EntryTime = 0
	if v == released {
		program = c.old
	}
	if c.join {
		n.starts++
		n.setup.MemberData = fmt.Sprint("start-", n.starts)
	}
	if v == withTime {
		n.setup.EntryTime = time.Second
	}
	n.start(t, program)
}

// finishLate starts the member that was down, and upgrades the last two nodes. The level must have
// risen without it.
func (c *cluster) finishLate(t *testing.T) {
	if level := ask(t, c.node(4), (*member.Client).Level); level != 6 {
		t.Errorf("the cluster has protocol level %d, want 6", level)
	}
	c.start(t, c.node(lateNode), released)
	c.take(t, step{leader: lateNode, restarts: 4, version: withTime})
	c.take(t, step{leader: 4, restarts: lateNode, version: withTime})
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
	if c.join {
		c.awaitMemberData(t, c.nodes)
	}
	c.progress(t)
	silence := c.load.quiet()
	t.Logf("%d writes so far, the longest pause was %v", c.load.acknowledged(), silence)
	if silence > stallMax {
		t.Errorf("no write was answered for %v, want at most %v", silence, stallMax)
	}
}

// awaitMemberData waits until the nodes are the members, and each knows the newest data of all.
func (c *cluster) awaitMemberData(t *testing.T, nodes []*node) {
	t.Helper()
	var want []string
	for _, n := range nodes {
		want = append(want, fmt.Sprintf("%d=%s", n.setup.ID, n.setup.MemberData))
	}
	for _, n := range nodes {
		await(t, fmt.Sprint("member data ", want, " on node ", n.setup.ID), func() bool {
			return ask(t, n, (*member.Client).MemberData) == strings.Join(want, " ")
		})
	}
}

// joinAndLeave lets a further node of a step's version join, and removes it again.
func (c *cluster) joinAndLeave(t *testing.T, s step) {
	n := newNode(t, 10+s.restarts)
	n.setup.Join = c.nodes[0].setup.Join
	c.start(t, n, s.version)
	c.awaitMemberData(t, append(slices.Clone(c.nodes), n))
	await(t, "removal", func() bool {
		leader := c.status(t, s.leader).Leader
		return leader != 0 && leader <= 3 && c.node(leader).client.Load().Remove(t.Context(), n.setup.ID) == nil
	})
	n.stop(t)
	c.awaitMemberData(t, c.nodes)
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
