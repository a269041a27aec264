package writes

import (
	"errors"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
)

// blindLog is a log that can't return the entries up to an index, from memory or from its disk.
type blindLog struct {
	engine.Log
	blindUpTo atomic.Uint64
}

var errBlind = errors.New("the disk can't be read")

func (l *blindLog) Group(g codec.GroupID, flushed func(uint64, error)) (engine.GroupLog, codec.LogState, error) {
	group, state, err := l.Log.Group(g, flushed)
	return &blindGroup{group, &l.blindUpTo}, state, err
}

type blindGroup struct {
	engine.GroupLog
	blindUpTo *atomic.Uint64
}

func (g *blindGroup) Frame(index codec.Index) (codec.Frame, bool) {
	if uint64(index) <= g.blindUpTo.Load() {
		return codec.Frame{}, false
	}
	return g.GroupLog.Frame(index)
}

func (g *blindGroup) ReadFrame(index codec.Index, done func(codec.Frame, error)) {
	if uint64(index) <= g.blindUpTo.Load() {
		done(codec.Frame{}, errBlind)
		return
	}
	g.GroupLog.ReadFrame(index, done)
}

// TestLogThatCantBeRead: ReadLog returns the error, and a peer that needs such an entry catches up
// all the same. The leader sends it a snapshot or, if its state machine takes none, hands over to a
// node that can read its log.
func TestLogThatCantBeRead(t *testing.T) {
	t.Run("snapshots", func(t *testing.T) { testbed.Watched(t, func(t *testing.T) { testLogThatCantBeRead(t, true) }) })
	t.Run("none", func(t *testing.T) { testbed.Watched(t, func(t *testing.T) { testLogThatCantBeRead(t, false) }) })
}

func testLogThatCantBeRead(t *testing.T, snapshots bool) {
	logs := map[codec.NodeID]*blindLog{}
	o := testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: func(cfg *engine.Config) {
		logs[cfg.NodeID] = &blindLog{Log: engine.MemoryLog()}
		cfg.Log = logs[cfg.NodeID]
	}}
	if snapshots {
		o.Machine = testbed.KeptMachine
	}
	c := testbed.Start(t, o)
	c.Propose("a")
	leader := c.Leader()
	behind := c.Others(leader.NodeID())[0]
	c.Cables.Part([]codec.NodeID{behind}, c.Others(behind))
	c.Propose("b")
	logs[leader.NodeID()].blindUpTo.Store(uint64(leader.Metrics().Last.Index))
	entries, err := testbed.ReadAll(t.Context(), leader, 1, 0)
	if len(entries) > 0 || !errors.Is(err, errBlind) {
		t.Errorf("ReadLog returns %d entries and %v, want none and %v", len(entries), err, errBlind)
	}
	c.Cables.Heal() // now a peer needs what the leader can't read
	c.Agree(2)
	c.Propose("c")
	c.Agree(3)
	if err := leader.Err(); err != nil {
		t.Fatalf("the leader has stopped with %v", err)
	}
	installed, leads := c.Nodes[behind].Metrics().Snapshots.Installed > 0, c.Leader() == leader
	if installed != snapshots || leads != snapshots {
		t.Errorf("the peer has installed a snapshot: %v, and the leader still leads: %v, want %v for both", installed, leads, snapshots)
	}
}

