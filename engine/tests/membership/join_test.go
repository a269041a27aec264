package membership

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/internal/trust"
)

// joining is a number of nodes that are all started in the same way.
type joining struct {
	t      *testing.T
	dir    string
	site   *site.Site
	listen []string // the addresses of all nodes
	join   []string // those that the next one to start is given
	expect int
	nodes  []*engine.Raft // by address
	sms    []*testbed.Register
	adjust func(i int, cfg *engine.Config)
}

func newJoining(t *testing.T, addresses, expect int) *joining {
	listen := loopback.Addresses(t, addresses)
	j := &joining{t: t, dir: t.TempDir(), site: site.New(t, testbed.Nearby), listen: listen, join: listen, expect: expect,
		nodes: make([]*engine.Raft, addresses), sms: make([]*testbed.Register, addresses)}
	t.Cleanup(func() {
		for i := range j.nodes {
			j.stop(i)
		}
	})
	return j
}

func (j *joining) data(i int) string { return filepath.Join(j.dir, fmt.Sprint(i)) }

func (j *joining) config(i int) engine.Config {
	cfg := engine.Config{ClusterID: "test", Dir: j.data(i), Listen: j.listen[i], Join: j.join, JoinExpect: j.expect, HeartbeatInterval: 25 * time.Millisecond,
		Logger: slog.New(slog.NewTextHandler(j.t.Output(), nil)).With("node", i)}
	testbed.ShortTimeouts(&cfg)
	if j.adjust != nil {
		j.adjust(i, &cfg)
	}
	return cfg
}

// machine returns the machine that has the address of a configuration.
func (j *joining) machine(cfg engine.Config) *site.Machine {
	return j.site.Machine(engine.NodeID(slices.Index(j.listen, cfg.Listen) + 1))
}

func (j *joining) open(cfg engine.Config, sm engine.StateMachine) (*engine.Raft, error) {
	return testbed.OpenOn(j.machine(cfg), cfg, sm)
}

func (j *joining) start(i int) *engine.Raft {
	j.t.Helper()
	j.sms[i] = testbed.NewRegister()
	r, err := j.open(j.config(i), j.sms[i])
	if err != nil {
		j.t.Fatal(err)
	}
	j.nodes[i] = r
	return r
}

// found starts a cluster of one node.
func (j *joining) found(i int) {
	j.t.Helper()
	r := j.start(i)
	if err := r.Initialize(j.t.Context(), engine.NewMembership(engine.Node{ID: r.NodeID(), Address: r.Addr()})); err != nil {
		j.t.Fatal(err)
	}
	j.await()
}

func (j *joining) stop(i int) {
	j.t.Helper()
	if j.nodes[i] != nil {
		if err := j.nodes[i].Close(); err != nil {
			j.t.Errorf("closing node %d: %v", i, err)
		}
		j.nodes[i] = nil
	}
}

// lose stops a node and deletes its directory.
func (j *joining) lose(i int) {
	j.t.Helper()
	j.stop(i)
	if err := os.RemoveAll(j.data(i)); err != nil {
		j.t.Fatal(err)
	}
}

// await waits until all running nodes agree that exactly they are the voters.
func (j *joining) await() {
	j.t.Helper()
	ctx, cancel := context.WithTimeout(j.t.Context(), 20*time.Second)
	defer cancel()
	var ids []engine.NodeID
	for _, r := range j.nodes {
		if r != nil {
			ids = append(ids, r.NodeID())
		}
	}
	slices.Sort(ids)
	for _, r := range j.nodes {
		if r == nil {
			continue
		}
		if _, err := r.WaitLeader(ctx); err != nil {
			j.t.Fatal(err)
		}
		if _, err := r.Wait(ctx, engine.When(fmt.Sprint("the voters to be ", ids), func(engine.Metrics) bool {
			m := r.Membership()
			return m.Committed && !m.Transient && len(m.Nodes) == len(ids) && slices.Equal(m.Configs[0].Voters, ids)
		})); err != nil {
			j.t.Fatalf("%v; the membership is %+v", err, r.Membership())
		}
	}
}

