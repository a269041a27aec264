package snapshots

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal"
)

// TestReleasedFiles: the data of released versions opens completely. Each archive has the nodes of
// a cluster; see [TestFilesOpenAgain]. The archives are named after the commits that wrote them.
// The stored formats first appeared in these:
//
//	6362d8b   version 1 of every format, and version 2 of session entries
//	369361d7  groups and joining
//	60f17182  times in entries
//	f2e63b2a  level 2: version 2 of memberships
//	7310e123  level 3: member data
//	5f002f6d  level 4
//	9efe6f7f  level 5
//	4215188d  level 6: version 2 of the session table and of applied sessions, records of results,
//	          rule versions
func TestReleasedFiles(t *testing.T) {
	archives, err := filepath.Glob("testdata/released-*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatalf("%d archives, %v", len(archives), err)
	}
	for _, name := range archives {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			dir := unpackFile(t, name)
			openFiles(t, dir)
			importExport(t, dir)
		})
	}
}

// unpackFile extracts a compressed archive into a temporary directory.
func unpackFile(t *testing.T, name string) string {
	packed, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer packed.Close()
	zipped, err := gzip.NewReader(packed)
	if err != nil {
		t.Fatal(err)
	}
	return unpack(t, zipped)
}

// journal is a state machine that stores lines and answers each with its number.
type journal struct {
	mu    sync.Mutex
	lines []string
}

func (j *journal) Apply(entries []engine.Entry, results []engine.Result) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	for i, e := range entries {
		j.lines = append(j.lines, string(e.Data))
		results[i].Data = fmt.Append(nil, len(j.lines))
	}
	return nil
}

func (j *journal) text() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Join(j.lines, "\n")
}

// page is a captured journal.
type page struct{ *strings.Reader }

func (page) Close() error { return nil }

func (j *journal) Snapshot() (engine.SnapshotSource, error) {
	return page{strings.NewReader(j.text())}, nil
}

func (j *journal) Restore(r io.Reader) error {
	text, err := io.ReadAll(r)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = nil
	if len(text) > 0 {
		j.lines = strings.Split(string(text), "\n")
	}
	return err
}

// lateTransport is an in-process transport that presents the incarnation of the log in the node's
// directory, once that is open.
type lateTransport struct {
	engine.Transport
	net     *netio.Network
	id      codec.NodeID
	cluster string
}

func (l *lateTransport) Start(link codec.Link) error {
	l.Transport = l.net.Transport(l.id, l.cluster, link.Incarnation)
	return l.Transport.Start(link)
}

const releasedCluster = "released"

// lastLine is in flight when the power fails.
const lastLine = "a line that no one was told of"

// releasedMembers are the nodes of the cluster whose files are archived. The last one has not been
// started yet.
var releasedMembers = []codec.Node{
	{ID: 1, Address: "one", Priority: 1},
	{ID: 2, Address: "two", Priority: 1},
	{ID: 3, Address: "three", Priority: 1},
	{ID: 4, Address: "four", Witness: true},
	{ID: 5, Address: "five"},
	{ID: 6, Address: "six", Promote: true},
}

// nodes are those of a cluster in this process. Their timeouts never expire, so leaders change only
// where a test says so.
type nodes struct {
	t        *testing.T
	ctx      context.Context
	dir      string
	net      *netio.Network
	rafts    map[codec.NodeID]*engine.Raft
	journals map[codec.NodeID]*journal
}

func newNodes(t *testing.T, dir string) *nodes {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	n := &nodes{t, ctx, dir, netio.NewNetwork(), map[codec.NodeID]*engine.Raft{}, map[codec.NodeID]*journal{}}
	t.Cleanup(func() {
		for _, r := range n.rafts {
			r.Close()
		}
		cancel()
	})
	return n
}

