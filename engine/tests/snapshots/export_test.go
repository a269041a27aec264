package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io"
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
	"github.com/millrace/millrace/wal/vfs"
)

// Adopt replaces the state by one of another cluster.
func (s *adoptingRegister) Adopt(r io.Reader, at codec.LogID) error {
	if err := s.Restore(r); err != nil {
		return err
	}
	s.Mu.Lock()
	defer s.Mu.Unlock()
	s.Disk.Mu.Lock()
	defer s.Disk.Mu.Unlock()
	for i := range s.IDs {
		s.IDs[i] = at
	}
	s.Disk.IDs, s.Last = slices.Clone(s.IDs), at
	return nil
}

// adoptingRegister is a diskRegister that can adopt a state of another cluster.
type adoptingRegister struct{ *testbed.DiskRegister }

func adopting(o testbed.Options) (testbed.Options, map[codec.NodeID]*testbed.RegisterDisk) {
	o, disks := testbed.OnDisks(o)
	machine := o.Machine
	o.Machine = func(id codec.NodeID) (engine.StateMachine, *testbed.Register) {
		sm, r := machine(id)
		return &adoptingRegister{sm.(*testbed.DiskRegister)}, r
	}
	return o, disks
}

func TestExportAndImport(t *testing.T) {
	t.Parallel()
	for _, onDisk := range []bool{false, true} {
		testbed.RunVirtually(t, fmt.Sprintf("onDisk=%v", onDisk), func(t *testing.T) {
			machines := func(o testbed.Options) testbed.Options {
				if onDisk {
					o, _ = adopting(o)
				} else {
					o, _ = testbed.Kept(o)
				}
				return o
			}
			old := testbed.Start(t, machines(testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) { testbed.ManualSnapshots(cfg); testbed.LongTimeouts(cfg) }}))
			for n := range 30 {
				old.Propose(fmt.Sprint(n))
			}
			dir := filepath.Join(t.TempDir(), "export")
			follower := old.Nodes[old.Others(old.Leader().NodeID())[0]]
			old.Agree(30)
			at, err := follower.Export(t.Context(), dir)
			if err != nil || at.Index < 30 {
				t.Fatalf("Export: %v, %v", at, err)
			}
			if _, err := follower.Export(t.Context(), dir); !errors.Is(err, fs.ErrExist) {
				t.Fatalf("Export into a directory that is not empty: %v, want %v", err, fs.ErrExist)
			}
			e, err := engine.OpenExport(dir)
			if err != nil {
				t.Fatal(err)
			}
			state, err := testbed.ReadRegister(e)
			if err != nil || len(state.Datas) != 30 || e.Info().Base.ID != at {
				t.Fatalf("the export holds %d entries up to %v, %v", len(state.Datas), e.Info().Base.ID, err)
			}
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}

			// A new cluster of another name: two of three are prepared, the third gets the state
			// from the leader.
			c := testbed.New(t, machines(testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) {
				testbed.ManualSnapshots(cfg)
				testbed.LongTimeouts(cfg)
				cfg.ClusterID = "new"
			}}))
			var members []codec.Node
			for id := codec.NodeID(1); id <= 3; id++ { // to get addresses
				members = append(members, c.Add(id))
				c.Close(id)
				if err := os.RemoveAll(c.Configs[id].Dir); err != nil {
					t.Fatal(err)
				}
			}
			c.Kind.Machine = machines(testbed.Options{}).Machine
			m := codec.NewMembership(codec.OneLeaderPerTerm, members...)
			for id := codec.NodeID(1); id <= 2; id++ {
				if err := engine.Import(c.Configs[id], dir, m); err != nil {
					t.Fatal(err)
				}
				if err := engine.Import(c.Configs[id], dir, m); !errors.Is(err, fs.ErrExist) {
					t.Fatalf("a second import: %v, want %v", err, fs.ErrExist)
				}
			}
			for id := range c.Configs {
				c.Open(id)
			}
			c.Elect(1)
			if r := c.Propose("new"); string(r.Data) != "31" || r.LogID.Index <= at.Index || r.LogID.Index > at.Index+10 || r.LogID.Leader.Term <= at.Leader.Term {
				t.Fatalf("the first entry is %v, number %s", r.LogID, r.Data)
			}
			for id, datas := range c.States() {
				if len(datas) != 31 || datas[29] != "29" || datas[30] != "new" {
					t.Fatalf("node %d holds %d entries: %q", id, len(datas), datas)
				}
			}
			for id := range c.Configs {
				c.Close(id)
			}
			for id := range c.Configs {
				c.Open(id)
			}
			c.Propose("after the restart")
			for id := range c.Configs {
				c.Machines[id].Await(t, 32)
				c.Snapshot(id)
			}
			if err := c.Nodes[1].Initialize(t.Context(), m); !errors.Is(err, engine.ErrInitialized) {
				t.Fatalf("Initialize: %v, want %v", err, engine.ErrInitialized)
			}
		})
	}
}

