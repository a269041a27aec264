package membership

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
)

// operator runs a cluster of three by hand and makes mistakes: it copies, restores and forgets
// directories. It needs virtual time.
type operator struct {
	t       *testing.T
	dir     string
	site    *site.Site
	members []engine.Node
	nodes   map[engine.NodeID]*engine.Raft
	notes   map[engine.NodeID]*notebook

	snapshotsKept int // 0 for the default
}

// notebook is a state machine that stores lines. On disk it keeps them for the next one that is
// opened at the same place.
type notebook struct {
	mu    sync.Mutex
	lines []string
	at    engine.LogID
}

func (n *notebook) Apply(entries []engine.Entry, _ []engine.Result) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, e := range entries {
		n.lines, n.at = append(n.lines, string(e.Data)), e.ID
	}
	return nil
}

func (n *notebook) text() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Join(n.lines, " ")
}

func (n *notebook) Snapshot() (engine.SnapshotSource, error) {
	return noteSource{strings.NewReader(n.text())}, nil
}

type noteSource struct{ *strings.Reader }

func (noteSource) Close() error { return nil }

func (n *notebook) Restore(r io.Reader) error {
	text, err := io.ReadAll(r)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lines = strings.Fields(string(text))
	return err
}

// diskNotebook is an on-disk state machine.
type diskNotebook struct{ *notebook }

func (n diskNotebook) Applied() (engine.LogID, error) { return n.at, nil }
func (n diskNotebook) Sync() (engine.LogID, error)    { return n.at, nil }
func (n diskNotebook) Adopt(r io.Reader, at engine.LogID) error {
	n.at = at
	return n.Restore(r)
}

func newOperator(t *testing.T) *operator {
	o := &operator{
		t: t, dir: t.TempDir(), site: site.New(t, site.Spec{RoundTrip: time.Millisecond, SyncTime: 4 * time.Millisecond}),
		nodes: map[engine.NodeID]*engine.Raft{}, notes: map[engine.NodeID]*notebook{},
	}
	for id := engine.NodeID(1); id <= 3; id++ {
		o.members = append(o.members, o.site.Machine(id).Member())
	}
	t.Cleanup(func() { o.close(1, 2, 3) })
	return o
}

func (o *operator) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

func (o *operator) config(id engine.NodeID) engine.Config {
	return engine.Config{
		NodeID: id, ClusterID: "new", Dir: filepath.Join(o.dir, fmt.Sprint(id)), Listen: o.members[id-1].Address,
		Logger:             slog.New(slog.NewTextHandler(o.t.Output(), nil)).With("node", id),
		ElectionTimeoutMin: time.Second, ElectionTimeoutMax: 2 * time.Second, HeartbeatInterval: 50 * time.Millisecond,
		SnapshotsKept: o.snapshotsKept,
	}
}

// start opens a node on its machine.
func (o *operator) start(cfg engine.Config, sm engine.StateMachine) (*engine.Raft, error) {
	return testbed.OpenOn(o.site.Machine(cfg.NodeID), cfg, sm)
}

func (o *operator) open(ids ...engine.NodeID) {
	o.t.Helper()
	for _, id := range ids {
		o.openWith(id, &notebook{}, nil)
	}
}

func (o *operator) openWith(id engine.NodeID, notes *notebook, sm engine.StateMachine) {
	o.t.Helper()
	if sm == nil {
		sm = notes
	}
	node, err := o.start(o.config(id), sm)
	o.must(err)
	o.nodes[id], o.notes[id] = node, notes
}

func (o *operator) close(ids ...engine.NodeID) {
	for _, id := range ids {
		if n := o.nodes[id]; n != nil {
			_ = n.Close() // it may have stopped by itself, as it should
			delete(o.nodes, id)
		}
	}
}

// initialize does what programs do at each start.
func (o *operator) initialize(ids ...engine.NodeID) {
	o.t.Helper()
	for _, id := range ids {
		if err := o.nodes[id].Initialize(o.t.Context(), engine.NewMembership(o.members...)); err != nil && !errors.Is(err, engine.ErrInitialized) {
			o.t.Fatalf("node %d: %v", id, err)
		}
	}
}

// put proposes at a node until it gets an answer.
func (o *operator) put(id engine.NodeID, lines ...string) {
	o.t.Helper()
	for _, line := range lines {
		testbed.Until(o.t, "an answer to "+line, func() bool {
			soon, cancel := context.WithTimeout(o.t.Context(), 10*time.Second) // a second attempt might write the line twice
			defer cancel()
			_, err := o.nodes[id].Submit(soon, engine.Proposal{Data: []byte(line), Forward: true})
			return err == nil
		})
	}
}