func (n *nodes) config(id codec.NodeID) engine.Config {
	cfg := engine.Config{
		NodeID: id, ClusterID: releasedCluster, Dir: filepath.Join(n.dir, fmt.Sprint(id)), Transport: &lateTransport{net: n.net, id: id, cluster: releasedCluster},
		ElectionTimeoutMin: 10 * time.Minute, ElectionTimeoutMax: 20 * time.Minute, DiskStallTimeout: -1,
		SegmentBytes: 8 << 10, Snapshot: engine.SnapshotPolicy{Bytes: -1}, Keep: engine.LogKeep{Entries: 20},
		Witness: id == 4,
	}
	switch id {
	case 2:
		cfg.WALBackend, cfg.Compression = wal.BackendTidwall, codec.CompressionS2
	case 3:
		cfg.Compression, cfg.SnapshotCompression = codec.CompressionZstd, codec.CompressionZstd
	case 4:
		cfg.WALBackend = wal.BackendTidwall
	}
	return cfg
}

func (n *nodes) open(ids ...codec.NodeID) {
	n.t.Helper()
	for _, id := range ids {
		var machine engine.StateMachine // a witness has none
		if id != 4 {
			n.journals[id] = &journal{}
			machine = n.journals[id]
		}
		r, err := engine.Open(n.config(id), machine)
		n.must(err)
		n.rafts[id] = r
	}
}

func (n *nodes) must(err error) {
	if err != nil {
		n.t.Helper()
		n.t.Fatal(err)
	}
}

// leader waits until one of the running nodes leads, and returns it.
func (n *nodes) leader() *engine.Raft {
	n.t.Helper()
	for {
		for _, r := range n.rafts {
			at, err := r.WaitLeader(n.ctx)
			n.must(err)
			if next := n.rafts[at.ID]; next != nil { // another node may not have heard yet that it has handed over
				if now, _ := next.Leader(); now.ID == at.ID {
					return next
				}
			}
		}
		runtime.Gosched()
	}
}

// elect makes a node stand for election until it leads. An attempt may fail while the others don't
// know it yet, and each one gets more time, since the next one ends it.
func (n *nodes) elect(id codec.NodeID) {
	for led, wait := false, 100*time.Millisecond; !led; wait *= 2 {
		_ = n.rafts[id].Trigger().Elect() // refused where it leads
		soon, cancel := context.WithTimeout(n.ctx, wait)
		_, err := n.rafts[id].WaitLeader(soon)
		cancel()
		n.must(n.ctx.Err())
		led = err == nil
	}
}

// applied waits until every running node has applied the leader's entries.
func (n *nodes) applied() {
	n.t.Helper()
	index, err := n.leader().Barrier(n.ctx)
	n.must(err)
	for _, r := range n.rafts {
		_, err := r.Wait(n.ctx, engine.AppliedAtLeast(index.Index))
		n.must(err)
	}
}

// expectation describes the cluster, in addition to the files log.txt and state.txt.
type expectation struct {
	Leader     codec.NodeID
	Term       codec.Term
	Membership codec.Membership
	Clients    []client
}

// client has a session in which it proposed a command without getting the answer.
type client struct {
	Session engine.SessionState
	Command string
	Answer  string
}

// logText returns a node's log, one entry per line.
func logText(n *nodes, r *engine.Raft, from, to codec.Index) (text []string) {
	for e, err := range r.ReadLog(n.ctx, from, to) {
		n.must(err)
		text = append(text, fmt.Sprintf("%v %v %q", e.ID, e.Kind, e.Data))
	}
	return text
}

var atLevel6 = engine.Condition{
	What: "level 6", Holds: func(m engine.Metrics) bool { return m.Levels.Cluster == codec.Level6 },
}

