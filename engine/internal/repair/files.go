package repair

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/internal/errno"
	"github.com/millrace/millrace/wal/vfs"
)

const filePerm, folderPerm = 0o600, 0o700

const tempSuffix = ".TEMP"

func isTemp(name string) bool { return strings.HasSuffix(name, tempSuffix) }

// withoutLinks returns a file system that follows no symbolic link below dir. A link is never the
// node's own, whatever its name.
func withoutLinks(fsys vfs.FS, dir string) vfs.FS {
	if _, follows := fsys.(vfs.OS); follows {
		return vfs.NewOwned(dir, nil)
	}
	return fsys
}

// notOurs reports whether an error says that a name is absent, or is a link or another user's.
func notOurs(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errno.Is(err, syscall.ENOTDIR)
}

// filesIn returns the names of the regular files in dir that match. A missing dir has none.
func filesIn(fsys vfs.FS, dir string, match func(name string) bool) ([]string, error) {
	return namesIn(fsys, dir, match, wantFiles)
}

// foldersIn does the same for folders.
func foldersIn(fsys vfs.FS, dir string, match func(name string) bool) ([]string, error) {
	return namesIn(fsys, dir, match, wantFolders)
}

// These are the values of the last argument of namesIn.
const wantFiles, wantFolders = false, true

func namesIn(fsys vfs.FS, dir string, match func(string) bool, folders bool) (found []string, err error) {
	names, err := fsys.ReadDir(dir)
	if notOurs(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !match(name) {
			continue
		}
		info, err := fsys.Stat(filepath.Join(dir, name))
		if err != nil && !notOurs(err) {
			return nil, err
		}
		if err == nil && info.Dir == folders {
			found = append(found, name)
		}
	}
	return found, nil
}

// snapshotsIn returns the files of all groups in a directory for snapshots, relative to it. A
// folder counts as a group's only if it has a snapshot. The snapshots of a group come after its
// other files, so the rest is still recognized if the caller is interrupted.
func snapshotsIn(fsys vfs.FS, dir string) (found []string, err error) {
	groups, err := foldersIn(fsys, dir, datadir.IsGroupFolder)
	if err != nil {
		return nil, err
	}
	for _, group := range groups {
		names, err := filesIn(fsys, filepath.Join(dir, group), datadir.IsSnapshotFile)
		if err != nil {
			return nil, err
		}
		hasSnapshot := slices.ContainsFunc(names, datadir.IsSnapshot)
		past := group + datadir.PastSuffix
		info, err := fsys.Stat(filepath.Join(dir, past))
		hasPast := err == nil && !info.Dir
		// The name alone proves nothing, since a date such as 20250131 is a valid group. Without a
		// snapshot beside it, the file of digests must be recognized by its content.
		if hasPast && (hasSnapshot || beginsWith(fsys, filepath.Join(dir, past), pastMagic)) {
			found = append(found, past)
		}
		if hasSnapshot {
			found = append(found, below(group, matchesLast(names, datadir.IsSnapshot))...)
		}
	}
	return found, nil
}

// below returns the names with a directory in front.
func below(dir string, names []string) []string {
	paths := make([]string, len(names))
	for i, name := range names {
		paths[i] = filepath.Join(dir, name)
	}
	return paths
}

// matchesLast returns the names, reordered so that those that match come last.
func matchesLast(names []string, match func(string) bool) []string {
	var first, last []string
	for _, name := range names {
		if match(name) {
			last = append(last, name)
		} else {
			first = append(first, name)
		}
	}
	return append(first, last...)
}

// beginsWith reports whether a file can be read, and begins with magic.
func beginsWith(fsys vfs.FS, name, magic string) bool {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return false
	}
	defer f.Close() // nothing was written
	b := make([]byte, len(magic))
	n, _ := f.ReadAt(b, 0)
	return string(b[:n]) == magic
}

// keptError says that the system has refused to delete a file or folder. Unlike a failed sync, that
// leaves no doubt about what is on the disk.
type keptError struct{ error }

func (e keptError) Unwrap() error { return e.error }

func kept(err error) error {
	if err == nil {
		return nil
	}
	return keptError{err}
}

// tolerate logs a [keptError] and returns nil for it, since a file that stays only costs space. It
// returns any other error unchanged.
func (n Node) tolerate(err error) error {
	if !errors.As(err, new(keptError)) {
		return err
	}
	if n.Logger != nil {
		n.Logger.Warn("old data could not be deleted; the repair continues without that space", "error", err)
	}
	return nil
}

// remove deletes a file that may be gone already.
func remove(fsys vfs.FS, name string) error {
	err := fsys.Remove(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return kept(err)
}

// removeIfEmpty deletes a folder unless it holds something.
func removeIfEmpty(fsys vfs.FS, dir string) error {
	names, err := fsys.ReadDir(dir)
	if err == nil && len(names) == 0 {
		err = kept(fsys.Remove(dir))
	}
	// ReadDir does not show lost+found, so a folder that looked empty may not be.
	if notOurs(err) || errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}