// everywhere waits until all running nodes have a line.
func (o *operator) everywhere(line string) {
	o.t.Helper()
	for id := range o.nodes {
		testbed.Until(o.t, fmt.Sprintf("%s on node %d", line, id), func() bool { return strings.HasSuffix(o.notes[id].text(), line) })
	}
}

// export returns an export of a cluster with these lines.
func (o *operator) export(lines ...string) string {
	o.t.Helper()
	dir := filepath.Join(o.dir, "export-"+strings.Join(lines, "-"))
	cfg := o.config(1)
	cfg.ClusterID, cfg.Dir = "exported", dir+"-of"
	r, err := o.start(cfg, &notebook{})
	o.must(err)
	defer r.Close()
	o.must(r.Initialize(o.t.Context(), engine.NewMembership(o.members[0])))
	_, err = r.WaitLeader(o.t.Context())
	o.must(err)
	for _, line := range lines {
		_, err = r.Propose(o.t.Context(), []byte(line))
		o.must(err)
	}
	_, err = r.Export(o.t.Context(), dir)
	o.must(err)
	return dir
}

func (o *operator) imports(id engine.NodeID, export string) {
	o.t.Helper()
	o.must(engine.Import(o.config(id), export, engine.NewMembership(o.members...)))
}

func (o *operator) remove(id engine.NodeID) { o.must(os.RemoveAll(o.config(id).Dir)) }

// backUp copies a node's directory, and putBack brings the copy back.
func (o *operator) backUp(ids ...engine.NodeID) {
	o.t.Helper()
	for _, id := range ids {
		synctest.Wait() // so that the copy of a running node is of one moment
		to := o.config(id).Dir + "-backup"
		o.must(os.RemoveAll(to))
		o.must(os.CopyFS(to, os.DirFS(o.config(id).Dir)))
	}
}

func (o *operator) putBack(ids ...engine.NodeID) {
	o.t.Helper()
	for _, id := range ids {
		o.remove(id)
		o.must(os.CopyFS(o.config(id).Dir, os.DirFS(o.config(id).Dir+"-backup")))
	}
}

// oneState checks that all nodes that serve linearizable reads, at least this many, have the same
// state, and returns it.
func (o *operator) oneState(atLeast int) string {
	o.t.Helper()
	states := map[string][]engine.NodeID{}
	readers := 0
	for _, id := range []engine.NodeID{1, 2, 3} {
		if o.nodes[id] == nil {
			continue
		}
		soon, cancel := context.WithTimeout(o.t.Context(), 2*time.Second)
		if _, err := o.nodes[id].EnsureLinearizable(soon); err == nil {
			readers++
			text := o.notes[id].text()
			states[text] = append(states[text], id)
		}
		cancel()
	}
	if len(states) != 1 || readers < atLeast {
		o.t.Fatalf("%d nodes read %v", readers, states)
	}
	for text := range states {
		return text
	}
	return ""
}

