package vfs

import (
	"errors"

	"github.com/millrace/millrace/internal/fate"
)

// ErrLocked is wrapped by [FS].Lock if the lock is held. Do not continue: two processes would
// destroy each other's data.
var ErrLocked = fate.New(fate.Refused, "already open in this or another process")

// ErrBeforeSync is wrapped by [Syncer.Overwrite] if the write failed before a sync began. The
// caller may then repeat the call. Any other error of Overwrite counts as a failed sync.
var ErrBeforeSync = errors.New("failed before the sync")