// TestJoin: the same start forms a cluster, brings nodes back, adds new ones, and replaces one that
// lost its disk under load.
func TestJoin(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		j := newJoining(t, 5, 3)
		j.join = j.listen[:3]
		for i := range 3 {
			j.start(i)
		}
		j.await()
		id := j.nodes[1].NodeID()
		j.stop(1)
		if again := j.start(1); again.NodeID() != id {
			t.Errorf("node %d comes back as %d", id, again.NodeID())
		}
		j.await()

		j.join = j.listen
		j.start(3)
		j.start(4)
		j.await()

		written, stopped := j.write()
		lost := j.nodes[2].NodeID()
		j.lose(2)
		if again := j.start(2); again.NodeID() == lost {
			t.Errorf("a node without a disk has its old ID %d", lost)
		}
		j.await()
		stopped()
		for i := range j.nodes {
			j.sms[i].Await(t, int(written.Load()))
		}
	})
}

// TestJoinWithoutAFixedAddress: a node that lost its disk moves again before it is a voter, and its
// leader is restarted meanwhile. It still takes its old place, whether it had received the log at
// the first address or not.
func TestJoinWithoutAFixedAddress(t *testing.T) {
	t.Parallel()
	for _, reached := range []bool{false, true} {
		testbed.RunVirtually(t, fmt.Sprint("reached ", reached), func(t *testing.T) {
			j := newJoining(t, 3, 3)
			for i := range 3 {
				j.start(i)
			}
			j.await()
			old := j.listen[2]
			j.lose(2)
			if !reached {
				j.listen[2] = loopback.Address(t)
				j.adjust = func(_ int, cfg *engine.Config) { cfg.Advertise = old }
			}
			id := j.start(2).NodeID()
			if reached {
				testbed.Until(t, "the learner to receive the log", func() bool {
					m := j.nodes[2].Membership()
					return has(m, id)
				})
			} else {
				j.says(2, "the log of its cluster from the leader")
			}
			j.stop(2)
			j.adjust = nil
			for i := range 2 {
				if testbed.Leads(j.nodes[i]) {
					j.stop(i)
					j.start(i)
					break
				}
			}
			j.listen[2] = loopback.Address(t)
			j.start(2)
			j.await()
		})
	}
}

// says waits until a node without a cluster reports that it waits for something.
func (j *joining) says(i int, part string) {
	j.t.Helper()
	testbed.Until(j.t, fmt.Sprintf("node %d to say %q", i, part), func() bool { return strings.Contains(j.nodes[i].Ready(j.t.Context()).Error(), part) })
}

// change changes the membership through the leader.
func (j *joining) change(changes ...engine.Change) {
	j.t.Helper()
	testbed.Until(j.t, "the membership to be changed", func() bool {
		return slices.ContainsFunc(j.nodes, func(r *engine.Raft) bool {
			if r == nil {
				return false
			}
			_, err := r.ChangeMembership(j.t.Context(), changes...)
			return err == nil
		})
	})
}

// TestJoinWithNewAddresses: after a full restart at other addresses, the members find each other by
// Join.
func TestJoinWithNewAddresses(t *testing.T) {
	t.Parallel()
	for name, move := range map[string]func(t *testing.T, old []string) []string{
		"new":     func(t *testing.T, old []string) []string { return loopback.Addresses(t, len(old)) },
		"swapped": func(_ *testing.T, old []string) []string { return append(slices.Clone(old[1:]), old[0]) },
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			j := newJoining(t, 3, 3)
			for i := range 3 {
				j.start(i)
			}
			j.await()
			for i := range 3 {
				j.stop(i)
			}
			j.listen = move(t, j.listen)
			j.join = j.listen
			for i := range 3 {
				j.start(i)
			}
			j.await()
			for i := range 3 { // each one hears the others
				testbed.Until(t, "a write", func() bool { // on a busy machine the leader may change
					_, err := j.nodes[i].Submit(t.Context(), engine.Proposal{Data: []byte("x"), Forward: true})
					return err == nil
				})
			}
		})
	}
}

// TestJoinWithOneCertificate: all nodes may have the same one, which names only the cluster. A node
// with that of another authority gets no place.
func TestJoinWithOneCertificate(t *testing.T) { testbed.Virtually(t, testJoinWithOneCertificate) }

