package pebblestate

import (
	"errors"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble asks for modes that let every user of the machine read the state.
const filePerm, dirPerm = 0o600, 0o700

// private returns a file system that keeps other users out of what pebble creates.
func private(fs vfs.FS) vfs.FS {
	if fs == nil || fs == vfs.Default {
		return privateDirs{privateFiles{vfs.Default}}
	}
	return privateDirs{restrictedFiles{fs}}
}

// privateDirs creates directories that only their owner can enter.
type privateDirs struct{ vfs.FS }

// MkdirAll implements [vfs.FS].
func (fs privateDirs) MkdirAll(dir string, _ os.FileMode) error { return fs.FS.MkdirAll(dir, dirPerm) }

// Unwrap implements [vfs.FS].
func (fs privateDirs) Unwrap() vfs.FS { return fs.FS }

// privateFiles is the real file system, with files that only their owner can read. That matters if
// the store's directory existed before, as a mounted volume does.
type privateFiles struct{ vfs.FS }

// Create implements [vfs.FS]. It creates the file before pebble opens it, since another user could
// open it ahead of a chmod, and read on.
func (fs privateFiles) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	// Truncating an old file would also change its hard links.
	if err := fs.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if err := createPrivate(name); err != nil {
		return nil, err
	}
	return fs.OpenReadWrite(name, category)
}

// Lock implements [vfs.FS].
func (fs privateFiles) Lock(name string) (io.Closer, error) {
	if err := createPrivate(name); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}
	return fs.FS.Lock(name)
}

// Unwrap implements [vfs.FS].
func (fs privateFiles) Unwrap() vfs.FS { return fs.FS }

// restrictedFiles is a program's own file system, which may wrap the real one. Its Create takes no
// mode, so that is set afterwards, while the file is still empty.
type restrictedFiles struct{ vfs.FS }

// Create implements [vfs.FS].
func (fs restrictedFiles) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err == nil && f.Fd() != vfs.InvalidFd {
		_ = os.Chmod(name, filePerm) // the wrapper may keep the file under another name
	}
	return f, err
}

// Unwrap implements [vfs.FS].
func (fs restrictedFiles) Unwrap() vfs.FS { return fs.FS }

// createPrivate creates an empty file. It never opens an existing one: closing that would release
// the lock that this process may have on it.
func createPrivate(name string) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, filePerm)
	if err != nil {
		return err
	}
	return f.Close()
}