func TestImportRefusals(t *testing.T) {
	t.Parallel()
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, Memory: true, Adjust: testbed.ManualSnapshots})
	c := testbed.Start(t, o)
	c.Propose("x")
	dir := filepath.Join(t.TempDir(), "export")
	if _, err := c.Nodes[1].Export(t.Context(), dir); err != nil {
		t.Fatal(err)
	}
	cfg := engine.Config{NodeID: 1, ClusterID: "new", Dir: filepath.Join(t.TempDir(), "data"), Listen: "127.0.0.1:0"}
	m := codec.NewMembership(codec.OneLeaderPerTerm, codec.Node{ID: 1, Address: "127.0.0.1:1"})
	for _, bad := range []struct {
		change func(*engine.Config, *codec.Membership, *string)
		want   string
	}{
		{func(c *engine.Config, _ *codec.Membership, _ *string) { c.NodeID = 0 }, "NodeID is 0"},
		{func(c *engine.Config, _ *codec.Membership, _ *string) { c.Log, c.Dir = engine.MemoryLog(), "" }, `Dir is ""`},
		{func(c *engine.Config, _ *codec.Membership, _ *string) { c.Witness = true }, "Witness is true"},
		{func(c *engine.Config, _ *codec.Membership, _ *string) { c.Listen = "nowhere" }, "Listen is nowhere, want host:port"},
		{func(c *engine.Config, _ *codec.Membership, _ *string) { c.NodeID = 2 }, "node 2 is not among its voters"},
		{func(_ *engine.Config, m *codec.Membership, _ *string) { m.Nodes = nil }, engine.ErrMembership.Error()},
		{func(_ *engine.Config, m *codec.Membership, _ *string) {
			*m = engine.NewMembership(m.Nodes[0],
				engine.Node{ID: 2, Address: "127.0.0.1:2", Witness: true}, engine.Node{ID: 3, Address: "127.0.0.1:3", Witness: true})
		}, "witnesses"},
		{func(_ *engine.Config, _ *codec.Membership, d *string) { *d = t.TempDir() }, "MANIFEST.json"},
		{func(c *engine.Config, _ *codec.Membership, d *string) { c.SnapshotDir = *d }, "want an empty directory"},
		{func(c *engine.Config, _ *codec.Membership, d *string) { c.Dir = filepath.Join(*d, "new") }, "want a directory that is neither inside of"},
		{func(c *engine.Config, _ *codec.Membership, d *string) { c.SnapshotDir = filepath.Join(*d, "new") }, "want a directory that is neither inside of"},
	} {
		cfg, m, dir := cfg, m.Clone(), dir
		bad.change(&cfg, &m, &dir)
		if err := engine.Import(cfg, dir, m); err == nil || !strings.Contains(err.Error(), bad.want) {
			t.Errorf("Import: %v, want %q", err, bad.want)
		}
		if _, err := os.Stat(cfg.Dir); !errors.Is(err, fs.ErrNotExist) && cfg.Dir != "" {
			t.Errorf("%s: a refused import left %s, %v", bad.want, cfg.Dir, err)
		}
	}
	state := filepath.Join(dir, "state.snapshot")
	b, err := os.ReadFile(state)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/2] ^= 1
	if err := os.WriteFile(state, b, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := engine.Import(cfg, dir, m); !errors.Is(err, codec.ErrCorrupt) {
		t.Errorf("Import of a damaged export: %v, want %v", err, codec.ErrCorrupt)
	}
	if _, err := engine.OpenExport(dir); !errors.Is(err, codec.ErrCorrupt) {
		t.Errorf("OpenExport of a damaged export: %v, want %v", err, codec.ErrCorrupt)
	}
}

