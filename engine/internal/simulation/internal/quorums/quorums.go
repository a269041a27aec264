package quorums

import (
	"slices"

	"github.com/millrace/millrace/codec"
)

// Set reports whether it contains a node.
type Set = func(codec.NodeID) bool

func countOf(ids []codec.NodeID, has Set) (n uint32) {
	for _, id := range ids {
		if has(id) {
			n++
		}
	}
	return n
}

// quorumOf reports whether a set contains an election or write quorum of one config.
func quorumOf(c *codec.VoterConfig, has Set, election bool) bool {
	q := &c.Quorum
	least := func(election uint32, write uint32, forElection bool) uint32 {
		if forElection {
			return election
		}
		return write
	}
	need := least(q.Election, q.Write, election)
	switch q.Kind {
	case codec.QuorumMajority:
		return 2*countOf(c.Voters, has) > uint32(len(c.Voters))
	case codec.QuorumFlexible:
		return countOf(c.Voters, has) >= need
	case codec.QuorumWeighted:
		sum := uint32(0)
		for i, id := range c.Voters {
			if has(id) {
				sum += q.Weights[i]
			}
		}
		return sum >= need
	case codec.QuorumHierarchical:
		groups := uint32(0)
		for i := range q.Groups {
			g := &q.Groups[i]
			if countOf(g.Voters, has) >= least(g.Election, g.Write, election) {
				groups++
			}
		}
		return groups >= need
	}
	return false
}

// Elects reports whether a set contains an election quorum of every config.
func Elects(m *codec.Membership, has Set) bool { return quorumsOf(m, has, true) }

// Writes reports whether a set contains a write quorum of every config.
func Writes(m *codec.Membership, has Set) bool { return quorumsOf(m, has, false) }

func quorumsOf(m *codec.Membership, has Set, election bool) bool {
	for i := range m.Configs {
		if !quorumOf(&m.Configs[i], has, election) {
			return false
		}
	}
	return true
}

// Unsafe names two disjoint quorums that must intersect, or a write quorum of witnesses, or returns
// "". It tries every set of voters against its complement, since supersets of quorums are quorums.
func Unsafe(m *codec.Membership) string {
	for i := range m.Configs {
		c := &m.Configs[i]
		if quorumOf(c, func(id codec.NodeID) bool { return IsWitness(m, id) }, false) {
			return "witnesses alone hold a write quorum"
		}
		for bits := range 1 << len(c.Voters) {
			in := func(id codec.NodeID) bool {
				at, ok := slices.BinarySearch(c.Voters, id)
				return ok && bits>>at&1 != 0
			}
			out := func(id codec.NodeID) bool { return !in(id) }
			switch {
			case !quorumOf(c, in, true):
			case quorumOf(c, out, false):
				return "an election quorum and a write quorum miss each other"
			case m.Mode == codec.OneLeaderPerTerm && quorumOf(c, out, true):
				return "two election quorums miss each other"
			}
		}
	}
	return ""
}

// IsWitness reports whether a node is a member that stores no entries.
func IsWitness(m *codec.Membership, id codec.NodeID) bool {
	n, ok := m.Node(id)
	return ok && n.Witness
}

// ShareConfig reports whether two memberships have an identical config.
func ShareConfig(a, b *codec.Membership) bool {
	for i := range a.Configs {
		for j := range b.Configs {
			if a.Configs[i].Equal(&b.Configs[j]) {
				return true
			}
		}
	}
	return false
}
