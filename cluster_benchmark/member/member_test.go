package member

import (
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/netio"
)

// TestWays: every kind of read sees every kind of append.
func TestWays(t *testing.T) {
	t.Parallel()
	c := startCluster(t, nil)
	leader, follower := c.leader()
	session, err := follower.OpenSession(longContext(t))
	c.must(err)
	for i, write := range []func(value uint64) (uint32, error){
		func(value uint64) (uint32, error) { return leader.Append(longContext(t), WriteOnLeader, value) },
		func(value uint64) (uint32, error) { return follower.Append(longContext(t), WriteForwarded, value) },
		func(value uint64) (uint32, error) { return session.Append(longContext(t), leader.Client, value) },
		func(value uint64) (uint32, error) { return session.Append(longContext(t), follower.Client, value) },
	} {
		want := uint32(i + 1)
		if place, err := write(uint64(i + 100)); err != nil || place != want {
			t.Fatalf("append %d: place %d, %v", i, place, err)
		}
		for _, read := range []struct {
			of  *running
			way Way
		}{{leader, ReadOnLeader}, {leader, ReadByLease}, {follower, ReadByLease}, {follower, ReadOnFollower}} {
			if got, err := read.of.Length(longContext(t), read.way); err != nil || got != want {
				t.Errorf("%v after append %d: %d, %v", read.way, i, got, err)
			}
		}
		if got, err := follower.Length(longContext(t), ReadStale); err != nil || got > want {
			t.Errorf("stale: %d, %v, want up to %d", got, err, want)
		}
	}
	if got := c.awaitEqualStates().list; !slices.Equal(got, []uint64{100, 101, 102, 103}) {
		t.Errorf("the list is %v", got)
	}
}

// TestManyAtOnce: calls on one connection do not wait for each other, and each gets its own answer.
func TestManyAtOnce(t *testing.T) {
	t.Parallel()
	c := startCluster(t, nil)
	leader, _ := c.leader()
	const clients, each = 100, 100
	places := make([][]uint32, clients)
	var all sync.WaitGroup
	for i := range clients {
		all.Go(func() {
			for j := range each {
				place, err := leader.Append(longContext(t), WriteOnLeader, uint64(i*each+j))
				if err != nil {
					t.Error(err)
					return
				}
				places[i] = append(places[i], place)
			}
		})
	}
	all.Wait()
	list := c.awaitEqualStates().list
	if len(list) != clients*each {
		t.Fatalf("%d values, want %d", len(list), clients*each)
	}
	for i := range places {
		for j, place := range places[i] {
			if list[place-1] != uint64(i*each+j) {
				t.Fatalf("place %d has %d, want %d", place, list[place-1], i*each+j)
			}
		}
	}
}

// TestRestart: a node rebuilds its state from the log or from a snapshot alone, as does a new node.
func TestRestart(t *testing.T) {
	t.Parallel()
	c := startCluster(t, nil)
	write := func(value uint64) {
		leader, _ := c.leader()
		_, err := leader.Append(longContext(t), WriteForwarded, value)
		c.must(err)
	}
	restart := func() {
		before := c.awaitEqualStates()
		for _, n := range c.nodes[1:] {
			n.stop()
		}
		for id, n := range c.nodes[1:] {
			c.nodes[id+1] = start(t, n.cfg)
		}
		if after := c.awaitEqualStates(); written(t, after) != written(t, before) {
			t.Fatalf("%+v after the restart, want %+v", after, before)
		}
	}
	write(1)
	restart()
	write(2)
	c.awaitEqualStates()
	for _, n := range c.nodes[1:] {
		index, err := n.Snapshot(longContext(t))
		c.must(err)
		if stands, err := n.Status(longContext(t)); err != nil || stands.Snapshot != index || index == 0 {
			t.Errorf("%+v after a snapshot at %d, %v", stands, index, err)
		}
	}
	restart()

	cfg := configured(t, 4)
	added := start(t, cfg)
	leader, _ := c.leader()
	c.must(leader.Add(longContext(t), engine.Node{ID: 4, Address: added.cfg.Listen}))
	c.nodes = append(c.nodes, added)
	write(3)
	if s := c.awaitEqualStates(); !slices.Equal(s.list, []uint64{1, 2, 3}) {
		t.Errorf("%+v", s)
	}
	c.must(leader.Remove(longContext(t), 4))
	c.nodes = c.nodes[:4]
	write(4)
	c.awaitEqualStates()
}