// TestOneClusterOneState: however a cluster begins, and whichever directories are restored or left
// over, no two nodes ever serve different states as the newest one.
func TestOneClusterOneState(t *testing.T) {
	t.Parallel()
	for _, s := range []struct {
		name    string
		readers int    // nodes that must have the state in the end; the others may refuse to take part
		holds   string // what that has to hold
		run     func(o *operator)
	}{
		{"an import beside nodes that are initialized", 3, "backup put", func(o *operator) {
			o.imports(1, o.export("backup"))
			o.open(1, 2, 3)
			o.initialize(1, 2, 3)
		}},
		{"one export on all nodes", 3, "backup put", func(o *operator) {
			export := o.export("backup")
			for id := range engine.NodeID(3) {
				o.imports(id+1, export)
			}
			o.open(1, 2, 3)
			o.initialize(3, 2, 1)
		}},
		{"three exports on three nodes", 3, "a b c put", func(o *operator) {
			o.imports(1, o.export("a"))
			o.imports(2, o.export("a", "b"))
			o.imports(3, o.export("a", "b", "c"))
			o.open(1, 3)
			o.everywhere("c")
			o.open(2)
		}},
		{"an import again, beside the directory of another node", 2, "put", func(o *operator) {
			o.imports(1, o.export("wrong"))
			o.open(1, 2, 3)
			o.put(1, "x")
			o.everywhere("x")
			o.close(1, 2, 3)
			o.remove(1)
			o.remove(3)
			o.imports(1, o.export("right"))
			o.open(1, 2, 3)
		}},
		{"an import again, with the state that the state machine kept", 3, "right put", func(o *operator) {
			wrong, right := o.export("wrong"), o.export("right")
			o.imports(1, wrong)
			kept := &notebook{}
			o.openWith(1, kept, diskNotebook{kept})
			o.everywhere("wrong")
			o.close(1)
			o.remove(1)
			o.imports(1, right)
			o.openWith(1, kept, diskNotebook{kept})
			for _, id := range []engine.NodeID{2, 3} {
				fresh := &notebook{}
				o.openWith(id, fresh, diskNotebook{fresh})
			}
		}},
		{"the leader's backup after a clean stop", 3, "backup monday tuesday put", func(o *operator) {
			o.open(1, 2, 3)
			o.initialize(1)
			o.put(1, "backup")
			o.everywhere("backup")
			o.close(1, 2, 3)
			o.backUp(1, 2, 3)
			o.open(1, 2, 3)
			leader, err := o.nodes[1].WaitLeader(o.t.Context())
			o.must(err)
			o.put(leader.ID, "monday", "tuesday")
			o.everywhere("tuesday")
			o.close(1, 2, 3)
			o.putBack(leader.ID)
			o.open(1, 2, 3)
		}},
		{"a follower's backup while the others go on", 3, "backup monday put", func(o *operator) {
			o.open(1, 2, 3)
			o.initialize(1)
			o.put(1, "backup")
			o.everywhere("backup")
			o.close(3)
			o.backUp(3)
			o.open(3)
			o.put(1, "monday")
			o.everywhere("monday")
			o.close(3)
			o.putBack(3)
			o.open(3)
		}},
		{"copies of two running nodes", 2, "put", func(o *operator) {
			o.open(1, 2, 3)
			o.initialize(1)
			o.put(1, "copy")
			o.everywhere("copy")
			o.backUp(1, 2)
			o.put(1, "monday", "tuesday")
			o.everywhere("tuesday")
			o.close(3, 2, 1)
			o.putBack(1, 2)
			o.open(1, 2)
			o.put(1, "wednesday", "thursday", "friday")
			o.open(3)
		}},
	} {
		testbed.RunVirtually(t, s.name, func(t *testing.T) {
			o := newOperator(t)
			s.run(o)
			o.put(1, "put")
			if got := o.oneState(s.readers); !strings.HasSuffix(got, s.holds) {
				t.Errorf("the state is %q, want one that ends with %q", got, s.holds)
			}
		})
	}
}

// TestImportThatComesLate: the cluster has begun with another state, and has no snapshot beyond the
// import. The node that holds it takes the cluster's state, serves no read before that, and keeps
// it after a restart.
func TestImportThatComesLate(t *testing.T) {
	t.Parallel()
	for name, first := range map[string][]string{
		"without an import":          nil,
		"with an older export":       {"a"},
		"with one of the same index": {"1", "2", "3", "4", "5", "6", "7", "8"},
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			o := newOperator(t)
			o.imports(3, o.export("a", "b", "c", "d", "e", "f", "g", "h"))
			if first != nil {
				o.imports(1, o.export(first...))
			}
			o.open(1, 2)
			o.initialize(1)
			o.put(1, "first")
			want := strings.Join(append(first, "first"), " ")
			for range 2 {
				o.open(3)
				o.reads(3, want)
				o.put(3, "put")
				want += " put"
				o.close(3)
			}
		})
	}
}

// reads checks the state that a node has at its first successful read.
func (o *operator) reads(id engine.NodeID, want string) {
	o.t.Helper()
	testbed.Until(o.t, fmt.Sprint("a read at node ", id), func() bool {
		soon, cancel := context.WithTimeout(o.t.Context(), 10*time.Second)
		defer cancel()
		_, err := o.nodes[id].EnsureLinearizable(soon)
		return err == nil
	})
	if got := o.notes[id].text(); got != want {
		o.t.Errorf("node %d reads %q, want %q", id, got, want)
	}
}

// TestImportsWithOneLogID: the first commit needs a node with another export of the same index.
// Both have the leader's state afterwards, also after a restart.
func TestImportsWithOneLogID(t *testing.T) {
	testbed.Virtually(t, testImportsWithOneLogID)
}

