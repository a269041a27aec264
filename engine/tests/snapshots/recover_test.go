package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// recovered creates a new cluster from one stopped node of c, and opens its first node with ID 1,
// whatever the old one's was. machines provides its state machines.
func recovered(c *testbed.Cluster, from codec.NodeID, machines testbed.Options) *testbed.Cluster {
	c.T.Helper()
	machines.TCP, machines.Nodes = true, 3
	machines.Adjust = func(cfg *engine.Config) {
		c.Kind.Adjust(cfg)
		cfg.ClusterID = "recovered"
	}
	r := testbed.New(c.T, machines)
	cfg := c.Configs[from]
	cfg.NodeID, cfg.ClusterID, cfg.Dir = 1, "recovered", filepath.Join(r.Dir, "1")
	r.Configs[1] = cfg
	if err := engine.Recover(cfg, engine.StoppedNode{Dir: c.Configs[from].Dir}, cfg.Listen); err != nil {
		c.T.Fatal(err)
	}
	r.Open(1)
	r.Elect(1)
	return r
}

// join adds new nodes as voters.
func join(c *testbed.Cluster, ids ...codec.NodeID) {
	c.T.Helper()
	var changes []engine.Change
	for _, id := range ids {
		changes = append(changes, engine.AddVoter(c.Add(id)))
	}
	if _, err := c.Leader().ChangeMembership(c.T.Context(), changes...); err != nil {
		c.T.Fatal(err)
	}
}

// TestRecoverFromOneOfThree: two of three nodes are lost for good. The new cluster has every
// answered write, and its first node accepts others, which get the data by a snapshot and the log.
// The old data doesn't change.
func TestRecoverFromOneOfThree(t *testing.T) {
	t.Parallel()
	const puts = 300
	for _, test := range []struct {
		name        string
		backend     wal.Backend
		compression codec.Compression
		onDisk      bool
	}{
		{"direct", wal.BackendDirect, codec.CompressionNone, false},
		{"tidwall and zstd", wal.BackendTidwall, codec.CompressionZstd, false},
		{"state on disk", wal.BackendDirect, codec.CompressionS2, true},
	} {
		testbed.RunVirtually(t, test.name, func(t *testing.T) {
			o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true})
			if test.onDisk {
				o, _ = testbed.OnDisks(o)
				disks := o.Machine
				o.Machine = func(codec.NodeID) (engine.StateMachine, *testbed.Register) { return disks(1) } // the new node has the old one's
				o.Nodes = 1
			}
			o.Adjust = func(cfg *engine.Config) {
				testbed.Still(cfg)
				cfg.WALBackend, cfg.Compression = test.backend, test.compression
				if test.compression == codec.CompressionZstd {
					cfg.SnapshotCompression = codec.CompressionZstd
				}
			}
			c := testbed.Start(t, o)
			var want []string
			var answered engine.LogID // the last put
			for n := range puts {
				answered = c.Propose(fmt.Sprint("put ", n)).LogID
				want = append(want, answered.String())
				if n == puts/2 {
					c.Agree(n + 1)
					for id := range c.Nodes {
						c.Snapshot(id)
					}
				}
			}
			c.Agree(puts)
			for id := range c.Configs {
				c.Close(id)
			}
			survivor := engine.StoppedNode{Dir: c.Configs[1].Dir}
			before := testbed.Contents(t, survivor.Dir)
			data, err := survivor.Examine()
			if err != nil || data.Lacks != nil {
				t.Fatalf("Examine: %v, lacks %v", err, data.Lacks)
			}
			// Behind the puts may be a blank entry that no quorum had: a leader that found nobody
			// to hand over to wrote it.
			if data.ClusterID != "test" || data.NodeID != 1 || data.First == 1 || data.Snapshot.Index != data.First-1 ||
				data.Commit < answered.Index || data.Commit > data.Last.Index || len(data.Membership.Nodes) != o.Nodes ||
				len(data.Leaders) == 0 || data.Leaders[len(data.Leaders)-1].Last != data.Last.Index {
				t.Errorf("the survivor holds %+v", data)
			}

			machines := testbed.Options{Machine: o.Machine}
			if !test.onDisk {
				machines, _ = testbed.Kept(testbed.Options{})
			}
			r := recovered(c, 1, machines)
			if got := string(r.Propose("new").Data); got != fmt.Sprint(puts+1) {
				t.Errorf("the first new entry is number %s, want %d", got, puts+1)
			}
			if !test.onDisk {
				join(r, 2, 3)
				r.Propose("with three")
				r.Agree(puts + 2)
			}
			for i, id := range r.Machines[1].IDs[:puts] {
				if id.String() != want[i] && i >= puts/2+1 {
					t.Fatalf("entry %d is %v, was answered as %s", i, id, want[i])
				}
			}
			if after := testbed.Contents(t, survivor.Dir); !equalFiles(before, after) {
				t.Error("the old data have changed")
			}
		})
	}
}

