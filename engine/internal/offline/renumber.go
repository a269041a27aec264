package offline

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/internal/origin"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
)

// Renumber turns an imported group into group 1, the group of a node without a host. It does
// nothing if the group has taken part in an election, or the log has a first group of its own.
//
// It copies the snapshot, deletes the original, begins the new group's log, and removes the old
// group. Each step is durable before the next, and a repeated call continues after an interruption.
// The missing original distinguishes an interrupted call from a directory with two imports.
func (t *Target) Renumber(log *wal.Log, from codec.GroupID) error {
	old, err := readGroup(log, from)
	if err != nil || !isUnusedImport(&old) {
		return err
	}
	t.inheritOwner()
	if t.Apart {
		lock, err := t.Snapshots.FS.Lock(filepath.Join(t.Snapshots.Dir, LockFile), 0o600)
		if err != nil {
			return err
		}
		defer lock.Close() // nothing was written to it
	}
	moved, err := t.moveSnapshot(log, from, &old)
	if err != nil || !moved {
		return err
	}
	registry := identity.NewRegistry(t.Log.Node, log)
	if fingerprint := registry.Metadata(from, func(codec.NodeID) {}).Fingerprint(); fingerprint != 0 {
		// The fingerprint becomes durable with the next write.
		registry.Metadata(firstGroup, func(codec.NodeID) {}).SaveFingerprint(fingerprint)
	}
	begun, err := readGroup(log, firstGroup)
	if err != nil {
		return err
	}
	// An interrupted call may have written the old group's vote already. Any other vote belongs to
	// a first group that is not this import.
	if !begun.Vote.IsZero() && begun.Vote != old.Vote {
		return nil
	}
	first := codec.LogWrite{HasVote: true, Vote: old.Vote}
	if begun.Base.ID.IsZero() && !old.Base.ID.IsZero() {
		first.Jump = &old.Base
	}
	if err := writeGroup(log, firstGroup, &first); err != nil {
		return err
	}
	// The old group goes last. Until then, the next start finds it and calls Renumber again. If it
	// went first, a crash would lose its vote and its base.
	return writeGroup(log, from, &codec.LogWrite{Remove: true})
}

// readGroup returns the state of a group, and leaves it closed.
func readGroup(log *wal.Log, id codec.GroupID) (codec.LogState, error) {
	group, state, err := log.Group(id, func(uint64, error) {})
	if err != nil {
		return state, err
	}
	return state, group.Close()
}

// isUnusedImport reports whether a group's log is as [Target.Import] or [Target.Begin] has left it.
func isUnusedImport(log *codec.LogState) bool {
	fromReader := origin.IsImportedState(log.Base.ID) && log.Vote.Leader == log.Base.ID.Leader
	return len(log.Frames) == 0 && (fromReader || origin.IsImportVote(log.Vote))
}

// moveSnapshot gives the snapshot of a group with this log to the first group. It reports whether
// that is done, now or by an earlier call.
func (t *Target) moveSnapshot(log *wal.Log, from codec.GroupID, old *codec.LogState) (bool, error) {
	original, err := t.newestSnapshot(from)
	if err != nil {
		return false, err
	}
	copied, err := t.newestSnapshot(firstGroup)
	if err != nil {
		return false, err
	}
	isImport := func(id codec.LogID) bool { return origin.IsImport(id) || (!id.IsZero() && id == old.Base.ID) }
	taken, _ := log.HasGroup(firstGroup)
	switch {
	case original.ID.IsZero() && isImport(copied.ID):
		// An interrupted call has made the copy and deleted the original. Its folder may be left.
	case taken || !isImport(original.ID):
		return false, nil
	case copied.ID.IsZero() || origin.Same(&copied, &original):
		// Copy even if an interrupted call has done so, since the name of its copy may not be
		// durable. A power cut after the original is deleted would then lose the state.
		if err := t.copyToFirstGroup(from); err != nil {
			return false, err
		}
	default:
		// The first group has a different snapshot, which must not be replaced.
		return false, nil
	}
	cfg := t.snapshots(from)
	return true, clearSnapshots(cfg.FS, cfg.Dir)
}

// copyToFirstGroup writes a group's snapshot anew, since the file names its group.
func (t *Target) copyToFirstGroup(from codec.GroupID) (err error) {
	store, err := snapshot.Open(t.snapshots(from))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	info, _ := store.Newest()
	state, err := store.Open(info)
	if err != nil {
		return fmt.Errorf("group %d: %w", from, err)
	}
	defer state.Close() // it was only read
	meta := snapshot.Meta{Base: info.Base, Sessions: state.Sessions(), Past: info.Past}
	return snapshots.WriteImport(t.snapshots(firstGroup), meta, state)
}
