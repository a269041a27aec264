package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Owned is the real file system with checks for the data directory of a node, to which other users
// may be able to write. Below this directory it does not follow symbolic links, which could make
// the node overwrite other files. The directory itself may be a link, as mounted volumes often are.
// Paths outside it are handled by [OS].
//
// Lock and Mkdir reject a directory that belongs to another user. Lock also logs a warning if other
// users can read or change the files.
//
// Files and directories that root creates here go to the owner of the node's files. A file
// NAME.TEMP gets the owner, group and mode of NAME, which it will replace. Under a seccomp filter
// the umask limits that mode, and only [Owned.Inherit] changes owners.
type Owned struct {
	OS
	dir    string
	logger *slog.Logger
	warned sync.Once // the log takes two locks in the directory
	// heir is a directory whose owner gets all that is made here. It is nil for the user of this
	// process.
	heir fs.FileInfo

	// like is a file whose owner gets root's new files while the directory has no user of its own.
	like         fs.FileInfo
	warnedOfRoot sync.Once
}

// NewOwned returns the file system for dir, which need not exist yet. logger receives the warnings
// and may be nil.
func NewOwned(dir string, logger *slog.Logger) *Owned {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	return &Owned{dir: filepath.Clean(dir), logger: logger}
}

// Inherit is for a program of root that prepares the directory for another user: all that it makes
// there will belong to the owner of the directory or of the one above. If that is root, it takes
// the owner of a directory that the same user has, if one is given.
func (o *Owned) Inherit(like string) {
	above := filepath.Dir(o.dir)
	for _, err := os.Stat(above); errors.Is(err, fs.ErrNotExist) && filepath.Dir(above) != above; _, err = os.Stat(above) {
		above = filepath.Dir(above)
	}
	for _, dir := range []string{o.dir, above, like} {
		info, err := os.Stat(dir)
		if err != nil || os.Geteuid() != 0 {
			continue
		}
		if owner, known := ownerOf(info); known && owner != 0 {
			o.heir = info
			return
		}
	}
	if like != "" {
		o.like = fileOfUser(like)
	}
}

// IsOS reports whether fsys is the real file system, [OS] or [Owned].
func IsOS(fsys FS) bool {
	switch fsys.(type) {
	case OS, *Owned:
		return true
	}
	return false
}

// below returns the path elements below the directory, or nil if there are none or the path is
// outside.
func (o *Owned) below(name string) []string {
	rel, err := filepath.Rel(o.dir, name)
	if err != nil || rel == "." || !filepath.IsLocal(rel) {
		return nil
	}
	return strings.Split(rel, string(filepath.Separator))
}

// rejectLinks returns an error if a path contains a link. Missing files are not an error here.
func (o *Owned) rejectLinks(op, name string) error {
	at := o.dir
	for _, part := range o.below(name) {
		at = filepath.Join(at, part)
		info, err := os.Lstat(at)
		if err != nil {
			return nil
		}
		if !info.IsDir() && !info.Mode().IsRegular() {
			return fmt.Errorf("%s %s: %s is neither a regular file nor a directory (%v); links are not followed in the data directory: %w",
				op, name, at, info.Mode().Type(), fs.ErrPermission)
		}
	}
	return nil
}

// OpenFile implements [FS]. If the file is to be truncated and has other hard links, for example in
// a backup, it creates a new file and leaves the old content to those.
func (o *Owned) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	if err := o.rejectLinks("open", name); err != nil {
		return nil, err
	}
	if o.below(name) == nil {
		return o.OS.OpenFile(name, flag, perm)
	}
	if flag&os.O_TRUNC != 0 && flag&os.O_CREATE != 0 && Linked(o.OS, name) {
		if err := o.OS.Remove(name); err != nil {
			return nil, err
		}
	}
	if flag&os.O_CREATE != 0 {
		return o.create(name, flag|noFollow, perm)
	}
	return o.OS.OpenFile(name, flag|noFollow, perm)
}

// ReadDir implements [FS].
func (o *Owned) ReadDir(name string) ([]string, error) {
	if err := o.rejectLinks("read", name); err != nil {
		return nil, err
	}
	return o.OS.ReadDir(name)
}

// Stat implements [FS].
func (o *Owned) Stat(name string) (Info, error) {
	if err := o.rejectLinks("stat", name); err != nil {
		return Info{}, err
	}
	return o.OS.Stat(name)
}

// Mkdir implements [FS]. It checks the owner too, because some callers create directories without
// taking the lock.
func (o *Owned) Mkdir(name string, perm fs.FileMode) error {
	err := o.rejectLinks("make", name)
	if err == nil && o.below(name) != nil {
		err = o.checkOwner()
	}
	if err != nil {
		return err
	}
	if err = o.OS.Mkdir(name, perm); err == nil {
		o.give(name)
	}
	return err
}

// Remove implements [FS]. It removes a link, not its target.
func (o *Owned) Remove(name string) error { return o.remove(name, heldWaitMax) }

func (o *Owned) remove(name string, wait time.Duration) error {
	if err := o.rejectLinks("remove", filepath.Dir(name)); err != nil {
		return err
	}
	return remove(name, wait)
}

