package engine

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/replica"
)

// Level is a protocol level: a set of messages and log formats. Versions up to commit 60f17182 have level 1, and this one has
// level 2.
//
// Nodes of different levels work together, and use newer messages only where both ends know them. A cluster has a level as well,
// which all its members need. It is 1 until a feature needs more, as [Config].EntryTime does.
type Level = codec.Level

// LevelError says that a node has a lower protocol level than its cluster. A leader returns it from calls that wait for such a
// member, and [Open] if [Config].ProtocolLevel is too low. Run a newer version on that node, without the setting.
type LevelError = replica.LevelError

// Levels are the protocol levels of a node and of its cluster.
type Levels struct {
	// Node is the level that this node announces.
	Node Level
	// Cluster is the level that every member needs, 0 before there is a membership.
	Cluster Level
}
