package consensus

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/codec"
)

// ProveQuorums checks that a membership's quorum systems are safe. Each config is checked by
// itself, because each can decide alone before or after a joint membership:
//
//   - every election quorum must intersect every write quorum, so that a new leader has every
//     committed entry;
//   - with one leader per term, any two election quorums must intersect (with several, votes are
//     ordered instead);
//   - no write quorum may consist of witnesses only, so that a member stores each committed entry.
//
// A violation of the first two is an [IntersectionError], of the third a [WitnessQuorumError]; both
// include an example. An invalid membership returns the error of [codec.Membership.Validate].
//
// The check compares thresholds. It is exact except for weighted systems whose thresholds don't
// exceed the total weight. Their quorums may still intersect (weights 4 4 4, thresholds 5 and 7),
// which is a subset sum problem. It is solved as long as the weights have at most [weightSumsMax]
// distinct sums below the lower threshold, which always holds for up to 16 voters, and for
// thresholds up to that number. Beyond that a safe system may be refused; thresholds that together
// exceed the total weight avoid it.
func ProveQuorums(m *codec.Membership) error {
	if err := m.Validate(); err != nil {
		return err
	}
	e := newElectorate(0, m, codec.LogID{})
	for i := range e.sets {
		if err := e.proveIntersection(i, ElectionQuorum, WriteQuorum); err != nil {
			return err
		}
		if m.Mode == codec.OneLeaderPerTerm {
			if err := e.proveIntersection(i, ElectionQuorum, ElectionQuorum); err != nil {
				return err
			}
		}
		if s := &e.sets[i]; s.holds(e.witness, WriteQuorum) {
			quorum := s.smallest(slices.Clone(e.witness), WriteQuorum)
			return &WitnessQuorumError{Position: i, Config: m.Configs[i].Clone(), Quorum: e.ids(quorum)}
		}
	}
	return nil
}

// proveIntersection checks that any two quorums for these uses intersect. A quorum stays one when
// voters are added, so two are disjoint exactly if the voters can be split into one for each use.
func (e *electorate) proveIntersection(set int, first, second QuorumUse) error {
	s := &e.sets[set]
	split, undecided := s.split(first, second)
	if split == nil && !undecided {
		return nil
	}
	err := &IntersectionError{
		Position: set, Config: e.membership.Configs[set].Clone(), Uses: [2]QuorumUse{first, second},
	}
	if undecided {
		return err
	}
	halves := [2][]bool{make([]bool, len(e.voter)), make([]bool, len(e.voter))}
	for i := range s.groups {
		for _, position := range s.groups[i].members {
			halves[1][position] = true
		}
	}
	for _, position := range split {
		halves[0][position], halves[1][position] = true, false
	}
	for i, half := range halves {
		if !s.holds(half, err.Uses[i]) {
			panic(fmt.Sprintf("BUG: %v is no %v quorum of %v", e.ids(half), err.Uses[i], err.Config))
		}
		err.Quorums[i] = e.ids(s.smallest(half, err.Uses[i]))
	}
	return err
}

// smallest removes from a quorum every voter that is not needed, the last ones first.
func (s *voterSet) smallest(quorum []bool, use QuorumUse) []bool {
	for i := len(quorum) - 1; i >= 0; i-- {
		if quorum[i] {
			quorum[i] = false
			quorum[i] = !s.holds(quorum, use)
		}
	}
	return quorum
}