// Rename implements [FS]. It replaces a link, not its target.
func (o *Owned) Rename(from, to string) error { return o.rename(from, to, heldWaitMax) }

func (o *Owned) rename(from, to string, wait time.Duration) error {
	if err := errors.Join(o.rejectLinks("rename", from), o.rejectLinks("rename to", filepath.Dir(to))); err != nil {
		return err
	}
	return rename(from, to, wait)
}

// SyncDir implements [FS].
func (o *Owned) SyncDir(name string) error {
	if err := o.rejectLinks("sync", name); err != nil {
		return err
	}
	return o.OS.SyncDir(name)
}

// lockWaitMax is how long Lock waits for a process that was killed: the kernel first frees its
// memory, and then its locks.
const lockWaitMax = 2 * time.Second

// Lock implements [FS], but waits for lockWaitMax.
func (o *Owned) Lock(name string, perm fs.FileMode) (io.Closer, error) {
	err := o.rejectLinks("lock", name)
	if err == nil && filepath.Dir(name) == o.dir {
		err = o.checkOwner()
	}
	if err != nil {
		return nil, err
	}
	lock, err := o.OS.Lock(name, perm)
	began := time.Now()
	for errors.Is(err, ErrLocked) && time.Since(began) < lockWaitMax {
		time.Sleep(lockWaitMax / 100)
		lock, err = o.OS.Lock(name, perm)
	}
	if info, unknown := os.Stat(o.dir); errors.Is(err, fs.ErrPermission) && unknown == nil {
		return nil, errors.Join(err, o.foreign(info))
	}
	if err == nil && filepath.Dir(name) == o.dir {
		o.give(name)
		if o.heir != nil {
			o.give(o.dir)
		}
		o.warned.Do(o.warn)
	}
	return lock, err
}

// foreign returns the error for a directory that belongs to another user.
func (o *Owned) foreign(info fs.FileInfo) error {
	owner, known := ownerOf(info)
	if !known || owner == os.Geteuid() {
		return nil
	}
	return fmt.Errorf("%s belongs to user %d, but this process runs as user %d; run it as that user, or change the owner with chown -R: %w",
		o.dir, owner, os.Geteuid(), fs.ErrPermission)
}

// checkOwner returns an error if the directory belongs to another user. Root is accepted, since it
// has access anyway. So is the owner that new files get here: some network file systems assign all
// files to one user.
func (o *Owned) checkOwner() error {
	info, err := os.Stat(o.dir)
	if err != nil {
		return err
	}
	owner, known := ownerOf(info)
	if !known || owner == 0 || owner == os.Geteuid() || o.heir != nil {
		return nil
	}
	if outsideContainer(owner) {
		o.logger.Warn("the data directory belongs to a user outside this container; give it to the user that runs the node", "dir", o.dir)
		return nil
	}
	if made, err := o.ownerOfNew(); err != nil || made != owner {
		return errors.Join(o.foreign(info), err)
	}
	return nil
}

// ownerOfNew returns the owner of files that this process creates in the directory.
func (o *Owned) ownerOfNew() (int, error) {
	f, err := os.CreateTemp(o.dir, ".owner-")
	if err != nil {
		return 0, err
	}
	info, err := f.Stat()
	if err = errors.Join(err, f.Close(), os.Remove(f.Name())); err != nil {
		return 0, err
	}
	owner, _ := ownerOf(info)
	return owner, nil
}

// Permissions that other users should not have. Group members may read, because an administrator
// must have put them in the group.
const (
	looseWrite = 0o022
	looseRead  = 0o004
)

// warn logs the first file or directory that other users can read or change. It is only a warning,
// because Kubernetes creates volumes that a group can write to.
func (o *Owned) warn() {
	info, err := os.Stat(o.dir)
	if err != nil || info.Mode().Perm()&0o077 == 0 {
		return // other users can't access the directory
	}
	root, err := filepath.EvalSymlinks(o.dir)
	if err != nil {
		return
	}
	// Unreadable files need no warning, so errors are ignored.
	_ = filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		info, err := entry.Info()
		if err != nil || (!info.IsDir() && !info.Mode().IsRegular()) {
			return nil
		}
		loose := info.Mode().Perm() & looseWrite
		if !info.IsDir() {
			loose |= info.Mode().Perm() & looseRead
		}
		if _, known := ownerOf(info); !known || loose == 0 {
			return nil
		}
		o.logger.Warn("other users can read or change the data of this node", "dir", o.dir, "file", name,
			"error", fmt.Sprintf("mode %v; run chmod -R g-w,o-rwx on the directory", info.Mode()))
		return fs.SkipAll
	})
}

// CheckPrivate returns an error if other users can read or change a file that should be secret,
// such as a private key. It returns nil if the system has no permissions. If root owns the file,
// its group may read it, which is how services usually get access to their keys.
func CheckPrivate(name string) error {
	info, err := os.Stat(name)
	if err != nil {
		return nil // opening the file will report this
	}
	owner, known := ownerOf(info)
	private := fs.FileMode(0o700)
	if owner == 0 {
		private = 0o740
	}
	if !known || info.Mode().Perm()&^private == 0 {
		return nil
	}
	return fmt.Errorf("other users can read or change the file (mode %v); change its mode to %v", info.Mode(), info.Mode()&private)
}
