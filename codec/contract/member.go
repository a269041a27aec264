package contract

import "github.com/millrace/millrace/codec"

// Role is a node's current role. It follows from the vote and the membership: a node with a
// committed vote for itself is the leader, with an uncommitted one a candidate. Any other node is a
// follower if it is a voter, else a learner.
type Role uint8

// Roles. Package engine documents them.
const (
	RoleLearner Role = iota
	RoleFollower
	RoleCandidate
	RoleLeader
)

// String returns the role's name.
func (r Role) String() string {
	return [...]string{"learner", "follower", "candidate", "leader"}[r]
}

// EffectiveMembership is the membership that a node uses: the newest one in its log.
type EffectiveMembership struct {
	codec.Membership
	// LogID identifies its entry, zero if the node knows no membership.
	LogID codec.LogID
	// Committed means that this node knows it to be committed. Until then, a new leader may restore
	// the previous one.
	Committed bool
}
