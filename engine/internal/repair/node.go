package repair

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal/vfs"
)

// Node names the directories of a node that is not open.
type Node struct {
	FS  vfs.FS
	Dir string
	// SnapshotDir is a separate directory for snapshots on SnapshotFS, "" for the folder in Dir.
	SnapshotFS  vfs.FS
	SnapshotDir string
	// Logger is warned of files that are no longer needed, but can't be deleted. It may be nil.
	Logger *slog.Logger
}

func (n Node) logDir() string { return filepath.Join(n.Dir, datadir.LogFolder) }

func (n Node) snapshots() (vfs.FS, string) {
	if n.SnapshotDir == "" {
		return n.FS, filepath.Join(n.Dir, datadir.SnapshotFolder)
	}
	return withoutLinks(n.SnapshotFS, n.SnapshotDir), n.SnapshotDir
}

// Lock takes the locks that a running node holds. It must be called before [Node.Begin] and
// [Node.Finish]. The error wraps [vfs.ErrLocked] if another process runs or repairs the node.
func (n Node) Lock() (unlock func() error, err error) {
	var held []io.Closer
	unlock = func() (err error) {
		for _, lock := range held {
			err = errors.Join(err, lock.Close())
		}
		return err
	}
	for _, root := range n.roots() {
		var lock io.Closer
		err := vfs.MkdirAll(root.fs, root.dir, folderPerm)
		if err == nil {
			lock, err = root.fs.Lock(filepath.Join(root.dir, datadir.Lock), filePerm)
		}
		if err != nil {
			return nil, errors.Join(fmt.Errorf("directory %s: %w", root.dir, err), unlock())
		}
		held = append(held, lock)
	}
	// An open log also locks its folder, which shows that it runs even if its LOCK was deleted. A
	// missing folder is skipped, since locking would create it as a file.
	if !exists(n.FS, n.logDir()) {
		return unlock, nil
	}
	lock, err := n.FS.Lock(n.logDir(), folderPerm)
	if errors.Is(err, vfs.ErrLocked) {
		return nil, errors.Join(fmt.Errorf("directory %s: %w", n.Dir, err), unlock())
	}
	// Other errors are ignored, because not every file system can lock a folder.
	if err == nil {
		held = append(held, lock)
	}
	return unlock, nil
}

// root is a directory from the configuration.
type root struct {
	fs  vfs.FS
	dir string
}

func (n Node) roots() []root {
	roots := []root{{n.FS, n.Dir}}
	if n.SnapshotDir != "" {
		fsys, dir := n.snapshots()
		roots = append(roots, root{fsys, dir})
	}
	return roots
}

// exists reports false only if a name is known to be absent.
func exists(fsys vfs.FS, name string) bool {
	_, err := fsys.Stat(name)
	return !errors.Is(err, fs.ErrNotExist)
}

// Data lists the files of a node, each relative to its directory.
type Data struct {
	node, log, snapshots []string
}

// Read lists the files of the node.
func (n Node) Read() (d Data, err error) {
	d.node, err = filesIn(n.FS, n.Dir, datadir.IsNodeFile)
	if err == nil {
		d.log, err = filesIn(n.FS, n.logDir(), datadir.IsLogFile)
	}
	if err == nil {
		d.snapshots, err = snapshotsIn(n.snapshots())
	}
	return d, err
}

func (d Data) hasIdentity() bool { return slices.Contains(d.node, datadir.Identity) }
func (d Data) hasSegments() bool { return slices.ContainsFunc(d.log, datadir.IsSegment) }

// SnapshotGroups returns the groups that have snapshots, in ascending order.
func (d Data) SnapshotGroups() (groups []codec.GroupID) {
	for _, name := range d.snapshots {
		if folder := filepath.Dir(name); folder != "." {
			groups = append(groups, parseGroup(folder))
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// Groups returns the groups of which there is a trace outside of the log, in ascending order.
func (d Data) Groups() []codec.GroupID {
	groups := d.SnapshotGroups()
	for _, name := range d.node {
		group, _, listed := parseGroupFile(name)
		number, joined := strings.CutPrefix(name, datadir.Join+"-")
		switch {
		case listed:
			groups = append(groups, group)
		case name == datadir.Join:
			groups = append(groups, 1)
		case joined && datadir.IsGroupFolder(number):
			groups = append(groups, parseGroup(number))
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// Orphan returns the path of a file or folder that belongs to a log which is gone, or "" if there
// is none. A new log must not adopt such files: snapshots have the membership of the old node, and
// a JOIN file says that the old node was added.
func (n Node) Orphan() (string, error) {
	if exists(n.FS, filepath.Join(n.Dir, datadir.Identity)) {
		return "", nil
	}
	d, err := n.Read()
	if err != nil {
		return "", err
	}
	for _, name := range d.log {
		info, err := n.FS.Stat(filepath.Join(n.logDir(), name))
		if err != nil {
			return "", err
		}
		if datadir.IsSegment(name) && info.Size > 0 {
			// The log is still there, and has only lost its identity.
			return "", nil
		}
	}
	if groups := d.SnapshotGroups(); len(groups) > 0 {
		_, dir := n.snapshots()
		return filepath.Join(dir, fmt.Sprint(groups[0])), nil
	}
	for _, name := range d.node {
		if strings.HasPrefix(name, datadir.Join) && !isTemp(name) {
			return filepath.Join(n.Dir, name), nil
		}
	}
	return "", nil
}

// BeingMade reports whether an import or a recovery into the directory has not ended. The missing
// identity is no damage then.
func (n Node) BeingMade() bool {
	return exists(n.FS, filepath.Join(n.Dir, datadir.UnfinishedIdentity))
}

// LogMovedEarlier reports whether a repair by version 0.4 has moved the log and left its identity
// behind. That version synced no directory, so a power cut could have this result.
func (n Node) LogMovedEarlier() bool {
	c, err := readContents(n.FS, filepath.Join(n.Dir, unfinishedFolder))
	return err == nil && c.hasSegments() && c.identity == ""
}