func testJoinWithOneCertificate(t *testing.T) {
	named := func(authority *trust.Authority) *engine.TLS {
		issued, err := authority.Issue("test", 1, func(c *x509.Certificate) { c.URIs = []*url.URL{trust.AnyName("x", "test")} })
		if err != nil {
			t.Fatal(err)
		}
		s, err := issued.Write(t.TempDir(), "node", authority)
		if err != nil {
			t.Fatal(err)
		}
		return &engine.TLS{Certificate: s.Certificate, Key: s.Key, Authorities: s.Authorities}
	}
	ours, other := authority(t, "ours"), authority(t, "other")
	j := newJoining(t, 4, 3)
	j.join = j.listen[:3]
	j.adjust = func(i int, cfg *engine.Config) { cfg.TLS = named([]*trust.Authority{ours, ours, ours, other}[i]) }
	for i := range 3 {
		j.start(i)
	}
	j.await()
	j.lose(1)
	j.start(1)
	j.await()
	j.start(3)
	j.says(3, "certificate")
	if m := j.nodes[0].Membership(); len(m.Nodes) != 3 {
		t.Errorf("the members are %+v", m.Nodes)
	}
}

// TestJoinAfterTheOthersMoved: the first node to create the cluster finds the other ones, though
// they have moved since they agreed.
func TestJoinAfterTheOthersMoved(t *testing.T) { testbed.Virtually(t, testJoinAfterTheOthersMoved) }

func testJoinAfterTheOthersMoved(t *testing.T) {
	j := newJoining(t, 3, 0)
	var agreed []engine.Node
	for i := range 3 {
		r := j.start(i)
		agreed = append(agreed, engine.Node{ID: r.NodeID(), Address: loopback.Address(t)})
	}
	agreed[0].Address = j.listen[0]
	slices.SortFunc(agreed, func(a, b engine.Node) int { return cmp.Compare(a.ID, b.ID) })
	if err := j.nodes[0].Initialize(t.Context(), engine.NewMembership(agreed...)); err != nil {
		t.Fatal(err)
	}
	j.await()
}

// TestJoinBeforeItIsReached: a node may move after the leader has added it, and is reached at the
// new address. If it is removed instead, it does not join again.
func TestJoinBeforeItIsReached(t *testing.T) { testbed.Virtually(t, testJoinBeforeItIsReached) }

func testJoinBeforeItIsReached(t *testing.T) {
	j := newJoining(t, 3, 1)
	j.join = j.listen[:1]
	j.found(0)

	nowhere := loopback.Address(t)
	j.adjust = func(_ int, cfg *engine.Config) { cfg.Advertise = nowhere }
	moved := j.start(1).NodeID()
	j.says(1, "the log of its cluster from the leader")
	j.stop(1)
	j.adjust = nil
	if id := j.start(1).NodeID(); id != moved {
		t.Errorf("node %d comes back as %d", moved, id)
	}
	j.await()

	j.adjust = func(_ int, cfg *engine.Config) { cfg.Advertise = nowhere }
	removed := j.start(2).NodeID()
	j.says(2, "the log of its cluster from the leader")
	j.change(engine.Remove(removed))
	j.says(2, "it was removed from its cluster before it had received anything")
	j.stop(2)
	j.start(2)
	j.says(2, "it was removed from its cluster before it had received anything")
	if m := j.nodes[0].Membership(); has(m, removed) {
		t.Error("it was added again")
	}
}

// TestJoinAtNodesWithoutJoin: they tell a member to wait for its log, and refuse one with
// another disk.
func TestJoinAtNodesWithoutJoin(t *testing.T) { testbed.Virtually(t, testJoinAtNodesWithoutJoin) }

func testJoinAtNodesWithoutJoin(t *testing.T) {
	j := newJoining(t, 2, 0)
	j.adjust = func(_ int, cfg *engine.Config) { cfg.NodeID, cfg.Join = 1, nil }
	first := engine.Node{ID: 1, Address: j.start(0).Addr()}
	if err := j.nodes[0].Initialize(t.Context(), engine.NewMembership(first)); err != nil {
		t.Fatal(err)
	}
	j.adjust = func(_ int, cfg *engine.Config) { cfg.NodeID, cfg.Join = 2, j.listen[:1] }
	j.start(1)
	j.says(1, "does not accept new nodes")
	j.change(engine.AddLearner(engine.Node{ID: 2, Address: loopback.Address(t)}))
	j.says(1, "the log of its cluster from the leader")

	j.lose(1)
	j.change(engine.AddLearner(engine.Node{ID: 3, Address: loopback.Address(t), Incarnation: engine.Incarnation{1}}))
	j.adjust = func(_ int, cfg *engine.Config) { cfg.NodeID, cfg.Join = 3, j.listen[:1] }
	j.start(1)
	j.says(1, "does not accept new nodes")
}

