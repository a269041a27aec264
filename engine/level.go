package engine

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// Level is a protocol level: a set of messages and log formats. This version and 0.19 have level 6;
// see docs/compatibility.md.
//
// A cluster also has a level, which all of its members must support. A leader raises it to 6 after
// its first commit, and appends no command before that. This holds for new, stored, imported and
// recovered clusters. Commands that an older version wrote below level 6 have no digest, and no
// record of their results. Calls that wait for a node below the level return a [LevelError].
//
// A new version in the handshake would cut off older nodes, so nodes announce their level instead.
// They do so after every broken connection, since a peer may have restarted as another version.
// Announcements can be stale, so safety does not depend on them. The cluster's level is a field of
// the membership, which takes effect in log order and is part of every snapshot. An older node
// can't decode such a membership, so it rejects the data instead of misreading it.
type Level = codec.Level

// LevelError says that a node has a lower protocol level than its cluster. [contract.LevelError]
// has the details.
//
// What to do: Upgrade or start the node that the error names; see "Protocol levels" in
// docs/compatibility.md.
type LevelError = contract.LevelError

// Levels are the protocol levels of a node and of its cluster.
type Levels struct {
	// Node is the level that this node announces.
	Node Level
	// Cluster is the level that every member needs, 0 before there is a membership.
	Cluster Level
}
