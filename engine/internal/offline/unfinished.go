package offline

import (
	"errors"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// ClearUnfinished deletes what an interrupted import or recovery has left in the target's
// directories, so that it can be repeated. No node can use those files: the last step, which
// renames the identity, was not done. A directory that may have anybody else's files stays as it
// is. The error wraps [vfs.ErrLocked] if the attempt is still running.
func (t *Target) ClearUnfinished(fsys vfs.FS) error {
	if !t.Apart {
		return clearIfUnfinished(fsys, t.Log.Dir, func() error { return nil })
	}
	t.inheritOwner()
	// The snapshots go first, since only the unfinished identity proves whose they are. In the
	// other order, a crash would leave snapshots that no repeated call may delete.
	if err := clearIfUnfinished(fsys, t.Log.Dir, func() error { return t.clearClaimed(fsys) }); err != nil {
		return err
	}
	return clearIfUnfinished(t.Snapshots.FS, t.Snapshots.Dir, func() error { return nil })
}

// clearIfUnfinished empties a directory if it is unfinished. It calls first before it deletes
// anything.
func clearIfUnfinished(fsys vfs.FS, dir string, first func() error) error {
	if !isUnfinished(fsys, dir) {
		return nil
	}
	lock, err := fsys.Lock(filepath.Join(dir, LockFile), 0o600)
	if err != nil {
		return err
	}
	defer lock.Close() // nothing was written to it
	// Check again: another call may have finished the node before this one got the lock.
	if !isUnfinished(fsys, dir) {
		return nil
	}
	if err := first(); err != nil {
		return err
	}
	// The lock file stays, since another call may be about to lock it. The unfinished identity goes
	// last: after a crash in between, it is the proof that the rest may be deleted.
	written := func(name string) bool {
		return name != LockFile && name != identityUnfinished && !datadir.IsDesktopFile(name)
	}
	if err := removeWhere(fsys, dir, written); err != nil {
		return err
	}
	return removeWhere(fsys, dir, func(name string) bool { return name == identityUnfinished })
}

// clearClaimed deletes the snapshots in their separate directory, if the unfinished log has claimed
// it.
func (t *Target) clearClaimed(fsys vfs.FS) error {
	unfinished := &renaming{
		FS: fsys, name: filepath.Join(t.Log.Dir, identityFile), stored: filepath.Join(t.Log.Dir, identityUnfinished),
	}
	owner, err := wal.ReadOwner(unfinished, t.Log.Dir)
	// Stop if the identity exists but can't be read. The caller would go on to delete it, and with
	// it the proof of whose the snapshots are.
	unreadable := errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist)
	if unreadable {
		return err
	}
	if err != nil || !exists(t.Snapshots.FS, claimFile(t.Snapshots.Dir, owner.Incarnation)) {
		// The attempt ended before it wrote anything there.
		return nil
	}
	lock, err := t.Snapshots.FS.Lock(filepath.Join(t.Snapshots.Dir, LockFile), 0o600)
	if err != nil {
		return err
	}
	defer lock.Close() // nothing was written to it
	names, err := t.Snapshots.FS.ReadDir(t.Snapshots.Dir)
	if err != nil {
		return err
	}
	for _, folder := range slices.DeleteFunc(names, func(name string) bool { return !datadir.IsGroupFolder(name) }) {
		if err := clearSnapshots(t.Snapshots.FS, filepath.Join(t.Snapshots.Dir, folder)); err != nil {
			return err
		}
	}
	return nil
}

// clearSnapshots durably deletes a group's snapshots and their digests, and its folder unless that
// has other files.
func clearSnapshots(fsys vfs.FS, folder string) error {
	parent, own := filepath.Dir(folder), filepath.Base(folder)
	if !exists(fsys, folder) {
		return nil
	}
	// The digests go first. A repeated call finds them only through the folder, so in the other
	// order a crash would leave them behind for good.
	isDigests := func(name string) bool { return name == own+datadir.PastSuffix }
	if err := removeWhere(fsys, parent, isDigests); err != nil {
		return err
	}
	if err := removeWhere(fsys, folder, datadir.IsSnapshotFile); err != nil {
		return err
	}
	if left, err := fsys.ReadDir(folder); err != nil || len(left) > 0 {
		return err
	}
	return vfs.RemoveDir(fsys, folder)
}

// removeWhere durably deletes the chosen files of a directory, and the chosen folders with all
// below them.
func removeWhere(fsys vfs.FS, dir string, chosen func(name string) bool) error {
	names, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !chosen(name) {
			continue
		}
		name = filepath.Join(dir, name)
		info, err := fsys.Stat(name)
		if err == nil && info.Dir {
			err = removeWhere(fsys, name, func(string) bool { return true })
		}
		if err == nil {
			err = fsys.Remove(name)
		}
		if err != nil {
			return err
		}
	}
	return fsys.SyncDir(dir)
}

func exists(fsys vfs.FS, name string) bool {
	_, err := fsys.Stat(name)
	return err == nil
}

// isUnfinished reports whether a directory has nothing but a part of what an import or a recovery
// writes.
func isUnfinished(fsys vfs.FS, dir string) bool {
	names, err := fsys.ReadDir(dir)
	names = slices.DeleteFunc(names, datadir.IsDesktopFile)
	switch {
	case err != nil || slices.Contains(names, identityFile):
		return false
	case slices.Contains(names, identityUnfinished):
		return !slices.ContainsFunc(names, isForeign)
	}
	return len(names) > 0 && hasOnlyBeginnings(fsys, dir, "")
}

// isForeign reports whether a name in a data directory is one that no import or recovery writes.
func isForeign(name string) bool {
	written := []string{LockFile, identityUnfinished, datadir.LogFolder, datadir.SnapshotFolder}
	return !slices.Contains(written, name) && !datadir.IsNodeFile(name)
}

// beginnings are the files that are written before there is an unfinished identity, or without one.
var beginnings = regexp.MustCompile(`^(LOCK|IDENTITY\.TEMP|(snapshot/)?\d+/\d+\.TEMP)$`)

// ourFolders are the folders that they may be in.
var ourFolders = regexp.MustCompile(`^(wal|snapshot|(snapshot/)?\d+)$`)

// hasOnlyBeginnings reports whether all files in a folder below dir are [beginnings].
func hasOnlyBeginnings(fsys vfs.FS, dir, folder string) bool {
	names, err := fsys.ReadDir(filepath.Join(dir, folder))
	if err != nil {
		return false
	}
	for _, name := range slices.DeleteFunc(names, datadir.IsDesktopFile) {
		name = path.Join(folder, name)
		info, err := fsys.Stat(filepath.Join(dir, name))
		if err != nil {
			return false
		}
		// A log creates its first segment before its identity, and writes to it only afterwards.
		emptySegment := folder == datadir.LogFolder && datadir.IsSegment(path.Base(name)) && info.Size == 0
		ours := emptySegment || beginnings.MatchString(name)
		if info.Dir {
			ours = ourFolders.MatchString(name) && hasOnlyBeginnings(fsys, dir, name)
		}
		if !ours {
			return false
		}
	}
	return true
}