// openFiles opens the files of a cluster that [writeFiles] wrote, and checks each node by itself,
// the client's open command, the whole log and state once the nodes are together again, and that
// the cluster continues.
func openFiles(t *testing.T, dir string) {
	n := newNodes(t, dir)
	read := func(name string) []byte {
		data, err := os.ReadFile(filepath.Join(dir, name))
		n.must(err)
		return data
	}
	var want expectation
	n.must(json.Unmarshal(read("expect.json"), &want))
	log, state := strings.Split(string(read("log.txt")), "\n"), string(read("state.txt"))

	// The leader finds its vote, and so campaigns at once.
	n.open(want.Leader)
	for _, id := range []codec.NodeID{1, 2, 4, 5} {
		n.open(id)
	}
	m, err := n.rafts[want.Leader].Wait(n.ctx, engine.RoleIs(engine.RoleLeader))
	if err != nil || m.Term <= want.Term {
		t.Fatalf("node %d was closed as leader of term %d, and is %v of term %d (%v)", want.Leader, want.Term, m.Role, m.Term, err)
	}
	// Node 6 has never started, and does not hold the level back.
	m, err = n.rafts[want.Leader].Wait(n.ctx, atLevel6)
	n.must(err)
	want.Membership.Level = codec.Level6
	if !reflect.DeepEqual(m.Membership.Membership, want.Membership) {
		t.Errorf("the membership is\n%+v\nwas\n%+v", m.Membership.Membership, want.Membership)
	}
	for _, id := range []codec.NodeID{2, 5} {
		if aside, err := filepath.Glob(filepath.Join(dir, fmt.Sprint(id), "wal", "*.broken")); err != nil || len(aside) != 1 {
			t.Errorf("node %d: the torn end of its log is kept aside as %q (%v), want one file", id, aside, err)
		}
	}

	leader := n.leader()
	for _, c := range want.Clients {
		session, err := engine.ResumeSession(leader, c.Session)
		n.must(err)
		if answer, err := session.Retry(n.ctx, c.Session.Open[0], []byte(c.Command)); err != nil || string(answer.Data) != c.Answer {
			t.Errorf("a command that took effect is answered %q, %v when it is tried again, want %q", answer.Data, err, c.Answer)
		}
		n.must(errOf(leader.Submit(n.ctx, engine.Proposal{Data: []byte("one more command"), Session: session})))
	}
	n.must(errOf(leader.Propose(n.ctx, []byte("one more line"))))
	n.applied()
	// The last line that was written may be there or not: no one had been told of it.
	for id, j := range n.journals {
		rest, ok := strings.CutPrefix(j.text(), state)
		if rest = strings.ReplaceAll(rest, "\n"+lastLine, ""); !ok || rest != "\none more command\none more command\none more line" {
			t.Errorf("node %d has another state than was written; behind it comes %q", id, rest)
		}
		from := n.rafts[id].Metrics().Purged.Index + 1
		text := logText(n, n.rafts[id], from, codec.Index(len(log)))
		if len(text) < 20 || !slices.Equal(text, log[from-1:]) {
			t.Errorf("node %d has another log than was written, from entry %d on:\n%s", id, from, strings.Join(text, "\n"))
		}
	}

	// A member that was never started is sent a snapshot, and becomes the voter that it is to be.
	n.open(6)
	_, err = leader.Wait(n.ctx, engine.VotersAre(1, 2, 3, 4, 6))
	n.must(err)
	n.applied()
	if got, want := n.journals[6].text(), n.journals[leader.NodeID()].text(); got != want {
		t.Errorf("the new node has another state, of %d bytes instead of %d", len(got), len(want))
	}
}

func errOf(_ engine.Result, err error) error { return err }

// importExport creates a cluster from the export.
func importExport(t *testing.T, dir string) {
	n := newNodes(t, t.TempDir())
	cfg := n.config(1)
	n.must(engine.Import(cfg, filepath.Join(dir, "export"), codec.NewMembership(codec.OneLeaderPerTerm, releasedMembers[0])))
	n.open(1)
	n.elect(1)
	n.applied()
	state, err := os.ReadFile(filepath.Join(dir, "state.txt"))
	n.must(err)
	if got := n.journals[1].text(); !strings.HasPrefix(string(state), got) || strings.Count(got, "\n") < 100 {
		t.Errorf("the imported state has %d bytes, and is not how the other began", len(got))
	}
}
