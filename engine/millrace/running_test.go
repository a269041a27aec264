package main

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/trust"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// running is a cluster whose node n listens for others at port+n, and for this program ten ports
// higher.
type running struct {
	*testing.T
	name  string
	port  int
	dir   string
	nodes map[int]*served
	flags []string         // of each command
	signs *trust.Authority // of the nodes' certificates, nil for plain connections
	// snapshotRate limits how many bytes of a snapshot are written each second, 0 for the usual
	// rate.
	snapshotRate int
	// full is the node whose snapshots find a full disk, 0 for none.
	full int
	// httpTimeout is the time limit for requests and answers that the program gives its HTTP
	// server, 0 for none.
	httpTimeout time.Duration
	// entryTime is the setting of all nodes.
	entryTime time.Duration
	// steady gives the nodes timeouts that a busy machine doesn't exceed, so that they stay ready
	// and keep their leader.
	steady bool
	// program, if not nil, makes a node's state machine from its lines.
	program func(id int, state *lines) engine.StateMachine
	keep    engine.LogKeep
}

type served struct {
	raft  *engine.Raft
	state *lines
	web   *http.Server
	ended chan error // of web
}

// startCluster starts nodes 1 to n of the new cluster orders, and waits until they are ready.
// adjust may change fields before.
func startCluster(t *testing.T, n int, adjust ...func(*running)) *running {
	t.Helper()
	c := &running{T: t, name: "orders", port: loopback.Ports(t, 20), dir: t.TempDir(), nodes: map[int]*served{}}
	for _, f := range adjust {
		f(c)
	}
	var members []engine.Node
	for id := 1; id <= n; id++ {
		c.start(id)
		members = append(members, engine.Node{ID: engine.NodeID(id), Address: c.peer(id)})
	}
	if err := c.nodes[1].raft.Initialize(t.Context(), engine.NewMembership(members...)); err != nil {
		t.Fatal(err)
	}
	if n == 1 || c.steady {
		leads(t, c.nodes[1].raft)
	}
	if c.signs != nil {
		files := c.certificate(0)
		c.flags = []string{"--cert", files.Certificate, "--key", files.Key, "--ca", files.Authorities}
	}
	c.do("status", "--wait")
	return c
}

func (c *running) peer(id int) string  { return fmt.Sprint("127.0.0.1:", c.port+id) }
func (c *running) admin(id int) string { return fmt.Sprint("127.0.0.1:", c.port+10+id) }

// certificate writes the files of a node, or of an operator if id is 0.
func (c *running) certificate(id int) trust.Source {
	c.Helper()
	own, err := c.signs.Issue(c.name, engine.NodeID(id), func(leaf *x509.Certificate) {
		if id == 0 {
			leaf.URIs = []*url.URL{trust.OperatorName("x", c.name)}
		}
	})
	if err != nil {
		c.Fatal(err)
	}
	files, err := own.Write(c.dir, fmt.Sprint("party-", id), c.signs)
	if err != nil {
		c.Fatal(err)
	}
	return files
}

// start opens a node, with the data that it had.
func (c *running) start(id int) {
	c.Helper()
	cfg := engine.Config{
		NodeID: engine.NodeID(id), ClusterID: c.name, Dir: filepath.Join(c.dir, fmt.Sprint(id)), Listen: c.peer(id), SnapshotWriteBytesPerSecond: c.snapshotRate,
		EntryTime: c.entryTime, Keep: c.keep,
	}
	if c.steady {
		cfg.ElectionTimeoutMin, cfg.HeartbeatInterval = 5*time.Second, 100*time.Millisecond
	}
	if id == c.full {
		disk := vfstest.NewFault(vfs.OS{})
		disk.InjectIf(vfstest.OpCreate, func() bool { return true }, vfstest.Fail, syscall.ENOSPC)
		cfg.SnapshotFS, cfg.SnapshotDir = disk, filepath.Join(c.dir, "full")
	}
	if c.signs != nil {
		files := c.certificate(id)
		cfg.TLS = &engine.TLS{Certificate: files.Certificate, Key: files.Key, Authorities: files.Authorities}
	}
	state := new(lines)
	var sm engine.StateMachine = state
	if c.program != nil {
		sm = c.program(id, state)
	}
	node := openWith(c.T, cfg, sm)
	listener, err := net.Listen("tcp", c.admin(id))
	if err != nil {
		c.Fatal(err)
	}
	m := &served{node, state, &http.Server{
		Handler: admin.New(node, admin.Config{}), ReadTimeout: c.httpTimeout, WriteTimeout: c.httpTimeout,
	}, make(chan error, 1)}
	c.nodes[id] = m
	if c.signs == nil {
		go func() { m.ended <- m.web.Serve(listener) }()
	} else {
		if m.web.TLSConfig, err = admin.TLS(cfg); err != nil {
			c.Fatal(err)
		}
		go func() { m.ended <- m.web.ServeTLS(listener, "", "") }()
	}
	c.Cleanup(func() { c.stop(id) })
}

// stop closes a node and its server.
func (c *running) stop(id int) {
	c.Helper()
	m := c.nodes[id]
	if m == nil {
		return
	}
	delete(c.nodes, id)
	if err := m.web.Close(); err != nil {
		c.Error(err)
	}
	<-m.ended
	if err := m.raft.Close(); err != nil {
		c.Error(err)
	}
}

// do runs a command that must succeed, and returns its output. It knows only the address of a node
// that runs.
func (c *running) do(args ...string) string {
	c.Helper()
	out, _ := c.ends(0, args...)
	return out
}

