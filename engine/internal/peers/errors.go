package peers

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/codec"
)

// ErrOutdated stops a member that believes it is the only voter of its cluster, while other nodes
// know later epochs of its data directory or have later entries of its log (rule 2). Two clusters
// would continue from there.
var ErrOutdated = errors.New("the data directory is an old copy from when this node was the only member; " +
	"restore the newest copy, or use an empty directory and a new node ID")

// WitnessError says that a node was opened as a witness but is an ordinary member, or the reverse.
type WitnessError struct {
	Node codec.NodeID
	// Opened and Member are true if the node is a witness by its [Config] and by the membership.
	Opened, Member bool
	// LogID is the entry of that membership.
	LogID codec.LogID
}

// Error names the node, the membership and what it was opened as.
func (e *WitnessError) Error() string {
	what := map[bool]string{true: "a witness", false: "an ordinary member"}
	return fmt.Sprintf("node %d is %s in the membership at %v, but was opened as %s; set Config.Witness to %v",
		e.Node, what[e.Member], e.LogID, what[e.Opened], e.Member)
}

// OtherClusterError says that a node belongs to another cluster (rule 3), or has a diverged log
// (rules 5 and 6).
type OtherClusterError struct {
	Node codec.NodeID
	// ClusterID is the name of that node's cluster, and Want the name of this one.
	ClusterID, Want string
	// Entry is an entry at or before which the logs of the two nodes differ. It is zero if the
	// clusters are known to have been initialized differently.
	Entry codec.LogID
}

// Error names the node and what to do.
func (e *OtherClusterError) Error() string {
	if e.ClusterID != e.Want {
		return fmt.Sprintf("node %d belongs to cluster %q, want %q; check its Config.ClusterID",
			e.Node, e.ClusterID, e.Want)
	}
	if !e.Entry.IsZero() {
		return fmt.Sprintf("the log of node %d diverged from this node's at or before entry %v. "+
			"One of the two has an old or foreign data directory, "+
			"for example from a restored backup or a repeated import or recovery; "+
			"open that one with an empty directory and a new ID", e.Node, e.Entry)
	}
	return fmt.Sprintf("node %d belongs to another cluster named %q, "+
		"because it was initialized separately or with a different membership; "+
		"keep one of the two clusters, and open the nodes of the other with empty directories and new IDs, "+
		"without initializing them", e.Node, e.ClusterID)
}

// LevelError says that a node has a lower protocol level than its cluster (rule 11).
type LevelError struct {
	Node codec.NodeID
	// Level is that of the node, 0 if it is unknown, and Required that of the cluster.
	Level, Required codec.Level
}

// Error names both levels and what to do.
func (e *LevelError) Error() string {
	feature := "data on members"
	if e.Required >= codec.Level6 {
		feature = "the format of its snapshots"
	}
	if e.Level == 0 {
		return fmt.Sprintf("node %d is not known to have protocol level %d, which the cluster needs for %s; "+
			"start or remove that node", e.Node, e.Required, feature)
	}
	return fmt.Sprintf("node %d has protocol level %d, want %d, which the cluster needs for %s; "+
		"run a newer version of the engine there, without Config.ProtocolLevel", e.Node, e.Level, e.Required, feature)
}