func (e *electorate) ids(marked []bool) []codec.NodeID {
	var ids []codec.NodeID
	for i, n := range e.membership.Nodes {
		if marked[i] {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// split returns members that form a quorum for the first use while the rest forms one for the
// second, or nil. undecided says that there may be such a split.
func (s *voterSet) split(first, second QuorumUse) (members []int, undecided bool) {
	if s.weights == nil {
		return s.splitGroups(first, second), false
	}
	return s.splitWeights(first, second)
}

// splitWeights looks for members with enough weight for the lower threshold that leave enough for
// the higher one.
func (s *voterSet) splitWeights(first, second QuorumUse) (members []int, undecided bool) {
	total := uint64(0)
	for _, w := range s.weights {
		total += w
	}
	lesser, greater := min(s.need[first], s.need[second]), max(s.need[first], s.need[second])
	if lesser+greater > total {
		return nil, false
	}
	chosen, undecided := subsetBetween(s.weights, lesser, total-greater)
	if chosen == nil {
		return nil, undecided
	}
	for i, member := range s.groups[0].members {
		if slices.Contains(chosen, i) == (s.need[first] == lesser) {
			members = append(members, member)
		}
	}
	return members, false
}

// splitGroups counts groups. A group with enough members for both quorums counts for both; any
// other counts for one of them. Groups share no voters, so each can be split by itself.
func (s *voterSet) splitGroups(first, second QuorumUse) (members []int) {
	room := func(g *voterGroup) bool { return g.need[first]+g.need[second] <= len(g.members) }
	both := 0
	for i := range s.groups {
		if room(&s.groups[i]) {
			both++
		}
	}
	more := func(use QuorumUse) int { return max(0, int(s.need[use])-both) }
	given := more(first)
	if given+more(second) > len(s.groups)-both {
		return nil
	}
	for i := range s.groups {
		g := &s.groups[i]
		if !room(g) {
			if given == 0 {
				continue
			}
			given--
		}
		members = append(members, g.members[:g.need[first]]...)
	}
	return members
}

// weightSumsMax limits the sums kept by the check: a few megabytes, and a fraction of a second for
// a thousand voters.
const weightSumsMax = 1 << 16

// weightSum is a sum of weights: the sum at index before plus the weight at index last.
type weightSum struct {
	sum          uint64
	last, before int32
}

// subsetBetween returns the indexes of weights whose sum is from low to high, or nil. low is
// above 0. undecided says that there were too many sums to check.
func subsetBetween(weights []uint64, low, high uint64) (chosen []int, undecided bool) {
	order, rest := make([]int, len(weights)), uint64(0)
	for i, w := range weights {
		order[i], rest = i, rest+w
	}
	// Starting with the heaviest leaves fewer sums to consider.
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(weights[b], weights[a]) })
	if chosen := subsetGreedy(weights, order, low, high); chosen != nil {
		return chosen, false
	}
	sums := []weightSum{{}}
	live, next := []int32{0}, []int32{} // indexes in sums, by ascending sum
	for _, i := range order {
		rest -= weights[i]
		next = next[:0]
		// Merge two ascending lists: the sums so far, and the same sums plus this weight.
		for kept, added := 0, 0; added < len(live); {
			sum := sums[live[added]].sum + weights[i]
			if kept < len(live) && sums[live[kept]].sum <= sum {
				if sums[live[kept]].sum == sum {
					added++
				}
				if sums[live[kept]].sum+rest >= low {
					next = append(next, live[kept])
				}
				kept++
				continue
			}
			switch {
			case sum >= low && sum <= high:
				return chain(sums, weightSum{sum: sum, last: int32(i), before: live[added]}), false
			case sum < low && sum+rest >= low:
				if len(sums) == weightSumsMax {
					return nil, true
				}
				next = append(next, int32(len(sums)))
				sums = append(sums, weightSum{sum: sum, last: int32(i), before: live[added]})
			}
			added++
		}
		live, next = next, live
	}
	return nil, false
}

// subsetGreedy adds each weight that keeps the sum at or below high, heaviest first. It finds most
// easy solutions, even with too many sums to enumerate.
func subsetGreedy(weights []uint64, order []int, low, high uint64) (chosen []int) {
	sum := uint64(0)
	for _, i := range order {
		if sum+weights[i] > high {
			continue
		}
		chosen = append(chosen, i)
		sum += weights[i]
		if sum >= low {
			return chosen
		}
	}
	return nil
}

func chain(sums []weightSum, s weightSum) (places []int) {
	for ; s.sum > 0; s = sums[s.before] {
		places = append(places, int(s.last))
	}
	return places
}