func testImportsWithOneLogID(t *testing.T) {
	o := newOperator(t)
	o.snapshotsKept = 1
	for i, line := range []string{"a", "b", "c"} {
		o.imports(engine.NodeID(i+1), o.export(line))
	}
	o.open(1, 2)
	o.put(1, "put")
	o.everywhere("put")
	want := o.notes[1].text()
	o.reads(2, want)
	o.close(1, 2)
	o.open(1, 2, 3)
	for id := range o.nodes {
		o.reads(id, want)
	}
}

// TestGroupMovesToItsOwnCluster: Open takes the import of any group, and empty nodes can join it.
func TestGroupMovesToItsOwnCluster(t *testing.T) {
	testbed.Virtually(t, testGroupMovesToItsOwnCluster)
}

func testGroupMovesToItsOwnCluster(t *testing.T) {
	o := newOperator(t)
	export := engine.GroupExport{Dir: o.export("moved"), Group: 2}
	_, err := engine.ImportHost(engine.HostConfig{Config: o.config(1)}, engine.NewMembership(o.members...), export)
	o.must(err)
	o.open(1, 2)
	o.put(1, "put")
	o.close(1)
	o.open(1)
	o.reads(1, "moved put")
	o.reads(2, "moved put")
}

// TestImportBesideTheOldDatabase: a state on disk that is behind the export is neither taken for
// the import nor replaced.
func TestImportBesideTheOldDatabase(t *testing.T) {
	testbed.Virtually(t, testImportBesideTheOldDatabase)
}

func testImportBesideTheOldDatabase(t *testing.T) {
	o := newOperator(t)
	o.imports(1, o.export("a", "b"))
	old := &notebook{lines: []string{"a"}, at: engine.LogID{Leader: engine.LeaderID{Term: 1, Node: 1}, Index: 3}}
	node, err := o.start(o.config(1), diskNotebook{old})
	if err == nil {
		o.nodes[1] = node
	}
	if !errors.As(err, new(*engine.StateMachineError)) || old.text() != "a" {
		t.Errorf("Open returns %v, and leaves the state %q", err, old.text())
	}
}

// TestRecoveryMadeAgain: nodes of a first recovery that are added to the second take its state,
// also if they start late.
func TestRecoveryMadeAgain(t *testing.T) { testbed.Virtually(t, testRecoveryMadeAgain) }

func testRecoveryMadeAgain(t *testing.T) {
	o := newOperator(t)
	lost := o.config(1)
	lost.ClusterID, lost.Dir = "lost", filepath.Join(o.dir, "lost")
	r, err := o.start(lost, &notebook{})
	o.must(err)
	o.must(r.Initialize(t.Context(), engine.NewMembership(o.members[0])))
	_, err = r.WaitLeader(t.Context())
	o.must(err)
	_, err = r.Propose(t.Context(), []byte("kept"))
	o.must(err)
	o.must(r.Close())
	recoverWith := func(other engine.NodeID, lines ...string) {
		o.must(engine.Recover(o.config(1), engine.StoppedNode{Dir: lost.Dir}, o.members[0].Address))
		o.open(1, other)
		_, err := o.nodes[1].WaitLeader(t.Context())
		o.must(err)
		_, err = o.nodes[1].ChangeMembership(t.Context(), engine.AddVoter(o.members[other-1]))
		o.must(err)
		o.put(1, lines...)
		o.everywhere(lines[len(lines)-1])
	}
	recoverWith(2, "first", "try", "of", "many", "lines", "that", "make", "its", "log", "the", "longer", "one")
	o.close(1, 2)
	o.remove(1)
	recoverWith(3, "second", "try")
	o.must(o.nodes[1].TransferLeadership(t.Context(), 3)) // node 2 knows node 1 by its first directory
	o.open(2)
	_, err = o.nodes[3].ChangeMembership(t.Context(), engine.AddVoter(o.members[1]))
	o.must(err)
	o.put(3, "put")
	if got, want := o.oneState(3), "kept second try put"; got != want {
		t.Errorf("the state is %q, want %q", got, want)
	}
}

// TestOldMemberComesLate: a cluster is created again under its old name. A node of the old one,
// which was added while it was down, is rejected when it starts.
func TestOldMemberComesLate(t *testing.T) { testbed.Virtually(t, testOldMemberComesLate) }

