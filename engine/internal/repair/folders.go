package repair

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal/vfs"
)

const (
	folderPrefix = "damaged-"
	timeLayout   = "20060102T150405Z"
	// unfinishedFolder is where version 0.4 collected the data before it named the folder after the
	// time. It remains if that was interrupted.
	unfinishedFolder = folderPrefix + "unfinished"

	identityMagic = "MLRW" // see package wal
	pastMagic     = "MLRP" // see package snapshot
)

// Folder is a folder with data that a repair has set aside.
type Folder struct {
	Path string
	// Time is when the repair began. It is zero for a repair that version 0.4 did not finish.
	Time time.Time

	dir string // the directory in which [List] found it
}

// timeIn returns the time in a name that consists of exactly a prefix and a time.
func timeIn(name, prefix string) (time.Time, bool) {
	text, found := strings.CutPrefix(name, prefix)
	at, err := time.Parse(timeLayout, text)
	return at, found && err == nil && at.Format(timeLayout) == text
}

func isFolderName(name string) bool {
	_, timed := timeIn(name, folderPrefix)
	return timed || name == unfinishedFolder
}

// List returns the folders with data that repairs have set aside, oldest first. dir is a data
// directory, or a separate directory for snapshots; it need not exist. The result includes the
// folders inside of "wal" and "snapshot", which may be other volumes.
//
// A folder counts only if it has exactly the name that a repair gives it, and holds an identity, a
// segment or a snapshot. So a folder is no longer listed once [Delete] has returned nil for it.
func List(fsys vfs.FS, dir string) (folders []Folder, err error) {
	fsys = withoutLinks(fsys, dir)
	named, err := namedFolders(fsys, dir)
	if err != nil {
		return nil, err
	}
	for _, f := range named {
		c, err := readContents(fsys, f.Path)
		if err != nil {
			return nil, err
		}
		if c.proven() {
			folders = append(folders, f)
		}
	}
	return folders, nil
}

// namedFolders returns the folders that are named like those of a repair, oldest first.
func namedFolders(fsys vfs.FS, dir string) (folders []Folder, err error) {
	for _, volume := range []string{"", datadir.LogFolder, datadir.SnapshotFolder} {
		names, err := foldersIn(fsys, filepath.Join(dir, volume), isFolderName)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			at, _ := timeIn(name, folderPrefix)
			folders = append(folders, Folder{Path: filepath.Join(dir, volume, name), Time: at, dir: dir})
		}
	}
	slices.SortStableFunc(folders, func(a, b Folder) int { return a.Time.Compare(b.Time) })
	return folders, nil
}

// contents lists the paths of a node's files in a folder.
type contents struct {
	identity  string // "" unless IDENTITY begins with identityMagic
	node      []string
	log       []string // the segments are last
	snapshots []string
}

// readContents finds the files in a folder that stands for a data directory, for its "wal", or for
// a directory of snapshots.
func readContents(fsys vfs.FS, folder string) (c contents, err error) {
	names, err := filesIn(fsys, folder, datadir.IsNodeFile)
	if err != nil {
		return c, err
	}
	for _, path := range below(folder, names) {
		if filepath.Base(path) == datadir.Identity && beginsWith(fsys, path, identityMagic) {
			c.identity = path
		} else {
			c.node = append(c.node, path)
		}
	}
	for _, dir := range []string{folder, filepath.Join(folder, datadir.LogFolder)} {
		names, err := filesIn(fsys, dir, datadir.IsLogFile)
		if err != nil {
			return c, err
		}
		c.log = append(c.log, below(dir, names)...)
	}
	c.log = matchesLast(c.log, isSegmentPath)
	for _, dir := range []string{folder, filepath.Join(folder, datadir.SnapshotFolder)} {
		names, err := snapshotsIn(fsys, dir)
		if err != nil {
			return c, err
		}
		c.snapshots = append(c.snapshots, below(dir, names)...)
	}
	return c, nil
}

func isSegmentPath(path string) bool { return datadir.IsSegment(filepath.Base(path)) }

func (c *contents) hasSegments() bool { return slices.ContainsFunc(c.log, isSegmentPath) }

// hasLog reports whether the folder holds a part of a log.
func (c *contents) hasLog() bool { return c.identity != "" || c.hasSegments() }

// proven reports whether the folder holds something that only a node writes.
func (c *contents) proven() bool { return c.hasLog() || len(c.snapshots) > 0 }

// inOrder returns all files in the order in which to delete them. The files that prove the folder
// come last, and a log last of all. So after an interruption [List] still returns the folder, and
// [Last] still counts it if it had a log.
func (c *contents) inOrder() []string {
	if !c.hasLog() {
		return slices.Concat(c.node, c.log, c.snapshots)
	}
	files := slices.Concat(c.node, c.snapshots, c.log)
	if c.identity != "" {
		files = append(files, c.identity)
	}
	return files
}

// Delete deletes the node's files in a folder that [List] has returned, and then the folder unless
// other files are in it. It needs no free space to begin with, and the result of [Last] stays the
// same. If it is interrupted, List returns the folder for as long as any data is left. It may be
// called while the node runs, also by several goroutines at once.
func Delete(fsys vfs.FS, f Folder) error {
	err := deleteFolder(withoutLinks(fsys, f.dir), f)
	if err != nil {
		return fmt.Errorf("delete the old data in %s: %w", f.Path, err)
	}
	return nil
}

func deleteFolder(fsys vfs.FS, f Folder) error {
	c, err := readContents(fsys, f.Path)
	if err != nil {
		return err
	}
	var files []string
	if c.proven() {
		files = c.inOrder()
	}
	for i, name := range files {
		// Version 0.4 wrote no record, so its folder is the only trace of a repair. Record the time
		// before the last file goes, or a crash would lose it. Any earlier, a full disk might have
		// no room for the record.
		lastTrace := i == len(files)-1 && c.hasLog()
		if lastTrace {
			err = recordIfNewer(fsys, f.dir, f.Time)
		}
		if err == nil {
			err = remove(fsys, name)
		}
		if err != nil {
			return err
		}
	}
	err = removeEmptyFolders(fsys, f.Path)
	if err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(f.Path))
}

// removeEmptyFolders deletes the node's empty folders inside of dir, and then dir if it is empty.
func removeEmptyFolders(fsys vfs.FS, dir string) error {
	names, err := foldersIn(fsys, dir, func(name string) bool {
		return name == datadir.LogFolder || name == datadir.SnapshotFolder || datadir.IsGroupFolder(name)
	})
	if err != nil {
		return err
	}
	for _, inner := range below(dir, names) {
		err := removeEmptyFolders(fsys, inner)
		if err != nil {
			return err
		}
	}
	// A repair that was interrupted before it wrote its marker may have left its probe here.
	err = fsys.Remove(filepath.Join(dir, probeName))
	if err != nil && !notOurs(err) {
		return kept(err)
	}
	return removeIfEmpty(fsys, dir)
}
