package origin

import (
	"slices"

	"github.com/millrace/millrace/codec"
)

// foundersTriedMax bounds the work of [Founders] to a few milliseconds. It is enough for any
// founders among 14 nodes, for five among 30, and for three among thousands.
const foundersTriedMax = 1 << 12

// Founders returns the first members of the cluster with a fingerprint, in ascending order. It tries
// the sets that consist of all nodes in sure and some in others, the small ones first.
//
// It finds only a first membership of ordinary voters with the default quorum and vote mode, and
// returns nil otherwise.
func Founders(fingerprint uint64, sure, others []codec.NodeID) []codec.NodeID {
	s := foundersSearch{fingerprint: fingerprint, triesLeft: foundersTriedMax}
	var nodes []codec.Node
	for _, id := range sure {
		nodes = append(nodes, codec.Node{ID: id})
	}
	for count := range len(others) + 1 {
		if found := s.extend(slices.Grow(nodes, count), others, count); found != nil {
			return found
		}
	}
	return nil
}

type foundersSearch struct {
	fingerprint uint64
	triesLeft   int
}

// extend tries each way to add count of the others to the nodes.
func (s *foundersSearch) extend(nodes []codec.Node, others []codec.NodeID, count int) []codec.NodeID {
	if count == 0 {
		s.triesLeft--
		if m := codec.NewMembership(codec.SeveralLeadersPerTerm, nodes...); SameMembers(FingerprintOf(&m), s.fingerprint) {
			return m.Configs[0].Voters
		}
		return nil
	}
	for i := 0; i+count <= len(others) && s.triesLeft > 0; i++ {
		if found := s.extend(append(nodes, codec.Node{ID: others[i]}), others[i+1:], count-1); found != nil {
			return found
		}
	}
	return nil
}
