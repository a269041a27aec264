package writes

import (
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
)

// TestLeaderThatLeavesTakesNothing: a leader that waits for the commit of its own removal is no
// longer a voter.
func TestLeaderThatLeavesTakesNothing(t *testing.T) {
	testbed.Watched(t, testLeaderThatLeavesTakesNothing)
}

func testLeaderThatLeavesTakesNothing(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: testbed.NoElections})
	leader := c.Leader()
	others := c.Others(leader.NodeID())
	all := leader.Membership().Configs[0]
	rest := all
	rest.Voters = others
	c.Change(engine.SetConfigs(all, rest))
	c.AwaitApplied()
	c.Cables.Part([]codec.NodeID{leader.NodeID()}, others)
	leaving := make(chan error, 1)
	go func() { leaving <- testbed.Err(leader.ChangeMembership(t.Context(), engine.SetConfigs(rest))) }()
	if _, err := leader.Wait(t.Context(), engine.When("the leader to be no voter", func(m engine.Metrics) bool { return !m.Voter })); err != nil {
		t.Fatal(err)
	}
	provoke(c,
		provocation{"ErrLeaderLeaves", func() error { return testbed.Err(leader.Barrier(t.Context())) }},
		provocation{"ErrLeaderLeaves", func() error { return leader.TransferLeadership(t.Context(), others[0]) }},
	)
	c.Cables.Heal()
	if err := <-leaving; err != nil {
		t.Error(err)
	}
}

// TestLogOfAWitness can't become that of an ordinary member.
func TestLogOfAWitness(t *testing.T) {
	t.Parallel()
	o := testbed.WithWitness(testbed.Options{Nodes: 3, TCP: true, Cables: true})
	witnesses := o.Adjust
	o.Adjust = func(cfg *engine.Config) { testbed.LongTimeouts(cfg); witnesses(cfg) }
	c := testbed.Start(t, o)
	c.Propose("x")
	if _, err := c.Nodes[3].Wait(t.Context(), engine.CommittedAtLeast(c.Leader().Metrics().Last.Index)); err != nil {
		t.Fatal(err)
	}
	again := c.Node(3)
	again.Witness = false
	c.Change(engine.Remove(3))
	c.Cables.Disguised.Store(true) // its leader would find out, and leave it alone
	if _, err := c.Leader().ChangeMembership(t.Context(), engine.AddLearner(again)); err != nil {
		t.Fatal(err)
	}
	witness, cfg := c.Nodes[3], c.Configs[3]
	testbed.Within(t, "a witness that was made an ordinary member", witness.Done())
	must(t, witness.Close(), "WitnessError", engine.FateNotDone)
	delete(c.Nodes, 3)
	cfg.Witness = false
	_, err := engine.Open(cfg, testbed.NewRegister())
	must(t, err, "ErrWitnessLog", engine.FateNotDone)
}

// TestWhatStopsANode: a leader's log contradicts committed entries. All later calls return that
// error.
func TestWhatStopsANode(t *testing.T) {
	t.Parallel()
	net := netio.NewNetwork()
	log := engine.MemoryLog()
	r, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "test", Log: log, Transport: net.Transport(1, "test", log.Incarnation()),
		ElectionTimeoutMin: 5 * time.Second, ElectionTimeoutMax: 8 * time.Second}, testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	peer := newRawPeer(t, net, 2)
	lead := func(term codec.Term, f codec.Frame, commit codec.Index) {
		m := codec.Message{Kind: codec.MessageAppend, Group: 1, Stream: 1, Commit: commit,
			Vote: codec.Vote{Leader: codec.LeaderID{Term: term, Node: 2}, Committed: true}}
		peer.net.Send(codec.LaneAppend, []codec.Packet{{Node: 1, Frame: f, Message: m}})
	}
	first := codec.LeaderID{Term: 1, Node: 2}
	lead(1, leaderFrame(t, first, 1, 1, codec.CompressionNone), 1)
	if _, err := r.Wait(t.Context(), engine.AppliedAtLeast(1)); err != nil {
		t.Fatal(err)
	}
	reason := make(chan error, 1)
	go func() {
		_, err := r.ReadIndex(t.Context()) // which this leader never answers
		must(t, err, "ErrStopped", engine.FateNotDone)
		reason <- r.Err()
	}()
	lead(2, leaderFrame(t, codec.LeaderID{Term: 2, Node: 2}, 1, 1, codec.CompressionNone), 0)
	must(t, <-reason, "consensus.ErrCommittedConflict", engine.FateNotDone) // as soon as a call says that the node stopped
	testbed.Within(t, "the node", r.Done())
	must(t, r.Err(), "consensus.ErrCommittedConflict", engine.FateNotDone)
	_, err = r.ReadIndex(t.Context())
	must(t, err, "ErrStopped", engine.FateNotDone)
	must(t, err, "consensus.ErrCommittedConflict", engine.FateNotDone)
}

// lyingLog reports frames although the first ones are missing.
type lyingLog struct{ engine.Log }

func (l lyingLog) Group(g codec.GroupID, flushed func(uint64, error)) (engine.GroupLog, codec.LogState, error) {
	group, state, err := l.Log.Group(g, flushed)
	leader := codec.LeaderID{Term: 1, Node: 1}
	state.Vote = codec.Vote{Leader: leader, Committed: true}
	state.Frames = []codec.FrameMeta{{Group: g, Leader: leader, First: 7, Count: 1, Kind: codec.EntryNormal, Size: 100}}
	return group, state, err
}

// TestStorageOfSomebodyElse: logs and snapshots of another node are rejected.
func TestStorageOfSomebodyElse(t *testing.T) {
	t.Parallel()
	snapshots := filepath.Join(t.TempDir(), "snapshots")
	open := func(cluster string, log engine.Log) (*engine.Raft, error) {
		return engine.Open(engine.Config{NodeID: 1, ClusterID: cluster, Log: log, SnapshotDir: snapshots, Snapshot: engine.SnapshotPolicy{Bytes: -1},
			Transport: netio.NewNetwork().Transport(1, cluster, log.Incarnation())}, &testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}})
	}
	_, err := open("test", lyingLog{engine.MemoryLog()})
	must(t, err, "consensus.ErrLogState", engine.FateNotDone)
	r, err := open("test", engine.MemoryLog())
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if err := r.Initialize(t.Context(), codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1})); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Wait(t.Context(), engine.Established()); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Propose(t.Context(), []byte("x")); err != nil {
		t.Fatal(err)
	}
	export := filepath.Join(t.TempDir(), "export")
	if _, err := r.Export(t.Context(), export); err != nil {
		t.Fatal(err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	_, err = open("other", engine.MemoryLog())
	must(t, err, "snapshot.ErrForeign", engine.FateNotDone)

	state, err := engine.OpenExport(export)
	if err != nil {
		t.Fatal(err)
	}
	if err := state.Close(); err != nil {
		t.Fatal(err)
	}
	_, err = io.ReadAll(state)
	must(t, err, "snapshot.ErrClosed", engine.FateNotDone)
}
