package hashicorp

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var stores = Program{
	NewFSM: func() (raft.FSM, error) { return newStore(), nil },
	Digest: func(fsm raft.FSM) (string, error) {
		return fmt.Sprint(fsm.(interface{ all() map[string]versioned }).all()), nil
	},
}

// oldNode is a node of hashicorp/raft, with its files and a TCP transport.
type oldNode struct {
	*raft.Raft
	dir   string
	store *store
	stop  func()
}

func startOldCluster(t *testing.T, newTransport func(node int) *raft.NetworkTransport) (nodes []*oldNode) {
	var servers []raft.Server
	for id := range 3 {
		n := &oldNode{dir: t.TempDir(), store: newStore()}
		cfg := raft.DefaultConfig()
		cfg.LocalID, cfg.LogOutput, cfg.TrailingLogs = raft.ServerID(fmt.Sprint(id)), io.Discard, 10
		logs, err := raftboltdb.NewBoltStore(filepath.Join(n.dir, "raft.db"))
		check(t, err)
		snapshots, err := raft.NewFileSnapshotStore(n.dir, 2, io.Discard)
		check(t, err)
		transport := newTransport(id)
		n.Raft, err = raft.NewRaft(cfg, n.store, logs, logs, snapshots, transport)
		check(t, err)
		n.stop = func() { check(t, errors.Join(n.Shutdown().Error(), logs.Close())) }
		t.Cleanup(n.stop)
		nodes, servers = append(nodes, n), append(servers, raft.Server{ID: cfg.LocalID, Address: transport.LocalAddr()})
	}
	check(t, nodes[0].BootstrapCluster(raft.Configuration{Servers: servers}).Error())
	return nodes
}

// until repeats an attempt until it succeeds.
func until(t *testing.T, attempt func() error) {
	t.Helper()
	timeout, tick := time.After(2*time.Minute), time.Tick(10*time.Millisecond)
	for err := attempt(); err != nil; err = attempt() {
		select {
		case <-tick:
		case <-timeout:
			t.Fatal(err)
		}
	}
}

// atLeader returns the node at which a call has succeeded.
func atLeader[N any](t *testing.T, nodes []N, call func(N) error) (leader N) {
	t.Helper()
	until(t, func() (err error) {
		for _, leader = range nodes {
			if err = call(leader); err == nil {
				break
			}
		}
		return err
	})
	return leader
}

// fillOldCluster returns the last leader of a stopped cluster, whose state is partly in a snapshot
// and partly in the log, and the directories of all nodes.
func fillOldCluster(t *testing.T, newTransport func(node int) *raft.NetworkTransport) (_ *oldNode, dirs []string) {
	nodes := startOldCluster(t, newTransport)
	write := func(from, to int) {
		for i := from; i < to; i++ {
			atLeader(t, nodes, func(n *oldNode) error { return n.Apply(fmt.Appendf(nil, "key%d=%d", i%50, i), 0).Error() })
		}
	}
	write(0, 60)
	for _, n := range nodes {
		until(t, func() error {
			if len(n.store.all()) < 50 {
				return errors.New("the node is behind")
			}
			return n.Snapshot().Error()
		})
	}
	write(60, 80)
	leader := atLeader(t, nodes, func(n *oldNode) error { return n.Barrier(0).Error() })
	if err := Import(newConfig(t, loopback.Addresses(t, 1), 0), stores, leader.dir); err == nil || !strings.Contains(err.Error(), "must be stopped") {
		t.Errorf("the import of a running node returns %v", err)
	}
	for _, n := range nodes {
		n.stop()
		dirs = append(dirs, n.dir)
	}
	return leader, dirs
}

func newConfig(t *testing.T, addresses []string, i int) engine.Config {
	return engine.Config{ClusterID: "store", Dir: t.TempDir(), Listen: addresses[i], Join: addresses}
}

type newNode struct {
	*engine.Raft
	machine *Machine
	store   *store
}

