package snapshots

import (
	"errors"

	"github.com/millrace/millrace/internal/fate"
)

// Package engine exports these errors and documents them for callers.
var (
	ErrNothingApplied  = fate.New(fate.Retry, "no entry has been applied yet")
	ErrRestoreGivenUp  = fate.New(fate.Changed, "the restore was abandoned")
	ErrRestoreMismatch = fate.New(fate.Broken, "the received state does not match the announced one")
)

// errRestoring is why no snapshot was taken at an entry. The next one is taken after the restore.
var errRestoring = errors.New("a state is being restored")

// errObsolete is why a snapshot was not completed. That is no failure.
var errObsolete = errors.New("a newer state has replaced the one that is being written")

// errOtherCluster is why a received snapshot is not kept.
var errOtherCluster = errors.New("its membership has other data directories for the same node IDs, so it belongs to another cluster")

// errOtherImport is why an import is not kept.
var errOtherImport = errors.New("it is an import, and the cluster began with another state")

// ErrKept is wrapped by [Config.Remove] if the system refuses to delete a file. Call it again
// before the group is used.
var ErrKept error = fate.Label("a file could not be deleted")
