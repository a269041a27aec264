package search

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// stateID is the number of a state of one node. The numbers below nodesMax stand for the nodes
// before their start.
type stateID uint32

// nodeState is what the search knows about a state of a node without having the node.
type nodeState struct {
	// The input via leads from the state parent to this one.
	parent stateID
	via    input

	// disk is what a crash would leave, and log includes the pending writes.
	disk   diskID
	log    logID
	vote   codec.Vote
	commit codec.Index
	role   consensus.Role
	// floor is the entry that the node waits for, zero for none. It may be [consensus.MoreThanAny].
	floor codec.LogID

	stalled, hasPending bool
	// denied is set on a leader if a peer denies entries that it had acknowledged.
	denied bool
	// blocked is set while a leader refuses writes, or keeps them waiting. The search has no queue of
	// writes.
	blocked, hearsLeader bool
}

// transition is the result of an input.
type transition struct {
	next stateID
	// sent has a queue for each receiver.
	sent  [nodesMax]queueID
	facts factsID
	// closed is the disk after an inputClose.
	closed diskID
	fault  faultID
}

// faultID is the number of the text of a fault, 0 for none.
type faultID uint32

type transitionKey struct {
	from stateID
	in   input
}

// memo computes each transition of a node once. A member can't be copied, since it holds closures.
// So a state is stored as the inputs that lead to it, and replayed on a new member when needed.
//
// Owner: one search, or one replay.
type memo struct {
	cluster *cluster
	// merges is false in a replay, where each transition leads to a state of its own.
	merges bool
	hasher hasher

	states        []nodeState
	byFingerprint map[uint64]stateID
	transitions   map[transitionKey]transition

	logs      *logs
	network   network
	disks     table[diskID, disk]
	diskLists lists[disksID, diskID]
	logLists  lists[logsID, logID]
	facts     lists[factsID, fact]
	faults    table[faultID, string]

	// live are the members that have reached the newest states, which are likely to be needed next.
	live   [nodesMax]*node
	liveAt [nodesMax]stateID
}

// newMemo returns a memo that merges states. Unless exactTimes is set, it merges those whose
// times differ, and removes the stamps from messages.
func newMemo(s *Scenario) *memo {
	exactTimes := s.bounds[reads] > 0
	return &memo{
		cluster: &s.cluster, merges: true,
		hasher:        hasher{exactTimes: exactTimes, fields: map[reflect.Type][]treatment{}},
		states:        make([]nodeState, nodesMax),
		byFingerprint: map[uint64]stateID{},
		transitions:   map[transitionKey]transition{},
		logs:          newLogs(),
		network:       newNetwork(exactTimes),
		disks:         newTable[diskID, disk](),
		diskLists:     newLists[disksID, diskID](),
		logLists:      newLists[logsID, logID](),
		facts:         newLists[factsID, fact](),
		faults:        newTable[faultID, string](),
	}
}

// newExactMemo returns a memo that neither merges states nor changes messages.
func newExactMemo(s *Scenario) *memo {
	m := newMemo(s)
	m.merges, m.network.keepsStamps = false, true
	return m
}

// step returns what follows from an input to node i.
func (m *memo) step(i int, from stateID, in input) transition {
	key := transitionKey{from, in}
	t, known := m.transitions[key]
	if !known {
		t = m.compute(i, from, in)
		m.transitions[key] = t
	}
	return t
}

// rebuild returns a member in a state.
func (m *memo) rebuild(i int, at stateID) *node {
	if n := m.live[i]; n != nil && m.liveAt[i] == at {
		m.live[i] = nil
		return n
	}
	if at < nodesMax {
		return newNode(idOf(i), m.cluster, m.logs)
	}
	n := m.rebuild(i, m.states[at].parent)
	m.feed(n, m.states[at].via)
	return n
}

// feedAndRecover makes a panic of the member its fault.
func (m *memo) feedAndRecover(n *node, in input) {
	defer func() {
		if cause := recover(); cause != nil {
			n.violate("panics: %v", cause)
		}
	}()
	m.feed(n, in)
}

func (m *memo) compute(i int, from stateID, in input) transition {
	n := m.rebuild(i, from)
	m.feedAndRecover(n, in)
	if n.fault != "" {
		return transition{next: from, fault: m.faults.number(n.fault)}
	}
	if in.kind == inputClose {
		return transition{next: from, closed: m.disks.number(n.storage.contents())}
	}
	t := transition{next: m.stateOf(n, from, in), facts: m.facts.with(0, n.observer.facts...)}
	for to := range m.cluster.size() {
		t.sent[to] = m.network.queueFor(idOf(to), n.sent)
	}
	return t
}

// stateOf returns the number of a node's state, to which an input has just led.
func (m *memo) stateOf(n *node, from stateID, in input) stateID {
	afterCrash := n.storage.contents()
	afterCrash.crashed = true
	d, id := m.disks.number(afterCrash), stateID(len(m.states))
	if m.merges {
		fingerprint := m.hasher.fingerprint(n, d)
		if known, is := m.byFingerprint[fingerprint]; is {
			return known
		}
		m.byFingerprint[fingerprint] = id
	}
	status := n.member.Status()
	m.states = append(m.states, nodeState{
		parent: from, via: in, disk: d, log: n.storage.written.log,
		vote: status.Vote, commit: status.Commit, role: status.Role,
		stalled: n.stalled, hasPending: len(n.storage.pending) > 0,
		denied:  slices.ContainsFunc(n.member.Core().Peers(nil), func(p consensus.PeerStatus) bool { return p.Lost }),
		floor:   n.observer.floor(),
		blocked: status.Blocked || n.member.AwaitsLevel(), hearsLeader: n.member.Core().HearsLeader(n.now),
	})
	i := positionOf(n.id)
	m.live[i], m.liveAt[i] = n, id
	return id
}
