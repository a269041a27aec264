package wal

import (
	"fmt"
	"path/filepath"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
)

// Owner identifies the node that a directory belongs to.
type Owner struct {
	ClusterID   string
	Node        codec.NodeID
	Incarnation codec.Incarnation // random ID of the directory
}

// ReadOwner returns the owner of a log directory, even while the log is open. It changes nothing.
// Errors: [fs.ErrNotExist] if there is no log, [codec.ErrCorrupt], [codec.ErrVersion], and errors
// of the file system.
func ReadOwner(fsys vfs.FS, dir string) (Owner, error) {
	name := filepath.Join(dir, identityName)
	b, err := vfs.ReadFile(fsys, name, nil)
	if err != nil {
		return Owner{}, fmt.Errorf("wal: read identity: %w", err)
	}
	id, err := parseIdentity(b)
	if err != nil {
		return Owner{}, fmt.Errorf("wal: identity %s at offset 0: %w", name, err)
	}
	return Owner{id.cluster, id.node, id.incarnation}, nil
}
