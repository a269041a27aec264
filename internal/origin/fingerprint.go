package origin

import (
	"hash/fnv"

	"github.com/millrace/millrace/codec"
)

// Fingerprint returns the fingerprint of the cluster that began with a membership, or 0 if that is
// a later one.
func Fingerprint(first *codec.MembershipRecord) uint64 {
	switch {
	case !IsFirst(first.ID):
		return 0
	case first.ID.Leader.Node != 0:
		return uint64(first.ID.Leader.Node)
	}
	return FingerprintOf(&first.Membership)
}

// FirstOfImport returns the first log ID of a cluster that starts with an imported state. Only
// nodes with the same membership and state derive the same one. Its node is the cluster's
// fingerprint.
func FirstOfImport(m *codec.Membership, state uint64) codec.LogID {
	members := FingerprintOf(m)
	low := uint32(mix(members ^ state))
	if low == uint32(members) { // reserved for the cluster without a state
		low++
	}
	return codec.LogID{Index: 1, Leader: codec.LeaderID{Node: codec.NodeID(members>>32<<32 | uint64(low))}}
}

// FingerprintOf hashes a first membership: its nodes and voters, without addresses, priorities,
// incarnations, data, level and rule version.
func FingerprintOf(m *codec.Membership) uint64 {
	voters := m.Clone()
	voters.Level, voters.RuleVersion = 0, 0
	for i := range voters.Nodes {
		n := &voters.Nodes[i]
		n.Address, n.Priority, n.Incarnation, n.Data = "", 0, codec.Incarnation{}, ""
	}
	h := fnv.New64a()
	h.Write(codec.AppendMembership(nil, &voters))
	return max(h.Sum64(), 1)
}

// SameMembers reports whether two clusters started with the same membership, with any state.
func SameMembers(a, b uint64) bool { return a>>32 == b>>32 }

// mix is the finalizer of SplitMix64. Stored log IDs depend on it, so it must never change.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