// TestTransfer: the chosen node becomes the leader, and a follower names it.
func TestTransfer(t *testing.T) {
	t.Parallel()
	c := startCluster(t, nil)
	leader, follower := c.leader()
	c.must(leader.Transfer(longContext(t), follower.cfg.NodeID))
	stands, err := follower.Status(longContext(t))
	c.must(err)
	if stands.Node != follower.cfg.NodeID || stands.Leader != stands.Node || stands.Role.String() != "leader" || stands.Term == 0 {
		t.Errorf("%+v, want it to lead", stands)
	}
	for _, err := range []error{
		func() error { _, err := leader.Append(longContext(t), WriteOnLeader, 1); return err }(),
		func() error { _, err := leader.Length(longContext(t), ReadOnLeader); return err }(),
	} {
		var e *Error
		if !errors.As(err, &e) || e.Leader != follower.cfg.NodeID || engine.FateOf(err) != engine.FateNotDone || engine.ClassOf(err) != engine.ClassLeader {
			t.Errorf("%v, want it to name node %d", err, follower.cfg.NodeID)
		}
	}
}

// TestSetUp: an invalid configuration is refused before the node starts.
func TestSetUp(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		change func(*Config)
		want   error
	}{
		{func(c *Config) { c.Clients = ":0" }, netio.ErrInsecure},
		{func(c *Config) { c.Listen = ":0" }, netio.ErrInsecure},
	} {
		cfg := configured(t, 1)
		c.change(&cfg)
		if err := Run(t.Context(), cfg); !errors.Is(err, c.want) {
			t.Errorf("%v, want %v", err, c.want)
		}
	}
}

// TestExport: a node writes the state that it serves, and only into a directory of its own.
func TestExport(t *testing.T) {
	t.Parallel()
	n := start(t, configured(t, 1))
	c := &cluster{t, []*running{nil, n}}
	c.must(n.Initialize(longContext(t), engine.Node{ID: 1, Address: n.cfg.Listen}))
	_, err := n.Leader(longContext(t))
	c.must(err)
	_, err = n.Append(longContext(t), WriteForwarded, 7)
	c.must(err)
	dir := filepath.Join(t.TempDir(), "export")
	index, err := n.Export(longContext(t), dir)
	c.must(err)
	export, err := engine.OpenExport(dir)
	c.must(err)
	defer export.Close()
	if s, err := readState(export); err != nil || written(t, s) != written(t, n.state()) || s.applied == 0 || s.applied > uint64(index) {
		t.Errorf("%+v up to %d, %v", s, index, err)
	}
	if _, err := n.Export(longContext(t), dir); engine.ClassOf(err) != engine.ClassRefused {
		t.Errorf("into the same directory again: %v", err)
	}
}

// TestGroups: a node with several groups keeps their states apart, and refuses calls to a group
// that it does not have.
func TestGroups(t *testing.T) {
	t.Parallel()
	c := startCluster(t, func(cfg *Config) { cfg.Groups = 3 })
	c.must(c.nodes[1].Spread(longContext(t)))
	var members []engine.Node
	for _, n := range c.nodes[1:] {
		members = append(members, engine.Node{ID: n.cfg.NodeID, Address: n.cfg.Listen})
	}
	for id := engine.GroupID(2); id <= 3; id++ {
		c.must(c.nodes[id].Group(id).Initialize(longContext(t), members...))
	}
	for id := engine.GroupID(1); id <= 3; id++ {
		to := c.nodes[1].Group(id)
		_, err := to.Leader(longContext(t))
		c.must(err)
		session, err := to.OpenSession(longContext(t))
		c.must(err)
		place, err := session.Append(longContext(t), to, uint64(id))
		if err != nil || place != 1 {
			t.Errorf("group %d: place %d, %v", id, place, err)
		}
		_, err = to.Length(longContext(t), ReadOnFollower)
		c.must(err)
		list, _, err := to.State(longContext(t))
		if err != nil || !slices.Equal(list, []uint64{uint64(id)}) {
			t.Errorf("group %d: %v, %v", id, list, err)
		}
	}
	if _, err := c.nodes[1].Group(4).Append(longContext(t), WriteForwarded, 1); engine.FateOf(err) != engine.FateNotDone {
		t.Errorf("a group that is not there: %v", err)
	}
}
