package snapshot

import (
	"errors"
	"os"

	"github.com/millrace/millrace/wal/vfs"
)

// copyBytes is how much of an interrupted transfer is copied at a time.
const copyBytes = 1 << 20

// renewPart replaces the file of an interrupted transfer, if there is one, by a durable copy. A
// sync of the old file may have failed; see "Failed syncs" in package vfs. The caller holds names,
// and verifies the copy afterwards.
func (s *Store) renewPart(name string) error {
	info, err := s.fs.Stat(s.path(name))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	s.mu.Lock()
	temp := s.nextTemp()
	s.mu.Unlock()
	f, err := s.create(temp, os.O_EXCL|os.O_WRONLY)
	if err != nil {
		return err
	}
	renewed := s.begin(f, 0)
	if err = s.copyPart(renewed, name, info); err == nil {
		err = renewed.finish()
	}
	if err = errors.Join(err, renewed.Close()); err == nil {
		err = s.rename(temp, name)
	}
	if err != nil {
		s.remove(temp, "unfinished")
	}
	return err
}

// copyPart copies a file from its end to its start. On a disk without room for both, the old file
// shrinks as the copy grows. A crash then leaves a shorter transfer, which is still valid.
func (s *Store) copyPart(to *unfinished, name string, info vfs.Info) (err error) {
	from, err := s.fs.OpenFile(s.path(name), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, from.Close()) }()
	free, known := vfs.FreeBytes(s.fs, s.cfg.Dir)
	shrinks := known && free < 2*info.Size+syncBytes+logBytes && info.Links <= 1
	buf := make([]byte, min(info.Size, copyBytes))
	for end := info.Size; end > 0; {
		at := (end - 1) / copyBytes * copyBytes

		// The pages of a failed sync may be unreadable. They become a gap, where the verification
		// ends.
		n, _ := from.ReadAt(buf[:end-at], at)
		if shrinks {
			if err := from.Truncate(at); err != nil {
				return err
			}
		}
		if _, err := to.WriteAt(buf[:n], at); err != nil {
			return err
		}
		end = at
	}
	return nil
}
