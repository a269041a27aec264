package storage

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/snapshots"
)

// deleteAgainAfter is the pause between two attempts to delete the snapshots of a removed group.
const deleteAgainAfter = time.Second

// Removed deletes the other files of a group that was removed from the log, and is not open. If the
// system refuses, Removed returns the error, and goes on trying in the background.
func (s *Storage) Removed(group codec.GroupID) error {
	// Mark the group as in use, so that a full disk doesn't delete the same files concurrently.
	s.setMember(group, nil)
	defer s.forgetMember(group)
	s.list.Removed(group)
	if err := s.deleteSnapshots(group); err != nil {
		return fmt.Errorf("remove the snapshots of group %d: %w", group, err)
	}
	return nil
}

// deleteRemoved completes a removal at the start. Files that stay don't stop the host: the log says
// that the group is removed until it is opened again, which fails unless they can be deleted then.
func (s *Storage) deleteRemoved(group codec.GroupID) error {
	err := s.deleteSnapshots(group)
	if errors.Is(err, snapshots.ErrKept) {
		s.cfg.SnapshotLogger.Warn("the snapshots of a removed group could not be deleted; trying again later",
			"group", group, "error", err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("remove the snapshots of group %d: %w", group, err)
	}
	return nil
}

func (s *Storage) deleteSnapshots(group codec.GroupID) error {
	s.stopDeleting(group)
	files := snapshots.Config{Group: group, FS: s.snapshotPlace.FS, Dir: s.snapshotPlace.Dir}
	err := files.Remove()
	if errors.Is(err, snapshots.ErrKept) && !s.cfg.Simulation.Manual {
		s.keepDeleting(&files)
	}
	return err
}

func (s *Storage) keepDeleting(files *snapshots.Config) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	s.deleting.Store(files.Group, func() {
		cancel()
		<-done
	})
	// Goroutine: deletes the files; ends when they are gone, or by stopDeleting, which Close calls.
	go func() {
		defer close(done)
		for {
			select {
			case <-time.After(deleteAgainAfter):
			case <-ctx.Done():
				return
			}
			if err := files.Remove(); !errors.Is(err, snapshots.ErrKept) {
				return
			}
		}
	}()
}

// stopDeleting ends the attempts for a group, and waits for one that is under way.
func (s *Storage) stopDeleting(group codec.GroupID) {
	if stop, found := s.deleting.LoadAndDelete(group); found {
		stop.(func())()
	}
}