// TestJoinAfterAnotherCluster: a node was added to a cluster that is gone, and received nothing
// there. The next cluster of that name doesn't say that it was removed.
func TestJoinAfterAnotherCluster(t *testing.T) { testbed.Virtually(t, testJoinAfterAnotherCluster) }

func testJoinAfterAnotherCluster(t *testing.T) {
	j := newJoining(t, 2, 1)
	j.join = j.listen[:1]
	j.found(0)
	j.adjust = func(_ int, cfg *engine.Config) { cfg.Advertise = loopback.Address(t) }
	j.start(1)
	j.says(1, "the log of its cluster from the leader")
	j.stop(1)
	j.lose(0)
	j.adjust = nil
	j.found(0)
	j.start(1)
	j.says(1, `belongs to another cluster named "test"`)
	j.lose(1)
	j.start(1)
	j.await()
}

// TestJoinAsLostLearner: a machine that was made a learner stays one after it has lost its disk.
func TestJoinAsLostLearner(t *testing.T) { testbed.Virtually(t, testJoinAsLostLearner) }

func testJoinAsLostLearner(t *testing.T) {
	j := newJoining(t, 2, 1)
	j.join = j.listen[:1]
	j.found(0)
	lost := j.start(1).NodeID()
	j.await()
	j.change(engine.Demote(lost))
	j.lose(1)
	id := j.start(1).NodeID()
	testbed.Until(t, "the learner to be replaced", func() bool {
		m := j.nodes[0].Membership()
		return has(m, id) && !has(m, lost)
	})
	if _, err := j.nodes[1].WaitLeader(t.Context()); err != nil {
		t.Fatal(err)
	}
	m := j.nodes[0].Membership()
	if n, _ := m.Node(id); n.Promote || m.IsVoter(id) {
		t.Errorf("it comes back as %+v, want a learner", n)
	}
}

// TestJoinSaysWhatIsWrong: nodes that are configured differently form nothing, and say why.
func TestJoinSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		adjust func(i int, cfg *engine.Config)
		says   string
	}{
		"a node has no name": {func(_ int, cfg *engine.Config) { cfg.JoinExpect = 3 }, "doesn't name 3 to 64 nodes"},
		"one name for all": {func(_ int, cfg *engine.Config) {
			_, port, _ := net.SplitHostPort(cfg.Join[0])
			cfg.Join = []string{net.JoinHostPort("localhost", port)}
		}, "doesn't name 2 to 64 nodes, each by an entry of its own"},
		"no JoinExpect":   {func(_ int, cfg *engine.Config) { cfg.JoinExpect = 0 }, "it begins none itself, because its JoinExpect is 0"},
		"other ClusterID": {func(i int, cfg *engine.Config) { cfg.ClusterID = fmt.Sprint("test", i) }, `belongs to cluster "test1", want "test0"`},
		"no Join there": {func(i int, cfg *engine.Config) {
			if i == 1 {
				cfg.NodeID, cfg.Join, cfg.JoinExpect = 1, nil, 0
			}
		}, "node 1 does not accept new nodes, because its Config.Join is not set"},
		"same address": {func(i int, cfg *engine.Config) { cfg.Advertise = "127.0.0.1:1" }, "both have the address 127.0.0.1:1"},
		"same NodeID":  {func(_ int, cfg *engine.Config) { cfg.NodeID = 7 }, "have the same ID, 7"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newJoining(t, 2, 2)
			j.adjust = c.adjust
			j.start(0)
			j.start(1)
			j.says(0, c.says)
		})
	}
}

// TestLeaderWithoutJoinRefusesNoMember: the learner asks before its log arrives, which a wrong
// address ensures here.
func TestLeaderWithoutJoinRefusesNoMember(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		j := newJoining(t, 3, 0)
		j.adjust = func(i int, cfg *engine.Config) {
			cfg.NodeID, cfg.Join = engine.NodeID(i+1), j.listen[:i]
		}
		j.found(0)
		j.change(engine.AddLearner(engine.Node{ID: 2, Address: j.listen[2]}))
		j.start(1)
		j.says(1, "the log of its cluster from the leader")
	})
}

