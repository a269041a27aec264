package snapshot

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/errno"
	"github.com/millrace/millrace/wal/vfs"
)

// nextTemp returns a temporary name, which Open deletes after a crash. The caller holds mu.
func (s *Store) nextTemp() string {
	s.temps++
	return fmt.Sprintf("%020d%s", s.temps, tempSuffix)
}

// retire deletes a snapshot that is no longer needed. If [Store.Free] should free its space
// gradually, retire only renames it. Files with other hard links are always deleted at once,
// because truncating them would damage copies.
func (s *Store) retire(name, why string) {
	info, err := s.fs.Stat(s.path(name))
	step := int64(s.cfg.FreeStepBytes)
	s.mu.Lock()
	held := info.Size * int64(len(s.toFree)+1)
	needsSteps := step != 0 && info.Size > step
	mayTruncate := err == nil && info.Links == 1
	if s.closed || !needsSteps || !mayTruncate || !vfs.Roomy(s.fs, s.cfg.Dir, held) {
		s.mu.Unlock()
		s.remove(name, why)
		return
	}
	temp := s.nextTemp()
	s.mu.Unlock()
	if s.fs.Rename(s.path(name), s.path(temp)) != nil {
		s.remove(name, why)
		return
	}
	s.cfg.Logger.Debug("snapshot file deleted: "+why, "file", s.path(name))
	s.mu.Lock()
	s.toFree = append(s.toFree, temp)
	s.mu.Unlock()
	s.leaving.Add(1)
}

// Leaving returns the number of deleted snapshots whose space [Store.Free] has not freed yet.
func (s *Store) Leaving() int { return int(s.leaving.Load()) }

// Free frees the space of one deleted snapshot, if there is any. It truncates the file by
// [Config].FreeStepBytes at a time and calls pause after each step. If pause returns an error, or
// the disk needs the space, Free deletes the rest at once. [Store.Close] deletes files for which
// Free was not called. Errors: that of pause, and errors of the file system.
func (s *Store) Free(pause func(bytes int) error) error {
	s.mu.Lock()
	if len(s.toFree) == 0 {
		s.mu.Unlock()
		return nil
	}
	name := s.toFree[0]
	s.toFree = s.toFree[1:]
	s.mu.Unlock()
	s.leaving.Add(-1)
	err := s.shrink(name, pause)
	s.leftovers.Discard(s.path(name))
	if err != nil && !errno.Held(err) { // a held file is deleted in one step, now or later
		return fmt.Errorf("snapshot: delete %s: %w", s.path(name), err)
	}
	return nil
}

func (s *Store) shrink(name string, pause func(bytes int) error) (err error) {
	// After a crash the old name must not refer to a truncated file. The lock keeps this sync from
	// taking the error that is due to a new snapshot's name, since the system reports it only once.
	s.names.Lock()
	err = s.fs.SyncDir(s.cfg.Dir)
	s.names.Unlock()
	if err != nil {
		return err
	}
	f, err := s.fs.Housekeeping().OpenFile(s.path(name), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	for step := s.cfg.FreeStepBytes; err == nil && size > int64(step) && vfs.Roomy(s.fs, s.cfg.Dir, size); {
		size -= int64(step)
		if err = f.Truncate(size); err == nil {
			err = f.Sync() // otherwise the file system would free all steps together
		}
		if err == nil {
			err = pause(step)
		}
	}
	return err
}

// FreeDeleted frees the space of all snapshots that wait for [Store.Free] at once, and reports
// whether there were any. The next Open deletes any that remain.
func (s *Store) FreeDeleted() bool {
	s.mu.Lock()
	leaving := s.toFree
	s.toFree = nil
	s.mu.Unlock()
	s.leaving.Add(-int32(len(leaving)))
	freed := s.leftovers.Retry()
	for _, name := range leaving {
		s.remove(name, "its space is needed")
	}
	return freed || len(leaving) > 0
}

// DeleteBefore deletes the oldest snapshot that ends before an index and is not in use, whatever
// [Config].Keep says. It returns that snapshot, or false if there is none. It waits for no other
// call, so it may be used while one of them needs space.
func (s *Store) DeleteBefore(index codec.Index) (Info, bool) {
	s.mu.Lock()
	var oldest *file
	for _, f := range s.files {
		if f.info.Base.ID.Index < index && f.pins == 0 {
			oldest = f
		}
	}
	if oldest == nil || s.closed {
		s.mu.Unlock()
		return Info{}, false
	}
	info := oldest.info
	s.files = slices.DeleteFunc(s.files, func(f *file) bool { return f == oldest })
	s.mu.Unlock()
	s.remove(snapshotName(info.ID()), "its space is needed")
	return info, true
}
