package peers

import "errors"

// ErrOutdated stops a member that believes it is the only voter of its cluster, while other nodes
// know later epochs of its data directory or have later entries of its log (rule 2). Two clusters
// would continue from there.
var ErrOutdated = errors.New("the data directory is an old copy from when this node was the only member; " +
	"restore the newest copy, or use an empty directory and a new node ID")