// TestJoinAfterAddressIsCorrected: nodes that were given the same address form no cluster, or join
// none, until it is corrected. Each one says so.
func TestJoinAfterAddressIsCorrected(t *testing.T) {
	testbed.Virtually(t, testJoinAfterAddressIsCorrected)
}

func testJoinAfterAddressIsCorrected(t *testing.T) {
	j := newJoining(t, 4, 3)
	j.join = j.listen[:3]
	copied := func(_ int, cfg *engine.Config) { cfg.Advertise = j.listen[1] }
	j.start(0)
	j.start(1)
	j.adjust = copied
	j.start(2)
	for i := range 3 {
		j.says(i, "both have the address "+j.listen[1])
	}
	j.stop(2)
	j.adjust = nil
	j.start(2)
	j.await()

	j.adjust = copied
	j.start(3)
	j.says(3, fmt.Sprintf("member %d answers at %s, too", j.nodes[1].NodeID(), j.listen[1]))
	j.stop(3)
	j.adjust = nil
	j.start(3)
	j.await()
}

// TestCallsWhileANodeJoins say what it waits for. Reads wait, too.
func TestCallsWhileANodeJoins(t *testing.T) { testbed.Virtually(t, testCallsWhileANodeJoins) }

func testCallsWhileANodeJoins(t *testing.T) {
	r := newJoining(t, 2, 2).start(0)
	for name, call := range map[string]func(context.Context) error{
		"Propose":            func(ctx context.Context) error { return testbed.Err(r.Propose(ctx, nil)) },
		"Submit":             func(ctx context.Context) error { return testbed.Err(r.Submit(ctx, engine.Proposal{Forward: true})) },
		"ChangeMembership":   func(ctx context.Context) error { return testbed.Err(r.ChangeMembership(ctx, engine.Remove(1))) },
		"EnsureLinearizable": func(ctx context.Context) error { return testbed.Err(r.EnsureLinearizable(ctx)) },
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		if err := call(ctx); err == nil || !strings.Contains(err.Error(), "it waits for ") {
			t.Errorf("%s: %v, want what the node waits for", name, err)
		}
		cancel()
	}
}

// TestJoinByOneName: all nodes know one address. The node there loses its disk: it begins no
// cluster of its own, but joins the one that looks for it.
func TestJoinByOneName(t *testing.T) { testbed.Virtually(t, testJoinByOneName) }

func testJoinByOneName(t *testing.T) {
	j := newJoining(t, 3, 1)
	j.join = j.listen[:1]
	j.start(0)
	j.says(0, "call Initialize on one node")
	j.stop(0)
	j.found(0)
	j.start(1)
	j.start(2)
	j.await()
	j.lose(0)
	j.start(0)
	j.await()
}

// TestHostsJoin: hosts form the groups that they open, and one without its disk gets back those
// that it had. A group may be on some of them only, and a host may return to one that it has left.
func TestHostsJoin(t *testing.T) { testbed.Virtually(t, testHostsJoin) }

func testHostsJoin(t *testing.T) {
	dir, listen := t.TempDir(), loopback.Addresses(t, 4)
	s := site.New(t, testbed.Nearby)
	hosts := make([]*engine.Host, len(listen))
	data := func(i int) string { return filepath.Join(dir, fmt.Sprint(i)) }
	start := func(i int) {
		t.Helper()
		cfg := engine.Config{ClusterID: "test", Dir: data(i), Listen: listen[i], Join: listen, JoinExpect: 3}
		var err error
		if hosts[i], err = testbed.OpenHostOn(s.Machine(engine.NodeID(i+1)), cfg); err != nil {
			t.Fatal(err)
		}
	}
	open := func(i int, group engine.GroupID) {
		t.Helper()
		if _, err := hosts[i].Open(group, engine.GroupConfig{}, testbed.NewRegister()); err != nil {
			t.Fatal(err)
		}
	}
	await := func(group engine.GroupID, on ...int) {
		t.Helper()
		j := joining{t: t}
		for _, i := range on {
			r, _ := hosts[i].Group(group)
			j.nodes = append(j.nodes, r)
		}
		j.await()
	}
	for i := range hosts {
		start(i)
		defer func() { _ = hosts[i].Close() }()
	}
	for i := range hosts[:3] {
		open(i, 1)
		open(i+1, 7)
	}
	await(1, 0, 1, 2)
	await(7, 1, 2, 3)

	lost := hosts[1].NodeID()
	if err := errors.Join(hosts[1].Close(), os.RemoveAll(data(1))); err != nil {
		t.Fatal(err)
	}
	start(1)
	if hosts[1].NodeID() == lost {
		t.Errorf("a host without a disk has its old ID %d", lost)
	}
	open(1, 1)
	open(1, 7)
	await(1, 0, 1, 2)
	await(7, 1, 2, 3)

	j := joining{t: t}
	for i := range hosts[1:] {
		r, _ := hosts[i+1].Group(7)
		j.nodes = append(j.nodes, r)
	}
	j.change(engine.Remove(hosts[3].NodeID()))
	testbed.Until(t, "the host to leave the group", func() bool { return hosts[3].Remove(t.Context(), 7) == nil })
	await(7, 1, 2)
	open(3, 7)
	await(7, 1, 2, 3)
}

