package wal

import (
	"errors"

	"github.com/millrace/millrace/internal/fate"
)

// ErrPoisoned is wrapped by all errors that the log returns after a failed write or sync. The error
// also wraps the cause, for example syscall.ENOSPC for a full disk. Writes that were not yet
// reported as durable may or may not have reached the disk. Stop the node; reopening the directory
// repairs the log.
var ErrPoisoned = errors.New("log stopped after a failed write or sync")

// ErrIdentity is wrapped by [Open] if the directory belongs to another node or cluster, or has
// another format version. Open changes nothing in that case. Correct the configuration.
var ErrIdentity = fate.New(fate.Refused, "data directory mismatch")

// ErrNoLog is wrapped by [Open] if the directory has an identity, but its subdirectory "wal" has no
// log files. That is not damage: most likely a volume is not mounted yet. Open changes nothing in
// that case. Mount the volume.
var ErrNoLog = fate.New(fate.Refused, "log is missing")

// ErrClosed is wrapped by calls after Close, and by reads that Close interrupts.
var ErrClosed = errors.New("log is closed")

// ErrNotHeld is wrapped by [Group.ReadFrame] if the group's log does not contain the index: it was
// never written, or was purged or truncated.
var ErrNotHeld = errors.New("index is not in the log")

// ErrStale is wrapped by [Group.ReadFrame] if the group's log changed during the read. Read again
// if the entry is still needed.
var ErrStale = errors.New("log changed during the read")

// ErrGroupOpen is wrapped by [Log.Group] if the group is already open. Close the group before
// opening it again.
var ErrGroupOpen = errors.New("group is already open")

// errForeign marks an intact record that was written to another log. Open reports it as corruption.
var errForeign = errors.New("record belongs to another log")