// TestImportIsANode: of two imports into one directory, a new ext4 volume, one makes a node that
// can be examined, and the other changes nothing.
func TestImportIsANode(t *testing.T) {
	t.Parallel()
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, Memory: true, Adjust: testbed.ManualSnapshots})
	c := testbed.Start(t, o)
	c.Propose("x")
	dir, data := filepath.Join(t.TempDir(), "export"), t.TempDir()
	at, err := c.Nodes[1].Export(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(data, "lost+found"), 0o700); err != nil {
		t.Fatal(err)
	}
	cfg := engine.Config{NodeID: 1, ClusterID: "new", Dir: data, Listen: "127.0.0.1:0"}
	m := engine.NewMembership(engine.Node{ID: 1, Address: "127.0.0.1:1"})
	done := make(chan error, 2)
	for range 2 {
		go func() { done <- engine.Import(cfg, dir, m) }()
	}
	first, second := <-done, <-done
	refused := errors.Join(first, second)
	if (first == nil) == (second == nil) || !errors.Is(refused, fs.ErrExist) && !errors.Is(refused, vfs.ErrLocked) {
		t.Errorf("two imports return %v and %v, want one to succeed, and one to find files or a lock", first, second)
	}
	found, err := engine.StoppedNode{Dir: data}.Examine()
	if err != nil || found.ClusterID != "new" || found.NodeID != 1 || found.Snapshot.Index != at.Index || found.Lacks != nil || !found.Membership.IsVoter(1) {
		t.Errorf("the new node holds %+v, %v", found, err)
	}
	cfg = engine.Config{NodeID: 1, ClusterID: "newer", Dir: t.TempDir(), Listen: "127.0.0.1:0"}
	if err := engine.Recover(cfg, engine.StoppedNode{Dir: data}, "127.0.0.1:1"); err != nil {
		t.Fatal(err)
	}
	state := &testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}}
	node, err := engine.Open(cfg, state)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if _, err := node.EnsureLinearizable(t.Context()); err != nil {
		t.Fatal(err)
	}
	if state.Await(t, 1); state.Datas[0] != "x" {
		t.Errorf("recovered, it has the entries %q", state.Datas)
	}
}

// TestExportIntoItsOwnNode: an export in the directories of the node that writes it is refused.
func TestExportIntoItsOwnNode(t *testing.T) {
	t.Parallel()
	data, snapshots := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "snapshots")
	r := testbed.OpenAloneIn(t, data, &testbed.Blob{}, func(cfg *engine.Config) { cfg.SnapshotDir = snapshots })
	testbed.Put(t, r, []byte("x"))
	for _, dir := range []string{filepath.Join(data, "export"), filepath.Join(snapshots, "1", "export")} {
		if _, err := r.Export(t.Context(), dir); !errors.As(err, new(*engine.ArgumentError)) {
			t.Errorf("Export into %s: %v", dir, err)
		}
	}
	if _, err := r.Export(t.Context(), filepath.Join(t.TempDir(), "export")); err != nil {
		t.Error(err)
	}
}

// TestExportLooksAtItsDirectoryFirst: for an unusable directory nothing is written, not even a
// snapshot.
func TestExportLooksAtItsDirectoryFirst(t *testing.T) {
	t.Parallel()
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, Memory: true, Adjust: testbed.ManualSnapshots})
	c := testbed.Start(t, o)
	c.Propose("x")
	full := t.TempDir()
	if err := os.WriteFile(filepath.Join(full, "mine"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Nodes[1].Export(t.Context(), full); !errors.Is(err, fs.ErrExist) {
		t.Errorf("Export into a directory that is not empty: %v, want %v", err, fs.ErrExist)
	}
	var argument *engine.ArgumentError
	if _, err := c.Nodes[1].Export(t.Context(), ""); !errors.As(err, &argument) {
		t.Errorf("Export into no directory: %v", err)
	}
	if _, err := c.Nodes[1].Restore(t.Context(), nil); !errors.As(err, &argument) {
		t.Errorf("Restore of nothing: %v", err)
	}
	if runtime.GOOS != "windows" { // which reports such a directory as missing
		if _, err := c.Nodes[1].Export(t.Context(), "/"+strings.Repeat("x", 1<<20)); err == nil || len(err.Error()) > 1200 {
			t.Errorf("Export into a directory whose name is too long: %.2000v", err)
		}
	}
	if n := c.Nodes[1].Metrics().Snapshots.Taken; n != 0 {
		t.Errorf("%d snapshots were taken", n)
	}
}

func TestExportEnds(t *testing.T) { testbed.Virtually(t, testExportEnds) }

func testExportEnds(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, Memory: true, Adjust: testbed.ManualSnapshots})
	c := testbed.Start(t, o)
	c.Propose("x")
	c.Snapshot(1)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	node := c.Nodes[1]
	if _, err := node.Export(ctx, filepath.Join(t.TempDir(), "a")); !errors.Is(err, context.Canceled) {
		t.Errorf("Export with an ended context: %v", err)
	}
	c.Close(1)
	if _, err := node.Export(t.Context(), filepath.Join(t.TempDir(), "b")); !errors.Is(err, engine.ErrStopped) {
		t.Errorf("Export of a closed node: %v, want %v", err, engine.ErrStopped)
	}
}