// TestLogThatCantBeAppliedAtStart: a node that can't read an entry that it must apply does not skip
// it.
func TestLogThatCantBeAppliedAtStart(t *testing.T) {
	t.Parallel()
	cfg := engine.Config{NodeID: 1, ClusterID: "test", Dir: t.TempDir(), Listen: "127.0.0.1:0"}
	open := func(blindUpTo uint64, sm engine.StateMachine) *engine.Raft {
		own := cfg
		own.Dir, own.Log = "", &blindLog{Log: testbed.OpenFileLog(t, cfg)}
		own.Log.(*blindLog).blindUpTo.Store(blindUpTo)
		r, err := engine.Open(own, sm)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = r.Close() })
		return r
	}
	r := open(0, testbed.NewRegister())
	if err := r.Initialize(t.Context(), codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1, Address: r.Addr()})); err != nil {
		t.Fatal(err)
	}
	if _, err := r.WaitLeader(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Propose(t.Context(), []byte("x")); err != nil {
		t.Fatal(err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	sm := testbed.NewRegister()
	r = open(math.MaxUint64, sm)
	testbed.Within(t, "a node that can't read its log", r.Done())
	if err := r.Err(); !errors.Is(err, errBlind) || sm.Len() > 0 {
		t.Errorf("it stopped with %v, having applied %d entries", err, sm.Len())
	}
}

// TestBytesThatCantBeMeant: messages of a leader that can't be read, or are for another group, are
// dropped and counted.
func TestBytesThatCantBeMeant(t *testing.T) {
	t.Parallel()
	net := netio.NewNetwork()
	log := engine.MemoryLog()
	r, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "test", Log: log, Transport: net.Transport(1, "test", log.Incarnation()),
		ElectionTimeoutMin: 10 * time.Second, ElectionTimeoutMax: 20 * time.Second}, &testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	leader := codec.LeaderID{Term: 1, Node: 2}
	peer := newRawPeer(t, net, 2)
	send := func(lane codec.Lane, m codec.Message, f codec.Frame, d codec.Data) {
		m.Vote, m.Stream = codec.Vote{Leader: leader, Committed: true}, 1
		peer.net.Send(lane, []codec.Packet{{Node: 1, Message: m, Frame: f, Data: d}})
	}
	membership := func(data []byte) codec.Frame {
		return leaderFrameOf(t, codec.FrameMeta{Group: 1, Leader: leader, First: 1, Count: 1, Kind: codec.EntryMembership}, data)
	}
	send(codec.LaneControl, codec.Message{Kind: codec.MessageHeartbeat, Group: 1}, codec.Frame{}, codec.Data{})
	if _, err := r.Wait(t.Context(), engine.LeaderIs(2)); err != nil {
		t.Fatal(err)
	}
	members := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 2, Address: "2"})
	appended := codec.Message{Kind: codec.MessageAppend, Group: 1}
	send(codec.LaneAppend, appended, membership([]byte("no membership")), codec.Data{})
	send(codec.LaneAppend, appended, membership(append(codec.AppendMembership(nil, &members), 0)), codec.Data{})
	send(codec.LaneControl, codec.Message{Kind: codec.MessageHeartbeat, Group: 2}, codec.Frame{}, codec.Data{})
	send(codec.LaneSnapshot, codec.Message{Kind: codec.MessageSnapshot, Group: 1}, codec.Frame{},
		codec.SealData(append(make([]byte, codec.DataHeaderSize), "no piece"...)))
	m, err := r.Wait(t.Context(), engine.When("all of it to be dropped", func(m engine.Metrics) bool { return m.Malformed == 4 }))
	if err != nil || m.Last.Index != 0 {
		t.Errorf("the log reaches %v, %v", m.Last, err)
	}
	send(codec.LaneAppend, appended, membership(codec.AppendMembership(nil, &members)), codec.Data{})
	if _, err := r.Wait(t.Context(), engine.LastAtLeast(1)); err != nil {
		t.Errorf("after all that: %v", err)
	}
}

// leaderFrameOf returns a frame of one entry.
func leaderFrameOf(t *testing.T, meta codec.FrameMeta, data []byte) codec.Frame {
	t.Helper()
	f, err := codec.SealFrame(codec.AppendEntry(make([]byte, codec.FrameHeaderSize), data), meta, codec.CompressionNone)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// TestImpostorThatWasLetIn: a membership names another disk than the one that had used an ID. From
// then on, messages of that disk are dropped.
func TestImpostorThatWasLetIn(t *testing.T) {
	t.Parallel()
	net := netio.NewNetwork()
	log := engine.MemoryLog()
	r, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "test", Log: log, Transport: net.Transport(1, "test", log.Incarnation()),
		ElectionTimeoutMin: 10 * time.Second, ElectionTimeoutMax: 20 * time.Second}, testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	impostor, leader := newRawPeer(t, net, 2), newRawPeer(t, net, 3)
	vote := codec.Vote{Leader: codec.LeaderID{Term: 1, Node: 3}, Committed: true}
	hello := codec.Packet{Node: 1, Message: codec.Message{Kind: codec.MessageVote, Group: 2}}
	impostor.net.Send(codec.LaneControl, []codec.Packet{hello})
	if _, err := r.Wait(t.Context(), engine.When("the impostor to be let in", func(m engine.Metrics) bool { return m.Malformed == 1 })); err != nil {
		t.Fatal(err)
	}
	members := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1, Address: "1", Incarnation: log.Incarnation()},
		codec.Node{ID: 2, Address: "2", Incarnation: codec.Incarnation{99}}, codec.Node{ID: 3, Address: "3", Incarnation: codec.Incarnation{3}})
	f := leaderFrameOf(t, codec.FrameMeta{Group: 1, Leader: vote.Leader, First: 1, Count: 1, Kind: codec.EntryMembership},
		codec.AppendMembership(nil, &members))
	leader.net.Send(codec.LaneAppend, []codec.Packet{{Node: 1, Frame: f,
		Message: codec.Message{Kind: codec.MessageAppend, Group: 1, Vote: vote, Stream: 1}}})
	if _, err := r.Wait(t.Context(), engine.MembershipHas(1, 2, 3)); err != nil {
		t.Fatal(err)
	}
	before := r.Metrics()
	impostor.net.Send(codec.LaneControl, []codec.Packet{hello})
	if m, err := r.Wait(t.Context(), engine.When("its message to be dropped", func(m engine.Metrics) bool { return m.Untrusted > before.Untrusted })); err != nil || m.Malformed != 1 {
		t.Errorf("it is heard: %d malformed, %v", m.Malformed, err)
	}
}
