package repair

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal/vfs"
)

// interval is the least time after a repair before a node may give up another damaged log. Damage
// that recurs has a cause that a new log does not remove.
const interval = 24 * time.Hour

// CheckInterval returns an error if the last repair is too recent for another one. A time far in
// the future came from a wrong clock, and does not count.
func (n Node) CheckInterval(now time.Time) error {
	last, err := Last(n.FS, n.Dir)
	if err != nil || now.Sub(last).Abs() >= interval {
		return err
	}
	return fmt.Errorf("it did at %s, so look for the cause; it may again at %s",
		last.Format(time.RFC3339), last.Add(interval).Format(time.RFC3339))
}

// Reason says why a node is repaired.
type Reason struct {
	Cause   string
	LogLost bool            // the log is gone, rather than damaged
	Groups  []codec.GroupID // the groups of which the node was a member
}

// Begin decides a repair, which [Node.Finish] carries out. It first deletes the data of earlier
// repairs, and checks that every file can be moved. After an error, the node's log and snapshots
// are where they were.
func (n Node) Begin(now time.Time, why Reason) error {
	d, err := n.Read()
	if err != nil {
		return err
	}
	err = n.makeRoom(d)
	if err != nil {
		return err
	}
	m := &marker{
		Time: now.UTC().Truncate(time.Second), Cause: why.Cause, LogLost: why.LogLost, Groups: why.Groups,
		SnapshotDir: n.SnapshotDir,
	}
	// The time names the folders, and each repair needs folders of its own.
	for n.taken(m.folder()) {
		m.Time = m.Time.Add(time.Second)
	}
	// The marker comes last, because there is no way back from it. A crash before it leaves the log
	// and the snapshots in place, beside folders that hold no data.
	err = n.prepare(m, d)
	if err == nil {
		err = n.pin(m)
	}
	if err == nil {
		err = n.writeMarker(m)
	}
	if err != nil {
		return errors.Join(err, n.removeUnused(m))
	}
	return nil
}

// makeRoom deletes the spare files of the log, as opening it would. It also deletes the data of an
// earlier repair if this one sets aside newer data of the same kind.
func (n Node) makeRoom(d Data) error {
	for _, name := range d.log {
		if !datadir.IsLogTemp(name) {
			continue
		}
		err := n.tolerate(remove(n.FS, filepath.Join(n.logDir(), name)))
		if err != nil {
			return err
		}
	}
	for _, root := range n.roots() {
		folders, err := namedFolders(root.fs, root.dir)
		if err != nil {
			return err
		}
		for _, f := range folders {
			c, err := readContents(root.fs, f.Path)
			if err == nil && d.supersedes(f, &c) {
				err = errors.Join(n.tolerate(unpin(root.fs, f.Path)), n.tolerate(Delete(root.fs, f)))
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// supersedes reports whether setting d aside makes the folder of an earlier repair obsolete.
func (d Data) supersedes(f Folder, c *contents) bool {
	wholeLog := d.hasIdentity() && d.hasSegments()
	switch {
	case f.Time.IsZero() && !wholeLog:
		// Version 0.4 did not finish this repair, so the folder has the rest of the current log.
		return false
	case c.hasLog():
		return d.hasSegments()
	case c.proven():
		return len(d.SnapshotGroups()) > 0
	}
	// The folder holds no data. An interrupted repair has prepared it.
	return true
}

// places returns all paths that a folder of a repair can have.
func (n Node) places(folder string) []root {
	snapshotFS, snapshotDir := n.snapshots()
	return []root{
		{n.FS, filepath.Join(n.Dir, folder)},
		{n.FS, filepath.Join(n.logDir(), folder)},
		{snapshotFS, filepath.Join(snapshotDir, folder)},
	}
}

// taken reports whether a folder of that name exists in any of its places.
func (n Node) taken(folder string) bool {
	for _, p := range n.places(folder) {
		_, err := p.fs.Stat(p.dir)
		if err == nil {
			return true
		}
	}
	return false
}

// pinName is an empty file that keeps [Delete] from removing a folder of an unfinished repair. The
// data in the folder may be deleted on a full disk, but the folder proves that its volume is
// mounted.
const pinName = "REPAIRING"

func (n Node) pin(m *marker) error {
	for _, mv := range n.apart(m) {
		err := touch(mv.fs, filepath.Join(mv.to, pinName))
		if err == nil {
			err = mv.fs.SyncDir(mv.to)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func unpin(fsys vfs.FS, folder string) error {
	err := fsys.Remove(filepath.Join(folder, pinName))
	if notOurs(err) {
		return nil
	}
	return kept(err)
}

// removeUnused deletes the pins of a repair that has ended, and its folders that have received no
// file.
func (n Node) removeUnused(m *marker) (err error) {
	for _, p := range n.places(m.folder()) {
		err = errors.Join(err, unpin(p.fs, p.dir), removeEmptyFolders(p.fs, p.dir))
	}
	return err
}

// prepare completes the marker, and creates the folders that it names.
func (n Node) prepare(m *marker, d Data) (err error) {
	m.Identity, err = vfs.ReadFile(n.FS, n.markerName(), nil)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(d.log) > 0 {
		m.Log, err = choose([]destination{toDataDir, onVolume}, []string{"."}, func(to destination) move {
			return n.logMove(m, to)
		})
		if err != nil {
			return err
		}
	}
	if len(d.SnapshotGroups()) == 0 {
		return nil
	}
	options := []destination{toDataDir, onVolume}
	if n.SnapshotDir != "" {
		options = []destination{onVolume}
	}
	var groups []string
	for _, group := range d.SnapshotGroups() {
		groups = append(groups, fmt.Sprint(group))
	}
	m.Snapshots, err = choose(options, groups, func(to destination) move { return n.snapshotMove(m, to) })
	return err
}

// choose returns the first destination to which files can be renamed from all folders. Trying is
// the only portable way to find out: a bind mount has the device number of its source.
func choose(options []destination, folders []string, moveTo func(destination) move) (to destination, err error) {
	for _, to = range options {
		mv := moveTo(to)
		err = mv.try(folders)
		if err == nil {
			return to, nil
		}
		err = errors.Join(err, removeEmptyFolders(mv.fs, mv.to))
	}
	return nowhere, err
}

// probeName is the empty file that [move.try] renames. It is named like a temporary file of both
// the log and the snapshots, so either deletes it if a crash leaves it behind.
const probeName = "00000000000000000000" + tempSuffix

// try creates the destination of each folder, and renames a file out of the folder.
func (mv move) try(folders []string) error {
	for _, folder := range folders {
		from, to := filepath.Join(mv.from, folder, probeName), filepath.Join(mv.to, probeName)
		err := vfs.MkdirAll(mv.fs, filepath.Join(mv.to, folder), folderPerm)
		if err == nil {
			err = touch(mv.fs, from)
		}
		if err != nil {
			return err
		}
		err = mv.fs.Rename(from, to)
		if err != nil {
			return errors.Join(err, remove(mv.fs, from))
		}
		_ = remove(mv.fs, to) // if it stays, it is deleted with the folder
	}
	return nil
}
