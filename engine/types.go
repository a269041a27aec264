package engine

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/live"
	"github.com/millrace/millrace/internal/fault"
)

// Comparison selects what nodes compare to detect state machines that differ; see [Config].Compare.
type Comparison = contract.Comparison

// Aliases for types in package codec, so that a program needs no other import.
type (
	// Node is a member of a cluster. Most programs set only its ID and Address. Its field Data is
	// the node's [Config].MemberData, such as its address for clients. [codec.Node] describes the
	// other fields.
	Node = codec.Node

	// NodeID permanently identifies a node and its data directory: a node that lost its disk needs
	// a new ID. 0 means no node.
	NodeID = codec.NodeID

	// Incarnation is the random identity of a node's log. Peers use it to detect a node ID that is
	// reused with a different data directory.
	Incarnation = codec.Incarnation

	// Membership lists the nodes of a cluster and says which of them vote. [NewMembership] makes
	// one; see [codec.Membership].
	//
	// Its method Node(id NodeID) (Node, bool) finds a member, IsVoter(id NodeID) bool tells whether
	// it votes, and Clone() Membership returns a deep copy.
	Membership = codec.Membership

	// VoterConfig is a set of voters and their quorum system.
	VoterConfig = codec.VoterConfig

	// QuorumSystem is the rule that says which sets of voters can elect a leader or commit an
	// entry, for [SetQuorum]. [codec.QuorumSystem] describes the fields.
	QuorumSystem = codec.QuorumSystem

	// QuorumGroup is a failure domain in a [QuorumSystem] of the kind [QuorumHierarchical].
	QuorumGroup = codec.QuorumGroup

	// QuorumKind is the kind of a [QuorumSystem].
	QuorumKind = codec.QuorumKind

	// Term is a Raft term. Terms grow, but are not consecutive, and need more than 32 bits.
	Term = codec.Term

	// Index is the position of an entry in the log, a uint64. The first is 1.
	Index = codec.Index

	// LogID identifies an entry by the leader that proposed it, and its index.
	//
	// Its fields are Leader LeaderID and Index Index. Its methods are Compare(LogID) int, IsZero()
	// bool and String() string.
	LogID = codec.LogID

	// LeaderID identifies a leadership by its term and node.
	LeaderID = codec.LeaderID

	// Vote is the newest leadership that a node has voted for or followed.
	Vote = codec.Vote

	// EntryKind distinguishes proposals from the entries that the engine itself appends.
	EntryKind = codec.EntryKind

	// Compression is a compression algorithm for entries or snapshots; see [Config].
	Compression = codec.Compression
)

// Quorum systems.
const (
	// QuorumMajority: more than half of the voters elect a leader or commit an entry.
	QuorumMajority = codec.QuorumMajority
	// QuorumFlexible: QuorumSystem.Election voters elect a leader, QuorumSystem.Write voters commit
	// an entry.
	QuorumFlexible = codec.QuorumFlexible
	// QuorumWeighted: like QuorumFlexible, but each voter counts with its weight.
	QuorumWeighted = codec.QuorumWeighted
	// QuorumHierarchical: a quorum of groups decides, and in each of them a quorum of its voters.
	QuorumHierarchical = codec.QuorumHierarchical
)

// Kinds of entries. [Raft.ReadLog] returns all of them; a state machine receives proposals only,
// always as EntryNormal.
const (
	// EntryNormal is a proposal.
	EntryNormal = codec.EntryNormal
	// EntryBlank is an empty entry, such as the first one of each leader.
	EntryBlank = codec.EntryBlank
	// EntryMembership is a membership.
	EntryMembership = codec.EntryMembership
	// EntrySession is a command of a [Session], or the opening or closing of one.
	EntrySession = codec.EntrySession
	// EntryRestore is a part of a state that [Raft.Restore] loads.
	EntryRestore = codec.EntryRestore
)

// What nodes compare; see [Config].Compare.
const (
	// CompareOff: nothing.
	CompareOff = contract.CompareOff
	// CompareResults: the results of their state machines for the same entries. Every node must
	// return the same bytes for an entry, apart from gob's numbers for types. States that differ but give the same results are not
	// detected. That includes whatever Tick does, and a Restore that loses a part of the state, until a
	// result depends on it.
	CompareResults = contract.CompareResults
	// CompareDigests: the digests that a [Digester] returns.
	CompareDigests = contract.CompareDigests
)

// Compression algorithms.
const (
	CompressionNone = codec.CompressionNone
	CompressionS2   = codec.CompressionS2 // fast; for entries only
	CompressionZstd = codec.CompressionZstd
)

// NewMembership returns the membership in which each of the nodes has one vote and a majority
// decides, for [Raft.Initialize].
//
// In such a cluster a term can have several leaders, one after the other, which resolves a split
// vote without a new term. This can't be changed later. For one leader per term, as in the Raft
// paper, use [codec.NewMembership] with [codec.OneLeaderPerTerm].
//
// It omits nodes that are Leaving, which [Raft.Membership] lists during a change.
func NewMembership(nodes ...Node) Membership {
	staying := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return n.Leaving })
	return codec.NewMembership(codec.SeveralLeadersPerTerm, staying...)
}

// ParseNodes parses a user-supplied list of nodes, such as 1=10.0.0.1:7001,2=10.0.0.2:7001, for
// [NewMembership]. The calls that take the nodes also check whether others can reach such
// addresses.
//
// Errors: an [ArgumentError] that names the item that lacks a positive ID or a port, or the
// duplicate ID or address.
func ParseNodes(list string) ([]Node, error) {
	const what = "a list of nodes"
	var nodes []Node
	taken := map[string]bool{}
	for item := range strings.SplitSeq(list, ",") {
		id, address, _ := strings.Cut(item, "=")
		number, err := strconv.ParseUint(id, 10, 64)
		validID := err == nil && number > 0
		_, port, err := net.SplitHostPort(address)
		validAddress := err == nil && port != ""
		if !validID || !validAddress {
			return nil, fault.Argument(what, item, "ID=HOST:PORT with an ID above 0, such as 1=10.0.0.1:7001")
		}
		id = fmt.Sprint("ID ", number)
		for _, own := range []string{id, address} {
			if taken[own] {
				return nil, fault.Argument(what, own+" twice", "a different one for each node")
			}
			// An unspecified address may be repeated, since each node takes it for its own machine.
			taken[own] = own == id || !live.IsUnspecified(address)
		}
		nodes = append(nodes, Node{ID: NodeID(number), Address: address})
	}
	return nodes, nil
}
