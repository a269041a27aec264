package simulation

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/simulation/internal/quorums"
)

// The checks ask about quorums in many places, so the functions of package quorums have short
// names.
var (
	elects        = quorums.Elects
	writes        = quorums.Writes
	isWitness     = quorums.IsWitness
	unsafeQuorums = quorums.Unsafe
	sharedConfig  = quorums.ShareConfig
)

type nodeSet = quorums.Set

func oneOf(ids ...codec.NodeID) nodeSet {
	return func(id codec.NodeID) bool { return slices.Contains(ids, id) }
}

// ordinaryVoter reports whether a node is a voter that may lead.
func ordinaryVoter(m *codec.Membership, id codec.NodeID) bool {
	return m.IsVoter(id) && !isWitness(m, id)
}
