package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal"
)

const timeout = 100 * time.Millisecond

// group runs some members in one goroutine. The test controls time and the delivery of packets.
type group struct {
	t       testing.TB
	now     consensus.Instant
	members map[codec.NodeID]*member
	lost    func(from codec.NodeID, p *codec.Packet) bool // may be nil
	apart   func(from, to codec.NodeID) bool              // pairs without a connection; may be nil
}

// member is one of them, with a log in memory.
type member struct {
	*wal.MemoryGroup
	*Replica
	log        *wal.Memory
	comparison contract.Comparison
	witness    bool
	adjust     func(*Config) // may be nil
	g          *group
	id         codec.NodeID
	inbox      Inbox
	spare      Inbox // whose space is used again
	work       Work
	written    uint64
	flushed    uint64
	syncing    bool // its writes become durable when the test says so
	applied    []string
	slow       bool // it applies nothing
	forgetful  bool // its state machine keeps nothing
	odd        bool // its state machine differs from the others'
	told       bool // the applier or a job has asked for a round
	notices    []event.Notice
	reads      []ReadAnswer
	machine    *pipeline.Applier
	proposed   *pipeline.Intake
}

func (m *member) Progress() (uint64, uint64) { return m.flushed, 0 }

func (m *member) Trim() {}

func (m *member) Release(codec.Index) {}

// lanes delivers packets to the other members.
type lanes struct {
	contract.Transport // only Send is called
	m                  *member
}

func (l lanes) Send(_ codec.Lane, packets []codec.Packet) {
	m := l.m
	for _, p := range packets {
		to := m.g.members[p.Node]
		if m.g.lost != nil && m.g.lost(m.id, &p) || to == nil {
			continue
		}
		p.Node = m.id
		to.inbox.Packets = append(to.inbox.Packets, p)
	}
}

// Connected implements the optional interface of transports that know it.
func (l lanes) Connected(to codec.NodeID, _ codec.Lane) bool {
	return l.m.g.apart == nil || !l.m.g.apart(l.m.id, to)
}

// Apply implements [contract.StateMachine].
func (m *member) Apply(entries []codec.Entry, results []contract.Result) error {
	for i, e := range entries {
		if m.forgetful {
			continue
		}
		m.applied = append(m.applied, string(e.Data))
		results[i].Data = fmt.Append(nil, m.Digest())
	}
	return nil
}

// Digest implements [contract.Digester].
func (m *member) Digest() uint64 {
	n := uint64(len(m.applied))
	if m.odd {
		return n + uint64(m.id)<<32
	}
	return n
}

// noSnapshots is a member's [Snapshots] that takes none.
type noSnapshots struct{}

func (noSnapshots) Chunk(*codec.Packet)           {}
func (noSnapshots) Replied(*codec.Packet)         {}
func (noSnapshots) Broken(codec.NodeID)           {}
func (noSnapshots) Wanted(consensus.SnapshotSend) {}
func (noSnapshots) Install(*codec.LogBase)        {}
func (noSnapshots) Purged(codec.LogID)            {}
func (noSnapshots) Applied(codec.FrameMeta)       {}
func (noSnapshots) Heal(codec.Index, error) bool  { return false }
func (noSnapshots) Round()                        {}
func (noSnapshots) Deadline() consensus.Instant   { return consensus.Never }

// newGroup returns members that are not initialized.
func newGroup(t testing.TB, size int) *group { return newComparingGroup(t, size, contract.CompareOff) }