// write writes through node 0 until the returned function is called.
func (j *joining) write() (written *atomic.Int64, end func()) {
	ctx, cancel := context.WithCancel(j.t.Context())
	written, done := new(atomic.Int64), make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			if _, err := j.nodes[0].Submit(ctx, engine.Proposal{Data: []byte("x"), Forward: true}); err == nil {
				written.Add(1)
			}
		}
	}()
	return written, func() {
		cancel()
		<-done
	}
}

// TestJoinAsLearner: a learner stays one, also at the address of a lost voter and when its program
// no longer has the setting.
func TestJoinAsLearner(t *testing.T) { testbed.Virtually(t, testJoinAsLearner) }

func testJoinAsLearner(t *testing.T) {
	j := newJoining(t, 4, 0)
	j.found(0)
	j.start(1)
	j.start(2)
	j.await()
	j.lose(2)
	j.adjust = func(_ int, cfg *engine.Config) { cfg.JoinAsLearner = true }
	if _, err := j.start(2).WaitLeader(t.Context()); err != nil {
		t.Fatal(err)
	}
	j.stop(2)
	j.adjust = nil
	learner, voter := j.start(2), j.start(3)
	testbed.Until(t, "a later node to become a voter", func() bool {
		m := learner.Membership()
		return m.IsVoter(voter.NodeID())
	})
	m := learner.Membership()
	if n, member := m.Node(learner.NodeID()); !member || n.Promote || m.IsVoter(n.ID) || len(m.Nodes) != 5 {
		t.Errorf("the membership is %+v, want node %d as a learner beside four voters", m, learner.NodeID())
	}

	for want, change := range map[string]func(*engine.Config){
		"without Join":         func(cfg *engine.Config) { cfg.NodeID, cfg.Join = 9, nil },
		"0 with JoinAsLearner": func(cfg *engine.Config) { cfg.JoinExpect = 3 },
		"for a witness":        func(cfg *engine.Config) { cfg.Witness = true },
	} {
		cfg := j.config(0)
		cfg.Dir, cfg.JoinAsLearner = t.TempDir(), true
		change(&cfg)
		if _, err := engine.Open(cfg, testbed.NewRegister()); !errors.As(err, new(*engine.ConfigError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("Open returns %v, want %q", err, want)
		}
	}
}

// TestNodeWithoutAnAddressTakesItsOwn, whether its first peer joins or is added.
func TestNodeWithoutAnAddressTakesItsOwn(t *testing.T) {
	testbed.Virtually(t, testNodeWithoutAnAddressTakesItsOwn)
}

func testNodeWithoutAnAddressTakesItsOwn(t *testing.T) {
	for _, joins := range []bool{true, false} {
		j := newJoining(t, 2, 0)
		if !joins {
			j.adjust = func(i int, cfg *engine.Config) { cfg.NodeID, cfg.Join = engine.NodeID(i+1), nil }
		}
		first := j.start(0)
		if err := first.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: first.NodeID()})); err != nil {
			t.Fatal(err)
		}
		j.await()
		second := j.start(1)
		if !joins {
			j.change(engine.AddVoter(engine.Node{ID: 2, Address: second.Addr()}))
		}
		j.await()
		m := second.Membership()
		if n, _ := m.Node(first.NodeID()); n.Address != first.Addr() {
			t.Errorf("the first node has the address %q, want %q", n.Address, first.Addr())
		}
	}
}