func testOldMemberComesLate(t *testing.T) {
	o := newOperator(t)
	old := engine.NewMembership(o.members[0], o.members[2])
	o.open(1, 3)
	o.must(o.nodes[1].Initialize(t.Context(), old))
	o.put(1, "old")
	o.everywhere("old")
	o.close(1, 3)
	o.remove(1)
	o.open(1, 2)
	o.must(o.nodes[1].Initialize(t.Context(), engine.NewMembership(o.members[:2]...)))
	o.put(1, "new")
	leader, err := o.nodes[1].WaitLeader(t.Context())
	o.must(err)
	if leader.ID == 1 { // node 3 knows node 1 by its old directory
		o.must(o.nodes[1].TransferLeadership(t.Context(), 2))
	}
	soon, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if _, err := o.nodes[2].ChangeMembership(soon, engine.AddVoter(o.members[2])); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("adding a node that does not run: %v", err)
	}
	o.open(3)
	var foreign *engine.OtherClusterError
	if _, err := o.nodes[2].ChangeMembership(t.Context(), engine.AddVoter(o.members[2])); !errors.As(err, &foreign) || foreign.Node != 3 {
		t.Errorf("adding it when it has come with its old directory: %v", err)
	}
	o.put(2, "put")
	if got := o.oneState(2); got != "new put" {
		t.Errorf("the state is %q", got)
	}
}

// begin starts three nodes that all have a line.
func (o *operator) begin(line string) {
	o.t.Helper()
	o.open(1, 2, 3)
	o.initialize(1)
	o.put(1, line)
	o.everywhere(line)
}

// backUpAndGoOn copies the directory of a closed node, then writes another line.
func (o *operator) backUpAndGoOn(id engine.NodeID, line string) {
	o.t.Helper()
	o.close(id)
	o.backUp(id)
	o.open(id)
	o.put(1, line)
	o.everywhere(line)
}

// TestRolledBackDiskIsNamed: the node itself reports it, and a peer that remembers more of its log.
func TestRolledBackDiskIsNamed(t *testing.T) { testbed.Virtually(t, testRolledBackDiskIsNamed) }

func testRolledBackDiskIsNamed(t *testing.T) {
	o := newOperator(t)
	o.begin("backup")
	o.backUpAndGoOn(3, "monday")
	o.close(3)
	o.putBack(3)
	told := oldCopies(t, o.nodes[1], o.nodes[2])
	o.open(3)
	awaitOldCopy(t, told, 3)
	o.everywhere("monday")
	testbed.Until(t, "it to lead again", func() bool {
		_ = o.nodes[1].TransferLeadership(t.Context(), 3)
		_ = o.nodes[2].TransferLeadership(t.Context(), 3)
		return o.nodes[3].Metrics().Role == engine.RoleLeader
	})
	if got := o.oneState(3); got != "backup monday" {
		t.Errorf("the state is %q", got)
	}
}

// TestOnlyVoterPutBack: the only voter was restored from a copy. It still leads, and a learner with
// more entries takes nothing from it. A recovery from the learner has everything.
func TestOnlyVoterPutBack(t *testing.T) { testbed.Virtually(t, testOnlyVoterPutBack) }

func testOnlyVoterPutBack(t *testing.T) {
	o := newOperator(t)
	o.open(1, 2)
	m := engine.NewMembership(o.members[:2]...)
	m.Configs[0].Voters = m.Configs[0].Voters[:1]
	o.must(o.nodes[1].Initialize(t.Context(), m))
	o.put(1, "backup")
	o.everywhere("backup")
	o.backUpAndGoOn(1, "monday")
	o.close(1)
	o.putBack(1)
	o.open(1)
	o.put(1, "tuesday")
	if got := o.oneState(1); got != "backup tuesday" {
		t.Errorf("the voter holds %q", got)
	}
	testbed.Until(t, "the learner to refuse the voter", func() bool {
		soon, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var foreign *engine.OtherClusterError
		return errors.As(o.nodes[2].Ready(soon), &foreign)
	})
	o.close(1, 2)
	learner := engine.StoppedNode{Dir: o.config(2).Dir}
	o.remove(1)
	cfg := o.config(1)
	cfg.ClusterID = "recovered"
	o.must(engine.Recover(cfg, learner, o.members[0].Address))
	o.notes[1] = &notebook{}
	r, err := o.start(cfg, o.notes[1])
	o.must(err)
	o.nodes[1] = r
	if got := o.oneState(1); got != "backup monday" {
		t.Errorf("recovered from the learner is %q", got)
	}
}