// newComparingGroup returns members that compare their states.
func newComparingGroup(t testing.TB, size int, by contract.Comparison) *group {
	g := &group{t: t, members: map[codec.NodeID]*member{}}
	logs := map[codec.NodeID]*wal.Memory{}
	for id := codec.NodeID(1); id <= codec.NodeID(size); id++ {
		logs[id] = wal.NewMemory()
	}
	for id, log := range logs {
		m := &member{g: g, id: id, log: log, comparison: by}
		g.members[id] = m
		m.start(func(*codec.LogState) {})
	}
	for id, m := range g.members {
		for peer, other := range logs {
			if peer != id {
				if err := m.metadata.Registry().Verify(peer, other.Incarnation()); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	return g
}

// start begins a run of a member. change may change what its log says.
func (m *member) start(change func(*codec.LogState)) {
	t := m.g.t
	t.Helper()
	var state codec.LogState
	var err error
	if m.MemoryGroup, state, err = m.log.Group(1, func(seq uint64, _ error) {
		if m.written = seq; !m.syncing {
			m.flushed = seq
		}
	}); err != nil {
		t.Fatal(err)
	}
	change(&state)
	if m.proposed, err = pipeline.NewIntake(pipeline.IntakeConfig{}); err != nil {
		t.Fatal(err)
	}
	metadata := identity.NewMetadata(m.id, m.log, func(peer codec.NodeID) { m.inbox.Trusted = append(m.inbox.Trusted, peer) })
	cfg := Config{ClusterID: "test", UnappliedBytesMax: 1 << 20, ForwardBytesMax: 1 << 20, ProposalBytesMax: 1 << 20, FrameBytesMax: 1 << 16}
	cfg.Node, cfg.Group, cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax, cfg.HeartbeatInterval = m.id, 1, timeout, 2*timeout, timeout/10
	cfg.Compare, cfg.Witness, cfg.Config.Witness = m.comparison, m.witness, m.witness
	cfg.WindowBytesMax, cfg.WindowFramesMax, cfg.Seed = 1<<20, 100, uint64(m.id)
	if m.adjust != nil {
		m.adjust(&cfg)
	}
	m.Replica, err = New(cfg, state, m.g.now, Parts{Log: m, Transport: lanes{m: m}, Intake: m.proposed, Peers: metadata, Snapshots: noSnapshots{},
		WallClock: func() int64 { return 1_800_000_000_000 + int64(m.g.now)/1e6 },
		Post:      func(change func(*Inbox)) bool { change(&m.inbox); m.told = true; return true }})
	if err != nil {
		t.Fatal(err)
	}
	m.machine, err = pipeline.NewApplier(m, pipeline.ApplierStart{Manual: true, Compare: m.comparison}, pipeline.ApplierEvents{Room: func() { m.told = true }, Failed: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	m.Start(m.machine, 0)
}

// restart ends a member's run and begins another one.
func (m *member) restart(change func(*codec.LogState)) {
	m.g.t.Helper()
	if err := m.MemoryGroup.Close(); err != nil {
		m.g.t.Fatal(err)
	}
	m.inbox, m.applied, m.written, m.flushed = Inbox{}, nil, 0, 0
	m.start(change)
}

// receiveFrom puts a peer's control message into a member's inbox.
func (m *member) receiveFrom(peer codec.NodeID, message control.Message) {
	_, p := control.Encode(1, peer, message)
	m.inbox.Packets = append(m.inbox.Packets, p)
}

// round runs a round with the member's inbox.
func (m *member) round() {
	inbox := m.inbox
	m.inbox, m.spare.Packets = m.spare, nil
	m.work.Reset()
	m.Round(m.g.now, &inbox, &m.work)
	if cap(inbox.Packets) > 0 {
		clear(inbox.Packets)
		m.spare.Packets = inbox.Packets[:0]
	}
	m.notices = append(m.notices, m.work.Notices...)
	m.reads = append(m.reads, m.work.Reads...)
	for i := range m.work.Answers {
		m.work.Answers[i].Give(m.machine)
	}
	m.Send()
	for !m.slow && m.machine.Pump() {
	}
}

// pass advances the time, with a round for each member every millisecond.
func (g *group) pass(d time.Duration) {
	for end := g.now.Add(d); g.now < end; g.now = g.now.Add(time.Millisecond) {
		for id := codec.NodeID(1); id <= codec.NodeID(len(g.members)); id++ {
			g.members[id].round()
		}
	}
}

// until advances the time until a condition holds.
func (g *group) until(what string, so func() bool) {
	g.t.Helper()
	for range 100 {
		if so() {
			return
		}
		g.pass(timeout / 10)
	}
	g.t.Fatalf("not in 100 heartbeats: %s", what)
}

// led returns a group whose members all follow a leader.
func led(t testing.TB, size int) (g *group, leader, follower *member) {
	t.Helper()
	return newGroup(t, size).lead()
}

// firstMembership returns a membership in which all members vote.
func (g *group) firstMembership() *codec.Membership {
	var nodes []codec.Node
	for id := range g.members {
		nodes = append(nodes, codec.Node{ID: id, Address: fmt.Sprint("node ", id), Witness: g.members[id].witness})
	}
	first := codec.NewMembership(codec.SeveralLeadersPerTerm, nodes...)
	return &first
}

// lead initializes a group and waits until all members follow a leader.
func (g *group) lead() (_ *group, leader, follower *member) {
	g.t.Helper()
	size := len(g.members)
	g.members[1].inbox.Requests = []Request{Initialize{Caller: &answers{}, Membership: g.firstMembership()}, Command{&answers{}, consensus.Input{Kind: consensus.InputElect}}}
	g.until("all members follow one leader", func() bool {
		leader = nil
		for _, m := range g.members {
			if m.Status().Role == consensus.Leader && m.Status().Established {
				leader = m
			}
		}
		if leader == nil {
			return false
		}
		for _, m := range g.members {
			if m.Status().Leader != leader.id {
				return false
			}
		}
		return true
	})
	return g, leader, g.members[leader.id%codec.NodeID(size)+1]
}

// answers is a caller.
type answers struct {
	results []contract.Result
	errs    []error
}

func (a *answers) Answer(r contract.Result, err error) {
	a.results, a.errs = append(a.results, r), append(a.errs, err)
}

// eventsOf returns a member's events of a type.
func eventsOf[E contract.Event](m *member) (found []E) {
	for _, n := range m.notices {
		if e, ok := n.Event.(E); ok {
			found = append(found, e)
		}
	}
	return found
}

// linesOf returns a member's log lines that begin with some words.
func linesOf(m *member, words string) (found []event.Notice) {
	for _, n := range m.notices {
		if strings.HasPrefix(n.Message, words) {
			found = append(found, n)
		}
	}
	return found
}

// The beginnings of log lines that several tests look for.
const (
	lineClockAhead     = "clock of this node is ahead"
	lineClockBehind    = "clock of this node is behind"
	lineTimeFarAhead   = "entry time is more than a day ahead"
	lineTimeLeapt      = "entry time jumped"
	lineLevelRaised    = "raised the cluster's protocol level"
	linePeerTooOld     = "peer has a lower protocol level"
	lineNodeRolledBack = "data directory of this node was replaced"
)

func idsOf(nodes []codec.Node) (ids []codec.NodeID) {
	for _, n := range nodes {
		ids = append(ids, n.ID)
	}
	slices.Sort(ids)
	return ids
}
