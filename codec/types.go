package codec

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"time"
)

// Term is a Raft term (Raft 5.1); 0 means none. Terms grow, but are not consecutive: a new one is
// usually the time in milliseconds since 1970, and so needs more than 32 bits.
type Term uint64

// Index is the position of an entry in the log. The first is 1; 0 means none.
type Index uint64

// NodeID identifies a node, together with its data directory. A node that lost its disk needs a new
// ID. 0 is not a valid ID.
type NodeID uint64

// GroupID identifies a Raft group. The groups of a node share its log and transport.
type GroupID uint64

// ControlBit is in no group's ID. It is set in [Message.Group] if a message has one of Raft's kinds
// but is no part of Raft, so that a node which doesn't know the message drops it.
const ControlBit GroupID = 1 << 63

// LeaderID identifies a leadership by its term and leader. In the mode [SeveralLeadersPerTerm] a
// term can have several, ordered by node ID.
type LeaderID struct {
	Term Term
	Node NodeID
}

// Compare returns -1, 0 or +1. It compares terms, then node IDs.
func (l LeaderID) Compare(o LeaderID) int {
	// Calls of cmp.Compare would keep this from being inlined.
	switch {
	case l == o:
		return 0
	case l.Term < o.Term || (l.Term == o.Term && l.Node < o.Node):
		return -1
	}
	return 1
}

// IsZero reports whether l is the zero value, which means no leader.
func (l LeaderID) IsZero() bool { return l == LeaderID{} }

// String returns, for example, "T5-N2" for term 5 and node 2.
func (l LeaderID) String() string { return fmt.Sprintf("T%d-N%d", l.Term, l.Node) }

// LogID identifies an entry by the leader that proposed it and its index. Entries with equal log
// IDs are equal (Raft 5.3). The zero value is the position before the first entry.
type LogID struct {
	Leader LeaderID
	Index  Index
}

// Compare returns -1, 0 or +1. It compares leader IDs, then indexes. A node votes only for
// candidates whose last log ID is not less than its own (Raft 5.4.1).
func (l LogID) Compare(o LogID) int {
	if c := l.Leader.Compare(o.Leader); c != 0 {
		return c
	}
	return cmp.Compare(l.Index, o.Index)
}

// MaxLogID returns the greater of two log IDs.
func MaxLogID(a, b LogID) LogID {
	if a.Compare(b) < 0 {
		return b
	}
	return a
}

// IsZero reports whether l is the zero value.
func (l LogID) IsZero() bool { return l == LogID{} }

// String returns, for example, "T5-N2-17" for index 17.
func (l LogID) String() string { return fmt.Sprintf("%v-%d", l.Leader, l.Index) }

// Vote is the latest leadership that a node has voted for or followed. Committed is set once a
// quorum has granted it, which makes Leader the established leader.
type Vote struct {
	Leader    LeaderID
	Committed bool
}

// IsZero reports whether v is the zero value: the node has never voted.
func (v Vote) IsZero() bool { return v == Vote{} }

// Compare returns -1, 0 or +1. It compares leader IDs; a committed vote is greater than an
// uncommitted one. This is the order of votes in the mode [SeveralLeadersPerTerm].
func (v Vote) Compare(o Vote) int {
	if c := v.Leader.Compare(o.Leader); c != 0 {
		return c
	}
	switch {
	case v.Committed == o.Committed:
		return 0
	case v.Committed:
		return 1
	default:
		return -1
	}
}

// Covers reports whether a node with vote o can change to v, or already has it. In the mode
// [SeveralLeadersPerTerm], v must not be less than o. In the mode [OneLeaderPerTerm], a node can't
// change between two uncommitted votes of the same term, but can change from one to a committed
// vote.
func (v Vote) Covers(o Vote, mode VoteMode) bool {
	if v.Leader.Term != o.Leader.Term || mode == SeveralLeadersPerTerm {
		return v.Compare(o) >= 0
	}
	if v.Leader.Node == o.Leader.Node {
		return v.Committed || !o.Committed
	}
	// A quorum has granted a committed vote, so the candidate that this node voted for has lost.
	return (v.Committed && !o.Committed) || o.Leader.IsZero()
}

// String returns, for example, "T5-N2+" for a committed vote and "T5-N2" for an uncommitted one.
func (v Vote) String() string {
	if v.Committed {
		return v.Leader.String() + "+"
	}
	return v.Leader.String()
}

// VoteMode defines how many leaders a term can have. It can't be changed after a cluster was
// initialized.
type VoteMode uint8

const (
	// SeveralLeadersPerTerm lets a voter change to a candidate with a greater node ID in the same
	// term, so that a split vote needs no new term.
	SeveralLeadersPerTerm VoteMode = 1
	// OneLeaderPerTerm is the rule of the Raft paper: a node votes once per term.
	OneLeaderPerTerm VoteMode = 2
)

// String returns the name of the mode.
func (m VoteMode) String() string {
	switch m {
	case SeveralLeadersPerTerm:
		return "several-leaders-per-term"
	case OneLeaderPerTerm:
		return "one-leader-per-term"
	}
	return fmt.Sprintf("VoteMode(%d)", uint8(m))
}

// EntryKind is the type of a log entry.
type EntryKind uint8

const (
	// EntryNormal is a proposal for the state machine.
	EntryNormal EntryKind = 1
	// EntryBlank is an empty entry, which each new leader appends (Raft 8).
	EntryBlank EntryKind = 2
	// EntryMembership contains an encoded [Membership].
	EntryMembership EntryKind = 3
	// EntrySession opens or closes a client session, or contains a proposal that is applied only
	// once (thesis 6.3).
	EntrySession EntryKind = 4
	// EntryRestore contains a part of a state that replaces that of the state machine.
	EntryRestore EntryKind = 5
)

// String returns the name of the kind.
func (k EntryKind) String() string {
	switch k {
	case EntryNormal:
		return "normal"
	case EntryBlank:
		return "blank"
	case EntryMembership:
		return "membership"
	case EntrySession:
		return "session"
	case EntryRestore:
		return "restore"
	}
	return fmt.Sprintf("EntryKind(%d)", uint8(k))
}

// Commands reports whether entries of this kind contain proposals. A frame can have many of them,
// and witnesses do not store them.
func (k EntryKind) Commands() bool { return k == EntryNormal || k == EntrySession || k == EntryRestore }

// Entry is a log entry. A state machine gets a copy of Data. Elsewhere Data aliases the frame, and
// must not be modified.
type Entry struct {
	ID   LogID
	Kind EntryKind // always EntryNormal for a state machine
	// RuleVersion is the version of the rules under which the entry must be applied. Only a state
	// machine gets it: see Versioned in package engine. Frames don't contain it.
	RuleVersion RuleVersion
	Data        []byte // the proposal
	// Time is the leader's time when it proposed the entry, in UTC and whole milliseconds. Every
	// node gets the same value, even after a restart. It never decreases from one entry to the
	// next. Compare it only with times of other entries: the clocks of callers and readers differ
	// from the leader's.
	//
	// Only a state machine gets it, and only if the cluster keeps the time: see Config.EntryTime in
	// package engine. Otherwise it is zero, also from Raft.ReadLog. Frames don't contain it.
	Time time.Time
}

// Incarnation is the random ID of a node's data directory, created with it. Nodes without a
// directory get a new one at each start. Peers use it to detect that a node ID is used with another
// directory.
type Incarnation [16]byte

// IsZero reports whether i is the zero value.
func (i Incarnation) IsZero() bool { return i == Incarnation{} }

// String returns 32 hexadecimal digits.
func (i Incarnation) String() string { return hex.EncodeToString(i[:]) }