// TestRestoreOverAnOnDiskStateMachine: it stores the log ID of the entry that replaced its state.
func TestRestoreOverAnOnDiskStateMachine(t *testing.T) {
	testbed.Virtually(t, testRestoreOverAnOnDiskStateMachine)
}

func testRestoreOverAnOnDiskStateMachine(t *testing.T) {
	o, disks := adopting(testbed.Options{Nodes: 3, Adjust: func(cfg *engine.Config) { testbed.ManualSnapshots(cfg); testbed.LongTimeouts(cfg) }})
	c := testbed.Start(t, o)
	c.Propose("old")
	at, err := c.Leader().Restore(t.Context(), strings.NewReader(string(testbed.ForeignState(t, "new"))))
	if err != nil {
		t.Fatal(err)
	}
	c.Propose("behind")
	c.WantStates("new", "behind")
	for id := range c.Configs {
		if disks[id].IDs[0] != at {
			t.Fatalf("node %d: the state is as of %v, want %v", id, disks[id].IDs[0], at)
		}
		c.Close(id)
	}
	for id := range c.Configs {
		c.Open(id)
	}
	c.Propose("after the restart")
	c.WantStates("new", "behind", "after the restart")
}

// TestOldSessionsAreUnknownAfterAnImport: the new cluster's log has sessions at the same indexes as
// the old one. A command of an old session must neither get another client's answer nor take
// effect.
func TestOldSessionsAreUnknownAfterAnImport(t *testing.T) {
	testbed.Virtually(t, testOldSessionsAreUnknownAfterAnImport)
}

func testOldSessionsAreUnknownAfterAnImport(t *testing.T) {
	machine := func(o testbed.Options) testbed.Options { o, _ = testbed.Kept(o); return o }
	old := testbed.Start(t, machine(testbed.Options{Nodes: 1, TCP: true, Adjust: testbed.ManualSnapshots}))
	dir := filepath.Join(t.TempDir(), "export")
	var sessions []engine.SessionState
	for n := range 10 {
		s := testbed.OpenSession(t, old.Leader())
		if n == 0 {
			if _, err := old.Leader().Export(t.Context(), dir); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := s.Reserve(); err != nil {
			t.Fatal(err)
		}
		sessions = append(sessions, s.State())
	}

	c := testbed.New(t, machine(testbed.Options{Nodes: 1, TCP: true, Adjust: func(cfg *engine.Config) { testbed.ManualSnapshots(cfg); cfg.ClusterID = "new" }}))
	member := c.Add(1)
	c.Close(1)
	if err := errors.Join(os.RemoveAll(c.Configs[1].Dir), engine.Import(c.Configs[1], dir, codec.NewMembership(codec.OneLeaderPerTerm, member))); err != nil {
		t.Fatal(err)
	}
	c.Kind.Machine = machine(testbed.Options{}).Machine
	c.Open(1)
	for n := range 20 {
		if _, err := c.Leader().Submit(t.Context(), engine.Proposal{Data: fmt.Append(nil, n), Session: testbed.OpenSession(t, c.Leader())}); err != nil {
			t.Fatal(err)
		}
	}
	for _, state := range sessions {
		r, err := testbed.Resume(t, c.Leader(), state).Retry(t.Context(), 1, []byte("of the old cluster"))
		if expired := (*engine.SessionExpiredError)(nil); !errors.As(err, &expired) || expired.Session != state.ID {
			t.Errorf("a command of the old session %d: %v with %q, %v", state.ID, r.LogID, r.Data, err)
		}
	}
	c.Once(20)
}
