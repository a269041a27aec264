package snapshots

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/millrace/millrace/internal/datadir"
)

// Remove durably deletes the snapshots of a group that was removed from the log, their log digests,
// and its initial state. Foreign files stay, and with them the group's folder. No [Group] may have the snapshots
// open. The error wraps [ErrKept] if a file could not be deleted.
func (c *Config) Remove() error {
	dir := c.dir()
	if dir == "" {
		return nil
	}
	removed := false
	for _, suffix := range []string{datadir.PastSuffix, datadir.InitialSuffix} {
		err := c.FS.Remove(dir + suffix)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w: %w", ErrKept, err)
		}
		removed = removed || err == nil
	}
	if removed {
		if err := c.FS.SyncDir(c.Dir); err != nil {
			return err
		}
	}
	names, err := c.FS.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		if datadir.IsSnapshotFile(name) {
			err = errors.Join(err, c.FS.Remove(filepath.Join(dir, name)))
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrKept, err)
	}
	if err := c.FS.Remove(dir); err != nil {
		// The folder has foreign files, or is a mount point. It stays, so the deletions in it must
		// be synced.
		return c.FS.SyncDir(dir)
	}
	return c.FS.SyncDir(c.Dir)
}