func TestMoveACluster(t *testing.T) {
	old, dirs := fillOldCluster(t, func(int) *raft.NetworkTransport {
		transport, err := raft.NewTCPTransport("127.0.0.1:0", nil, 2, time.Minute, io.Discard)
		check(t, err)
		return transport
	})
	want := old.store.all()

	addresses := loopback.Addresses(t, 3)
	var nodes []newNode
	for i := range addresses {
		cfg := newConfig(t, addresses, i)
		if i == 0 {
			check(t, Import(cfg, stores, dirs...))
		}
		nodes = append(nodes, open(t, cfg))
	}
	waitForVoters(t, nodes)
	check(t, nodes[0].Close())

	var response any
	var index uint64
	leader := atLeader(t, nodes[1:], func(n newNode) (err error) {
		response, index, err = n.machine.Propose(t.Context(), n.Raft, []byte("key29=new"))
		return err
	})
	previous, _ := response.(versioned)
	if repeated := previous.Value == "new"; (!repeated && previous != want["key29"]) || index <= old.LastIndex() {
		t.Errorf("the write at %d responds %+v, want %+v, and an index above %d", index, response, want["key29"], old.LastIndex())
	}
	want["key29"] = versioned{"new", index}
	for _, n := range nodes[1:] {
		until(t, func() error { _, err := n.EnsureLinearizable(t.Context()); return err })
		if got := n.store.all(); !maps.Equal(got, want) || len(got) != 50 {
			t.Errorf("node %d has %v, want %v", n.NodeID(), got, want)
		}
	}
	if response, _, err := leader.machine.Propose(t.Context(), leader.Raft, []byte("nonsense")); err == nil && fmt.Sprint(response) != `"nonsense" has no =` {
		t.Errorf("the response is %v, want the error of the FSM", response)
	}

	check(t, os.RemoveAll(filepath.Join(old.dir, "snapshots")))
	if err := Import(newConfig(t, addresses, 0), stores, old.dir); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("the import without the snapshots returns %v, want that entries are missing", err)
	}
}

func TestDamagedDatabase(t *testing.T) {
	page := int64(os.Getpagesize())
	for size, want := range map[int64]string{4 * page: "want at least", 100: "can't be read", 0: "can't be read"} {
		dir := t.TempDir()
		check(t, writeOldNode(dir))
		check(t, os.Truncate(filepath.Join(dir, "raft.db"), size))
		if err := Import(newConfig(t, loopback.Addresses(t, 1), 0), stores, dir); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %d bytes: %v, want %q", size, err, want)
		}
	}
}

// forgetful is an FSM that relies on files of its own, so its snapshots have no state.
type forgetful struct{ *store }

func (forgetful) Snapshot() (raft.FSMSnapshot, error) { return frozen{}, nil }

func TestImportProvesTheRoundTrip(t *testing.T) {
	old, shared := t.TempDir(), newStore()
	check(t, writeOldNode(old))
	for want, newFSM := range map[string]func() (raft.FSM, error){
		"Persist must write": func() (raft.FSM, error) { return forgetful{newStore()}, nil },
		"must not share":     func() (raft.FSM, error) { return forgetful{shared}, nil },
	} {
		cfg := newConfig(t, loopback.Addresses(t, 1), 0)
		err := Import(cfg, Program{NewFSM: newFSM, Digest: stores.Digest}, old)
		if left, _ := os.ReadDir(cfg.Dir); err == nil || !strings.Contains(err.Error(), want) || len(left) > 0 {
			t.Errorf("Import returns %v and leaves %d files, want %q and none", err, len(left), want)
		}
	}
}