// TestRunningCopyPutBack: a machine is restored from a copy of itself that was made while it ran.
// Only the leader knows what the node has acknowledged since. It tells the node, which catches up,
// so that the entry outlives the leader.
func TestRunningCopyPutBack(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		o := newOperator(t)
		o.begin("backup")
		leader, err := o.nodes[1].WaitLeader(t.Context())
		o.must(err)
		back, down := leader.ID%3+1, (leader.ID+1)%3+1
		o.backUp(back)
		o.close(down)
		o.put(leader.ID, "monday")
		o.everywhere("monday")
		o.close(back)
		o.putBack(back)
		o.open(back)
		o.everywhere("monday")
		// Before it votes again, the node needs a report from each of the other voters. The entries
		// can arrive before the leader's report, which has no event.
		time.Sleep(time.Second)
		o.close(leader.ID)
		o.open(down)
		o.put(down, "tuesday")
		if got, want := o.oneState(2), "backup monday tuesday"; !strings.HasPrefix(got, want) { // a put may be repeated
			t.Errorf("the state is %q, want %q", got, want)
		}
	})
}

// TestSurvivorNamesExchangedDisks: the only node that kept its directory says why it does not count
// the others.
func TestSurvivorNamesExchangedDisks(t *testing.T) {
	testbed.Virtually(t, testSurvivorNamesExchangedDisks)
}

func testSurvivorNamesExchangedDisks(t *testing.T) {
	o := newOperator(t)
	o.begin("backup")
	o.close(1, 2)
	o.remove(1)
	o.remove(2)
	o.open(1, 2)
	testbed.Until(t, "node 3 to name a directory", func() bool {
		soon, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := o.nodes[3].Ready(soon)
		return err != nil && strings.Contains(err.Error(), "open it with its original data directory")
	})
}

// TestFirstNodePutBack: a node restored from the time when it was the only member would lead alone.
// It stops when another node reaches it, also if the copy was made in the run in which the others
// joined.
func TestFirstNodePutBack(t *testing.T) {
	for _, running := range []bool{false, true} {
		testbed.RunVirtually(t, fmt.Sprint("copied while it runs=", running), func(t *testing.T) {
			o := newOperator(t)
			o.open(1)
			o.must(o.nodes[1].Initialize(t.Context(), engine.NewMembership(o.members[0])))
			o.put(1, "alone")
			if running {
				o.backUp(1)
			} else {
				o.close(1)
				o.backUp(1)
				o.open(1)
			}
			o.open(2, 3)
			_, err := o.nodes[1].WaitLeader(t.Context())
			o.must(err)
			_, err = o.nodes[1].ChangeMembership(t.Context(), engine.AddVoter(o.members[1]), engine.AddVoter(o.members[2]))
			o.must(err)
			o.put(1, "together")
			o.everywhere("together")
			o.close(1)
			o.putBack(1)
			o.open(1)
			testbed.Until(t, "it to stop", func() bool { return o.nodes[1].Err() != nil })
			if err := o.nodes[1].Err(); !errors.Is(err, peers.ErrOutdated) {
				t.Errorf("it stopped with %v", err)
			}
			if got := o.oneState(2); got != "alone together" {
				t.Errorf("the others hold %q", got)
			}
		})
	}
}

// TestInitializeAfterImport has no effect, and does not say that the memberships differ.
func TestInitializeAfterImport(t *testing.T) { testbed.Virtually(t, testInitializeAfterImport) }

func testInitializeAfterImport(t *testing.T) {
	o := newOperator(t)
	o.imports(1, o.export("backup"))
	o.open(1, 2, 3)
	_, err := o.nodes[1].WaitLeader(t.Context())
	o.must(err)
	if err := o.nodes[1].Initialize(t.Context(), engine.NewMembership(o.members...)); !errors.Is(err, engine.ErrInitialized) || strings.Contains(err.Error(), "another") {
		t.Errorf("it is initialized again: %v", err)
	}
}

// TestImportedClusterIsNew: like an initialized cluster, it gets level 6 and member data although
// a member has never started.
func TestImportedClusterIsNew(t *testing.T) { testbed.Virtually(t, testImportedClusterIsNew) }

func testImportedClusterIsNew(t *testing.T) {
	o := newOperator(t)
	o.imports(1, o.export("a"))
	for id := engine.NodeID(1); id <= 2; id++ {
		cfg := o.config(id)
		cfg.MemberData = "data"
		node, err := o.start(cfg, &notebook{})
		o.must(err)
		o.nodes[id] = node
	}
	testbed.Until(t, "member data at level 6", func() bool {
		m := o.nodes[1].Membership()
		return m.Level == 6 && m.Nodes[0].Data == "data" && m.Nodes[1].Data == "data"
	})
}
