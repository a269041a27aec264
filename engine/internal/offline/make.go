package offline

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/internal/fault"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// Target is a node that is to be made.
type Target struct {
	Log       wal.Config      // its Dir is the data directory
	Snapshots snapshot.Config // its Dir has a directory for each group
	Apart     bool            // snapshots are not stored in the data directory
}

// snapshots returns the configuration of a group's snapshots.
func (t *Target) snapshots(group codec.GroupID) snapshot.Config {
	c := t.Snapshots
	c.Dir, c.Group = filepath.Join(c.Dir, fmt.Sprint(group)), group
	return c
}

// identityFile marks a directory as that of a node: a log without it is rejected. Until an import
// or a recovery is complete, the file is named identityUnfinished.
const (
	identityFile       = "IDENTITY"
	identityUnfinished = "IDENTITY.unfinished"
)

// make creates the data directory of a new node. write gets its empty log, and stores the node's
// data. The order makes that atomic: first a log without an identity, which is rejected, then
// everything else, and the identity last.
func (t *Target) make(fsys vfs.FS, write func(*wal.Log) error) (err error) {
	// Check the directory for snapshots first, so that a refusal creates no data directory.
	if t.Apart {
		if err := MustBeEmpty(t.Snapshots.FS, t.Snapshots.Dir); err != nil {
			return err
		}
	}
	release, err := lockEmpty(fsys, t.Log.Dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	t.inheritOwner()
	if t.Apart {
		release, err := lockEmpty(t.Snapshots.FS, t.Snapshots.Dir)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, release()) }()
	}
	identity, unfinished := filepath.Join(t.Log.Dir, identityFile), filepath.Join(t.Log.Dir, identityUnfinished)
	logFS := &renaming{FS: fsys, name: identity, stored: unfinished}
	log, err := wal.OpenSimulation(t.Log, wal.Simulation{FS: logFS, Random: rand.Reader})
	if err != nil {
		return err
	}
	if t.Apart {
		// The claim proves to [Target.ClearUnfinished] that the snapshots there belong to this
		// attempt. It precedes them, or a crash would leave snapshots that no retry may delete.
		err = writeClaim(t.Snapshots.FS, t.Snapshots.Dir, log.Incarnation())
	}
	if err == nil {
		err = write(log)
	}
	if err = errors.Join(err, log.Close()); err != nil {
		return err
	}
	// The log is closed, so everything is durable. A crash before this rename leaves a directory
	// that no node opens, and that [Target.ClearUnfinished] clears.
	if err := fsys.Rename(unfinished, identity); err != nil {
		return err
	}
	return fsys.SyncDir(t.Log.Dir)
}

// inheritOwner lets root work on snapshots that belong to the owner of the data directory.
func (t *Target) inheritOwner() {
	if owned, is := t.Snapshots.FS.(*vfs.Owned); is {
		owned.Inherit(t.Log.Dir)
	}
}

// lockEmpty creates and locks a directory, so that only one node is made there. The directory must
// be empty, except for the claims of earlier logs, which lockEmpty deletes.
func lockEmpty(fsys vfs.FS, dir string) (release func() error, err error) {
	if err := MustBeEmpty(fsys, dir); err != nil {
		return nil, err
	}
	if err := vfs.MkdirAll(fsys, dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := fsys.Lock(filepath.Join(dir, LockFile), 0o600)
	if err != nil {
		return nil, err
	}
	// Check again: another call may have filled the directory before this one got the lock.
	err = MustBeEmpty(fsys, dir)
	if err == nil {
		err = removeClaims(fsys, dir)
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock.Close, nil
}

func claimFile(dir string, log codec.Incarnation) string {
	return filepath.Join(dir, fmt.Sprintf("%s%x", datadir.ClaimPrefix, log[:]))
}

// writeClaim durably records that the snapshots in a directory belong to a log.
func writeClaim(fsys vfs.FS, dir string, log codec.Incarnation) error {
	f, err := fsys.OpenFile(claimFile(dir, log), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), fsys.SyncDir(dir))
}

// removeClaims durably deletes the claim of an earlier log to a directory without snapshots.
func removeClaims(fsys vfs.FS, dir string) error {
	names, err := fsys.ReadDir(dir)
	for _, name := range names {
		if datadir.IsClaim(name) {
			err = errors.Join(err, fsys.Remove(filepath.Join(dir, name)), fsys.SyncDir(dir))
		}
	}
	return err
}

// LockFile is in the data directory of each node, and in a directory of its own for snapshots.
// SnapshotFolder is the one in the data directory.
const (
	LockFile       = "LOCK"
	SnapshotFolder = "snapshot"
)

// MustBeEmpty returns an error for a directory with files, other than its lock, the claim of a log,
// initial states and desktop files. A missing directory counts as empty.
func MustBeEmpty(fsys vfs.FS, dir string) error {
	names, err := fsys.ReadDir(dir)
	names = slices.DeleteFunc(names, func(name string) bool {
		return name == LockFile || datadir.IsClaim(name) || datadir.IsInitial(name) || datadir.IsDesktopFile(name)
	})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case len(names) > 0:
		return fmt.Errorf("%s has %d files, such as %s, want an empty directory: %w",
			dir, len(names), names[0], fs.ErrExist)
	}
	return nil
}

// MustBeApart returns an error if a directory that a call writes is inside of one that it reads or
// must not change, or around it. Links are followed. Empty names are skipped, and for equal ones
// [MustBeEmpty] is enough.
func MustBeApart(call string, written, read []string) error {
	for _, w := range written {
		for _, r := range read {
			if w == "" || r == "" {
				continue
			}
			if inside(w, r) || inside(r, w) {
				want := fmt.Sprintf("a directory that is neither inside of %s nor around it", brief.Value(r))
				return fault.Argument(call, w, want)
			}
		}
	}
	return nil
}

// inside reports whether a path, which need not exist, is below a directory.
func inside(path, dir string) bool {
	outer, err := os.Stat(dir)
	if err != nil {
		return false // nothing is below it
	}
	path, err = filepath.Abs(path)
	for err == nil {
		if target, err := filepath.EvalSymlinks(path); err == nil {
			path = target
		}
		parent := filepath.Dir(path)
		if parent == path {
			break
		}
		if info, err := os.Stat(parent); err == nil && os.SameFile(info, outer) {
			return true
		}
		path = parent
	}
	return false
}

// renaming is a file system on which one file is stored under another name, in a directory that is
// locked already.
type renaming struct {
	vfs.FS
	name, stored string
}

func (r *renaming) path(name string) string {
	if filepath.Clean(name) == r.name {
		return r.stored
	}
	return name
}

// OpenFile implements [vfs.FS].
func (r *renaming) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	return r.FS.OpenFile(r.path(name), flag, perm)
}

// Lock implements [vfs.FS].
func (r *renaming) Lock(name string, perm fs.FileMode) (io.Closer, error) {
	// The caller holds this lock already, so the log would fail to take it.
	if filepath.Base(name) == LockFile {
		return io.NopCloser(nil), nil
	}
	return r.FS.Lock(name, perm)
}

// Stat implements [vfs.FS].
func (r *renaming) Stat(name string) (vfs.Info, error) { return r.FS.Stat(r.path(name)) }

// Remove implements [vfs.FS].
func (r *renaming) Remove(name string) error { return r.FS.Remove(r.path(name)) }

// Rename implements [vfs.FS].
func (r *renaming) Rename(from, to string) error { return r.FS.Rename(r.path(from), r.path(to)) }