func TestImportNeedsEnoughNodes(t *testing.T) {
	voters := raft.Configuration{Servers: []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "c"}}}
	withLearner := raft.Configuration{Servers: append(voters.Clone().Servers, raft.Server{ID: "d", Suffrage: raft.Nonvoter})}
	inLog := func(data []byte) Stores {
		logs := raft.NewInmemStore()
		check(t, logs.StoreLogs([]*raft.Log{
			{Term: 1, Index: 1, Type: raft.LogConfiguration, Data: data},
			{Term: 1, Index: 2, Data: []byte("colour=blue")},
		}))
		return Stores{"log", logs, raft.NewInmemSnapshotStore()}
	}
	snapshots := raft.NewInmemSnapshotStore()
	_, transport := raft.NewInmemTransport("")
	sink, err := snapshots.Create(raft.SnapshotVersionMax, 8, 2, voters, 1, transport)
	check(t, err)
	check(t, frozen{}.Persist(sink))
	for name, c := range map[string]struct {
		node       Stores
		given      int
		acceptLoss bool
		want       string
	}{
		"one of three":          {node: inLog(raft.EncodeConfiguration(voters)), given: 1, want: "want that of at least 2"},
		"members in a snapshot": {node: Stores{"snapshot", raft.NewInmemStore(), snapshots}, given: 1, want: "want that of at least 2"},
		"one may be a learner":  {node: inLog(raft.EncodeConfiguration(withLearner)), given: 2, want: "want that of at least 3"},
		"damaged":               {node: inLog([]byte{0xc1}), given: 3, want: "entry 1 is damaged"},
		"two of three":          {node: inLog(raft.EncodeConfiguration(voters)), given: 2, want: "<nil>"},
		"the loss is accepted":  {node: inLog(raft.EncodeConfiguration(voters)), given: 1, acceptLoss: true, want: "<nil>"},
	} {
		p := stores
		p.AcceptLoss = c.acceptLoss
		err := ImportStores(newConfig(t, loopback.Addresses(t, 1), 0), p, slices.Repeat([]Stores{c.node}, c.given)...)
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
	old := t.TempDir()
	check(t, writeOldNode(old))
	if err := Import(newConfig(t, loopback.Addresses(t, 1), 0), stores, old, old+"/"); err == nil || !strings.Contains(err.Error(), "twice") {
		t.Errorf("with one directory for two nodes, Import returns %v", err)
	}
}

func TestNewestLogIsChosen(t *testing.T) {
	node := func(name string, term, index uint64) Stores {
		logs := raft.NewInmemStore()
		check(t, logs.StoreLog(&raft.Log{Term: term, Index: index}))
		return Stores{name, logs, raft.NewInmemSnapshotStore()}
	}
	installed := node("installed a snapshot", 1, 2)
	_, transport := raft.NewInmemTransport("")
	_, err := installed.Snapshots.(raft.SnapshotStore).Create(raft.SnapshotVersionMax, 8, 2, raft.Configuration{}, 1, transport)
	check(t, err)
	ascending := []Stores{node("deposed", 1, 99), node("behind", 2, 7), installed, node("leader", 2, 9)}
	for n := 1; n <= len(ascending); n++ {
		nodes := slices.Clone(ascending[:n])
		for range 2 {
			if best, err := newest(nodes); err != nil || best.Name != ascending[n-1].Name {
				t.Errorf("it chooses %q, %v, want %q", best.Name, err, ascending[n-1].Name)
			}
			slices.Reverse(nodes)
		}
	}
	if _, err := newest(nil); err == nil {
		t.Error("no nodes are accepted")
	}
}

// TestOldDirectoryIsOnlyRead compares a time, because permissions don't stop root.
func TestOldDirectoryIsOnlyRead(t *testing.T) {
	old, past := t.TempDir(), time.Unix(1e9, 0)
	check(t, writeOldNode(old))
	folder := filepath.Join(old, "snapshots")
	check(t, os.Chtimes(folder, past, past))
	check(t, Import(newConfig(t, loopback.Addresses(t, 1), 0), stores, old))
	info, err := os.Stat(folder)
	check(t, err)
	if !info.ModTime().Equal(past) {
		t.Errorf("%s was written to", folder)
	}

	states, _ := filepath.Glob(filepath.Join(folder, "*", "state.bin"))
	check(t, os.WriteFile(states[0], []byte("null"), 0o600))
	if err := Import(newConfig(t, loopback.Addresses(t, 1), 0), stores, old); err == nil || !strings.Contains(err.Error(), "checksum") {
		t.Errorf("with a damaged snapshot, Import returns %v", err)
	}
}
