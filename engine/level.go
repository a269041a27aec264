package engine

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/live"
)

// Level is a protocol level: a set of messages and log formats. docs/compatibility.md says what
// each level changes.
//
// Nodes at different levels interoperate, and use newer messages only if both ends understand them.
// A cluster also has a level, which all of its members must support. The leader raises it to 6
// once every member has announced that; [Config].ProtocolLevel prevents it. Until then the level
// rises only to 3, for [Config].MemberData. For that, the leader doesn't wait for a learner, or a
// voter of a new cluster, that has never connected.
// [Recover] keeps level 6.
//
// A new version in the handshake would cut off older nodes, so nodes announce their level instead.
// They do so after every broken connection, since a peer may have restarted as another version.
// Announcements can be stale, so safety does not depend on them. The cluster's level is a field of
// the membership, which takes effect in log order and is part of every snapshot. An older node
// can't decode such a membership, so it rejects the data instead of misreading it.
type Level = codec.Level

// LevelError says that a node has a lower protocol level than its cluster. [contract.LevelError]
// has the details.
type LevelError = contract.LevelError

// Levels are the protocol levels of a node and of its cluster.
type Levels struct {
	// Node is the level that this node announces.
	Node Level
	// Cluster is the level that every member needs, 0 before there is a membership.
	Cluster Level
}

// checkLevel returns a [LevelError] if the node is restricted to less than a cluster's level.
func (c *Config) checkLevel(required Level) error {
	return live.CheckLevel(c.NodeID, c.ProtocolLevel, required)
}
