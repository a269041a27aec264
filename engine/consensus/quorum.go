package consensus

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/codec"
)

// QuorumUse is the purpose of a quorum. The two may need different sets of voters.
type QuorumUse uint8

const (
	// ElectionQuorum is a set of voters whose votes elect a leader.
	ElectionQuorum QuorumUse = iota
	// WriteQuorum is a set of voters whose copies commit an entry, and whose answers extend a
	// lease.
	WriteQuorum

	quorumUses
)

// String returns the purpose's name.
func (u QuorumUse) String() string {
	switch u {
	case ElectionQuorum:
		return "election"
	case WriteQuorum:
		return "write"
	}
	return fmt.Sprintf("QuorumUse(%d)", uint8(u))
}

// voterSet is one config of the effective membership, prepared for counting. Every quorum system
// has one of two forms:
//
//	groups    enough groups, each with enough members: hierarchical; majority and flexible have one group
//	weights   members with enough total weight: weighted; the members are those of the only group
//
// Members are positions in the membership's list of nodes and in the leader's list of peers.
type voterSet struct {
	groups []voterGroup
	need   [quorumUses]uint64 // number of groups, or total weight
	// weights are those of the members, nil unless the system is weighted.
	weights []uint64
	// ranks orders the members, by their index in the group, by ascending value at the last count.
	// The next count sorts it again, which is cheap because values change little in between.
	ranks []int
}

// voterGroup is a group of members and how many of them form a quorum. need is unused in a weighted
// set.
type voterGroup struct {
	members []int
	need    [quorumUses]int
}

// electorate is the effective membership, prepared for counting votes and matches.
//
// Owner: the [Core] it is part of.
type electorate struct {
	membership *codec.Membership // nil before initialization
	at         codec.LogID       // log id of its entry
	sets       []voterSet
	nodes      []codec.NodeID // by position, ascending
	voter      []bool         // by position: votes in any set
	witness    []bool         // by position: stores frame headers only
	priority   []uint8        // by position: preference as leader, greater values first
	self       int            // this node's position, -1 if it is not a member
}

func newElectorate(self codec.NodeID, m *codec.Membership, at codec.LogID) electorate {
	e := electorate{membership: m, at: at, self: -1}
	if m == nil {
		return e
	}
	e.nodes = make([]codec.NodeID, len(m.Nodes))
	e.voter = make([]bool, len(m.Nodes))
	e.witness = make([]bool, len(m.Nodes))
	e.priority = make([]uint8, len(m.Nodes))
	for i, n := range m.Nodes {
		e.nodes[i] = n.ID
		e.witness[i], e.priority[i] = n.Witness, n.Priority
	}
	for i := range m.Configs {
		set := e.newSet(&m.Configs[i])
		for _, g := range set.groups {
			for _, position := range g.members {
				e.voter[position] = true
			}
		}
		e.sets = append(e.sets, set)
	}
	e.self = e.position(self)
	return e
}

func (e *electorate) newSet(config *codec.VoterConfig) voterSet {
	q := &config.Quorum
	one := voterGroup{members: e.positions(config.Voters)}
	set := voterSet{need: [quorumUses]uint64{1, 1}}
	switch q.Kind {
	case codec.QuorumMajority:
		one.need = [quorumUses]int{len(one.members)/2 + 1, len(one.members)/2 + 1}
	case codec.QuorumFlexible:
		one.need = [quorumUses]int{int(q.Election), int(q.Write)}
	case codec.QuorumWeighted:
		set.need = [quorumUses]uint64{uint64(q.Election), uint64(q.Write)}
		for i, w := range q.Weights {
			set.weights = append(set.weights, uint64(w))
			set.ranks = append(set.ranks, i)
		}
	case codec.QuorumHierarchical:
		set.need = [quorumUses]uint64{uint64(q.Election), uint64(q.Write)}
		for _, g := range q.Groups {
			set.groups = append(set.groups, voterGroup{
				members: e.positions(g.Voters),
				need:    [quorumUses]int{int(g.Election), int(g.Write)},
			})
		}
		return set
	default:
		panic(fmt.Sprintf("BUG: quorum system %v, which Validate does not know", q.Kind))
	}
	set.groups = []voterGroup{one}
	return set
}

// CanCommit reports whether the allowed members include a write quorum.
func CanCommit(m *codec.Membership, allowed func(codec.NodeID) bool) bool {
	return includesQuorum(m, allowed, WriteQuorum)
}

// CanElect reports whether the allowed members include an election quorum.
func CanElect(m *codec.Membership, allowed func(codec.NodeID) bool) bool {
	return includesQuorum(m, allowed, ElectionQuorum)
}