// ends runs a command that must end with this exit code.
func (c *running) ends(code int, args ...string) (stdout, stderr string) {
	c.Helper()
	for id, node := range c.nodes {
		if len(node.raft.Membership().Nodes) > 0 {
			args = append(args, "--at", c.admin(id))
			break
		}
	}
	return millrace(c.T, code, append(args, c.flags...)...)
}

// report returns what status knows.
func (c *running) report() (r report) {
	c.Helper()
	if err := json.Unmarshal([]byte(c.do("status", "--json")), &r); err != nil {
		c.Fatal(err)
	}
	return r
}

func (c *running) wantMembers(want string) {
	c.Helper()
	r := c.report()
	if got := fmt.Sprint(r.Quorum); got != want || r.Leader == 0 {
		c.Errorf("voters are %s, the leader is %d, want %s and a leader", got, r.Leader, want)
	}
}

// TestRunningCluster: from the address of any node, the command finds all, and changes the members
// as asked, also when it is repeated.
func TestRunningCluster(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, func(c *running) { c.steady = true })
	out := c.do("status")
	for _, id := range []int{1, 2, 3} {
		if !regexp.MustCompile(fmt.Sprintf(`(?m)^ +%d +(leader|follower) +%s +\d+ +ready$`, id, c.peer(id))).MatchString(out) {
			t.Errorf("node %d is not shown as ready:\n%s", id, out)
		}
	}
	if r := c.report(); !r.Ready || !r.OneMayFail || r.Cluster != "orders" || len(r.Members) != 3 || r.Members[2].Admin != c.admin(3) {
		t.Errorf("status --json returns %+v", r)
	}
	c.start(4)
	if _, says := millrace(t, exitUsage, "add", "4="+c.peer(4), "--at", c.admin(4)); !strings.Contains(says, "node 4 belongs to no cluster yet; set --at to a member") {
		t.Errorf("asked by way of a new node, add says %q", says)
	}
	want := fmt.Sprintf("members: 1 at %s, 2 at %s, 3 at %s, 4 at %s\n", c.peer(1), c.peer(2), c.peer(3), c.peer(4))
	for range 2 {
		wants(t, c.do("add", "4="+c.peer(4)), want)
	}
	for _, id := range []int{3, 1, 1} {
		wants(t, c.do("transfer", fmt.Sprint(id)), fmt.Sprintf("node %d leads\n", id))
		wants(t, c.do("transfer", c.peer(id)), fmt.Sprintf("node %d leads\n", id))
	}
	if out := c.do("transfer"); out == "node 1 leads\n" {
		t.Error("transfer leaves the leadership where it was")
	}
	c.do("remove", c.peer(3), "4")
	c.wantMembers("[majority of [1 2]]")
	if out, _ := millrace(t, 0, "status", "--at", c.admin(3)); !strings.Contains(out, "it was removed") {
		t.Errorf("asked by way of a removed node, status prints\n%s", out)
	}
	for _, args := range [][]string{{"remove", "3"}, {"remove", "2", "33"}, {"remove", c.peer(3)}, {"transfer", "33"}, {"snapshot", "33"}, {"status", "33"}} {
		if _, says := c.ends(exitUsage, args...); !strings.Contains(says, "is not a member of cluster orders") {
			t.Errorf("of a node that is not a member, %q says %q", args, says)
		}
	}
	if _, says := c.ends(exitUsage, "replace", "1", "2="+c.peer(2)); !strings.Contains(says, "would shrink the cluster") {
		t.Errorf("replacing a member by another one says %q", says)
	}
	c.wantMembers("[majority of [1 2]]")
}

// TestLostVolume: one command replaces a node that has lost its disk, without a moment with fewer
// nodes.
func TestLostVolume(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.do("transfer", "1")
	c.stop(3)
	c.start(4)
	for range 2 {
		c.do("replace", "3", "4="+c.peer(4))
	}
	c.wantMembers("[majority of [1 2 4]]")
	_, says := c.ends(exitUsage, "replace", "3", "5="+c.peer(5))
	if !strings.Contains(says, "3 is not a member, so node 5 can't replace it") {
		t.Errorf("of a node that is not a member, replace says %q", says)
	}
}

// TestNoQuorumIsLeftToChance: a node can't be removed if too few of the others answer, and status
// names those.
func TestNoQuorumIsLeftToChance(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.do("transfer", "1")
	c.stop(3)
	leader := c.nodes[1].raft
	if _, err := leader.Wait(t.Context(), engine.When("node 3 to be silent", func(m engine.Metrics) bool {
		return len(m.Peers) == 2 && m.Peers[1].Silent.Seconds() > 2
	})); err != nil {
		t.Fatal(err)
	}
	if r := c.report(); r.Ready || r.OneMayFail || !r.Members[2].Silent || r.Members[1].Silent {
		t.Errorf("without node 3, status --json returns %+v", r)
	}
	if _, says := c.ends(exitUsage, "remove", "2"); !strings.Contains(says, "the voters [3] don't answer") {
		t.Errorf("remove says %q", says)
	}
	c.do("remove", "3")
	c.stop(2)
	_, says := c.ends(exitFailed, "status", "--wait", "--timeout", "100ms")
	if !strings.Contains(says, "not every member is ready") {
		t.Errorf("status --wait says %q", says)
	}
}

// TestWrongNodes: add says at once why a node can't become a member, and leaves the members as they
// were.
func TestWrongNodes(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	c.name = "typo"
	c.start(2)
	_, says := c.ends(exitFailed, "add", "2="+c.peer(2))
	if !strings.Contains(says, `belongs to cluster "typo"`) || strings.Contains(says, "gave up") {
		t.Errorf("of a node of another cluster, add says %q", says)
	}
	c.wantMembers("[majority of [1]]")
	if r := c.report(); len(r.Members) != 1 {
		t.Errorf("members are %+v, want node 1 alone", r.Members)
	}
}