func equalFiles(a, b map[string]string) bool {
	for name := range a {
		if a[name] != b[name] {
			return false
		}
	}
	return len(a) == len(b)
}

// TestRecoverTakesWhatWasNotCommitted: after the old leader had lost the others, it accepted a
// write and a membership change. Both are in its log, so the write takes effect, and the joint
// membership has no effect.
func TestRecoverTakesWhatWasNotCommitted(t *testing.T) {
	testbed.Virtually(t, testRecoverTakesWhatWasNotCommitted)
}

func testRecoverTakesWhatWasNotCommitted(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.Still})
	c := testbed.Start(t, o)
	c.Propose("answered")
	leader := c.Leader()
	session, err := leader.OpenSession(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := leader.Submit(t.Context(), engine.Proposal{Data: []byte("in a session"), Session: session}); err != nil {
		t.Fatal(err)
	}
	state := session.State()
	c.Agree(2)
	id := leader.NodeID()
	lost := c.Others(id)
	for _, id := range lost {
		c.Close(id)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	failed := make(chan error, 2)
	last := leader.Metrics().Last.Index
	go func() { _, err := leader.Propose(ctx, []byte("nobody answered")); failed <- err }()
	testbed.Until(t, "the put to be in the log", func() bool { return leader.Metrics().Last.Index > last })
	go func() { _, err := leader.ChangeMembership(ctx, engine.Remove(lost[0])); failed <- err }()
	testbed.Until(t, "the joint membership, or the end of the leadership", func() bool {
		return leader.Membership().Transient || !testbed.Leads(leader)
	})
	cancel()
	for range 2 {
		if err := <-failed; err == nil {
			t.Error("answered without a quorum")
		}
	}
	c.Close(id)
	data, err := engine.StoppedNode{Dir: c.Configs[id].Dir}.Examine()
	if err != nil || data.Commit >= data.Last.Index {
		t.Fatalf("Examine: %v, committed %d of %v", err, data.Commit, data.Last)
	}

	machines, _ := testbed.Kept(testbed.Options{})
	r := recovered(c, id, machines)
	r.Propose("new")
	r.Machines[1].Await(t, 4)
	if got := r.Machines[1].Datas; !slices.Equal(got, []string{"answered", "in a session", "nobody answered", "new"}) {
		t.Errorf("the state is %q", got)
	}
	if m := r.Nodes[1].Membership(); m.Transient || len(m.Nodes) != 1 || len(m.Configs) != 1 {
		t.Errorf("the membership is %+v", m)
	}
	again, err := engine.ResumeSession(r.Nodes[1], state)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.Nodes[1].Submit(t.Context(), engine.Proposal{Data: []byte("the session goes on"), Session: again}); err != nil {
		t.Error(err)
	}
}

// TestLostNodesThatComeBackDoNotMix: two nodes that were believed lost return, and elect a leader.
// The recovered node, at an address and with an ID that they know, remains separate.
func TestLostNodesThatComeBackDoNotMix(t *testing.T) {
	testbed.Virtually(t, testLostNodesThatComeBackDoNotMix)
}

func testLostNodesThatComeBackDoNotMix(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.Still})
	c := testbed.Start(t, o)
	c.Propose("both")
	c.Agree(1)
	for id := range c.Configs {
		c.Close(id)
	}
	cfg := c.Configs[1]
	old := engine.StoppedNode{Dir: cfg.Dir}
	cfg.Dir, cfg.ClusterID = filepath.Join(t.TempDir(), "new"), "recovered"
	if err := engine.Recover(cfg, old, cfg.Listen); err != nil {
		t.Fatal(err)
	}
	c.Configs[1] = cfg
	for id := range c.Configs {
		c.Open(id)
	}
	alone, others := c.Succeed([]codec.NodeID{1}), c.Succeed([]codec.NodeID{2, 3})
	for range 10 {
		if _, err := alone.Propose(t.Context(), []byte("new")); err != nil {
			t.Fatal(err)
		}
		if _, err := others.Propose(t.Context(), []byte("old")); err != nil {
			t.Fatal(err)
		}
	}
	for id, data := range map[codec.NodeID]string{1: "new", others.NodeID(): "old"} {
		c.Machines[id].Await(t, 11)
		if got := c.Machines[id].Datas; len(got) != 11 || slices.ContainsFunc(got[1:], func(d string) bool { return d != data }) {
			t.Errorf("node %d holds %q", id, got)
		}
	}
	if m := alone.Metrics(); len(m.Peers) != 0 || alone.Err() != nil {
		t.Errorf("the recovered node has peers %+v, and failed with %v", m.Peers, alone.Err())
	}
}