// HasQuorum reports whether the allowed members can work alone: they can both elect and commit.
func HasQuorum(m *codec.Membership, allowed func(codec.NodeID) bool) bool {
	return CanElect(m, allowed) && CanCommit(m, allowed)
}

func includesQuorum(m *codec.Membership, allowed func(codec.NodeID) bool, use QuorumUse) bool {
	e := newElectorate(0, m, codec.LogID{})
	has := make([]bool, len(m.Nodes))
	for i, n := range m.Nodes {
		has[i] = allowed(n.ID)
	}
	return e.hold(has, use)
}

// position returns -1 for a node that is no member. It searches linearly, since most groups have
// three.
func (e *electorate) position(id codec.NodeID) int { return slices.Index(e.nodes, id) }

func (e *electorate) positions(ids []codec.NodeID) []int {
	positions := make([]int, len(ids))
	for i, id := range ids {
		positions[i] = e.position(id)
	}
	return positions
}

func (e *electorate) isVoter(id codec.NodeID) bool {
	i := e.position(id)
	return i >= 0 && e.voter[i]
}

// isWitness reports whether the node at position is a witness; position may be -1.
func (e *electorate) isWitness(position int) bool { return position >= 0 && e.witness[position] }

// elected reports whether the granted votes, by position, include an election quorum of every set.
func (e *electorate) elected(granted []bool) bool { return e.hold(granted, ElectionQuorum) }

// hold reports whether the marked positions include a quorum of every set.
func (e *electorate) hold(has []bool, use QuorumUse) bool {
	for i := range e.sets {
		if !e.sets[i].holds(has, use) {
			return false
		}
	}
	return len(e.sets) > 0
}

// holds reports whether the marked positions include a quorum of this set.
func (s *voterSet) holds(has []bool, use QuorumUse) bool {
	if s.weights != nil {
		return s.weightOf(has) >= s.need[use]
	}
	groups := uint64(0)
	for i := range s.groups {
		count := 0
		for _, position := range s.groups[i].members {
			if has[position] {
				count++
			}
		}
		if count >= s.groups[i].need[use] {
			groups++
		}
	}
	return groups >= s.need[use]
}

func (s *voterSet) weightOf(has []bool) uint64 {
	sum := uint64(0)
	for i, position := range s.groups[0].members {
		if has[position] {
			sum += s.weights[i]
		}
	}
	return sum
}

// reached returns the greatest value that a write quorum of every set has reached, or zero if there
// is no set. values are by position; scratch must be as long.
func reached[T cmp.Ordered](e *electorate, values, scratch []T) T {
	var least T
	for i := range e.sets {
		if v := reachedBy(&e.sets[i], values, scratch); i == 0 || v < least {
			least = v
		}
	}
	return least
}

// reachedBy returns the greatest value that a write quorum of one set has reached. If k members of
// a group form a quorum, that is the k-th largest value in the group. The same rule then applies to
// the groups.
func reachedBy[T cmp.Ordered](s *voterSet, values, scratch []T) T {
	switch {
	case s.weights != nil:
		return reachedByWeight(s, values)
	case len(s.groups) == 1:
		g := &s.groups[0]
		return kthLargest(gather(values, g.members, scratch), g.need[WriteQuorum])
	}
	// What follows reuses scratch: the i-th group's result replaces scratch[i]. No group is empty,
	// so the members of later groups fit behind it.
	for i := range s.groups {
		g := &s.groups[i]
		scratch[i] = kthLargest(gather(values, g.members, scratch[i:]), g.need[WriteQuorum])
	}
	return kthLargest(scratch[:len(s.groups)], int(s.need[WriteQuorum]))
}

func reachedByWeight[T cmp.Ordered](s *voterSet, values []T) T {
	members := s.groups[0].members
	slices.SortFunc(s.ranks, func(a, b int) int { return cmp.Compare(values[members[a]], values[members[b]]) })
	sum := uint64(0)
	for _, i := range slices.Backward(s.ranks) {
		sum += s.weights[i]
		if sum >= s.need[WriteQuorum] {
			return values[members[i]]
		}
	}
	panic(fmt.Sprintf("BUG: all weights are %d together, a write needs %d", sum, s.need[WriteQuorum]))
}

func gather[T any](values []T, positions []int, scratch []T) []T {
	scratch = scratch[:len(positions)]
	for i, position := range positions {
		scratch[i] = values[position]
	}
	return scratch
}

// kthLargest returns the k-th largest value, counted from 1, and sorts values. For so few of them,
// [slices.Sort] takes longer to get to its insertion sort than that takes.
func kthLargest[T cmp.Ordered](values []T, k int) T {
	for i := 1; i < len(values); i++ {
		for j := i; j > 0 && values[j] < values[j-1]; j-- {
			values[j], values[j-1] = values[j-1], values[j]
		}
	}
	return values[len(values)-k]
}