func TestRecoverRefuses(t *testing.T) { testbed.Virtually(t, testRecoverRefuses) }

func testRecoverRefuses(t *testing.T) {
	o := testbed.WithWitness(testbed.Options{Nodes: 3, TCP: true})
	c := testbed.Start(t, o)
	c.Propose("x")
	var witness codec.NodeID
	for id, cfg := range c.Configs {
		if cfg.Witness {
			witness = id
		}
	}
	testbed.Until(t, "the witness to have the write", func() bool { return c.Nodes[witness].Metrics().Last == c.Leader().Metrics().Last })
	member := c.Others(witness)[0]
	from := engine.StoppedNode{Dir: c.Configs[member].Dir}
	to := engine.Config{NodeID: 1, ClusterID: "new", Dir: filepath.Join(t.TempDir(), "new"), Listen: "127.0.0.1:0"}
	wants := func(what string, err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", what, err, want)
		}
	}
	_, err := from.Examine()
	wants("Examine of a node that runs", err, vfs.ErrLocked)
	wants("a node that runs", engine.Recover(to, from, ""), vfs.ErrLocked)
	for id := range c.Configs {
		c.Close(id)
	}
	wants("a witness", engine.Recover(to, engine.StoppedNode{Dir: c.Configs[witness].Dir}, ""), engine.ErrWitnessLog)
	var reading error
	for _, err := range (engine.StoppedNode{Dir: c.Configs[witness].Dir}).ReadLog(0, 0) { // it has memberships
		reading = err
	}
	wants("the log of a witness", reading, engine.ErrHeaderOnly)
	wants("an empty directory", engine.Recover(to, engine.StoppedNode{Dir: t.TempDir()}, ""), fs.ErrNotExist)
	wants("an address without a port", engine.Recover(to, from, "localhost"), engine.ErrMembership)
	same := to
	same.ClusterID = "test"
	var configError *engine.ConfigError
	if err := engine.Recover(same, from, ""); !errors.As(err, &configError) || configError.Field != "ClusterID" {
		t.Errorf("under the old name: %v", err)
	}
	inPlace := to
	inPlace.Dir = from.Dir
	wants("in place", engine.Recover(inPlace, from, ""), fs.ErrExist)
	link := filepath.Join(t.TempDir(), "link")
	if runtime.GOOS == "windows" {
		link = strings.ToUpper(from.Dir) // links need a privilege there, but this is another name, too
	} else if err := os.Symlink(from.Dir, link); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{filepath.Join(from.Dir, "new"), filepath.Join(link, "a", "new"), filepath.Dir(from.Dir)} {
		overlapping, apart := to, to
		overlapping.Dir, apart.SnapshotDir = dir, dir
		for _, cfg := range []engine.Config{overlapping, apart} {
			if err := engine.Recover(cfg, from, ""); !errors.As(err, new(*engine.ArgumentError)) || !strings.Contains(err.Error(), "neither inside of "+from.Dir) {
				t.Errorf("into %s: %v", dir, err)
			}
		}
	}
	if _, err := os.Stat(filepath.Join(from.Dir, "new")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a refused recovery has changed the old data: %v", err)
	}
	if err := engine.Recover(to, from, ""); err != nil {
		t.Error(err)
	}
	wants("a second time", engine.Recover(to, from, ""), fs.ErrExist)
}
