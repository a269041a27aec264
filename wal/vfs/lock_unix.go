//go:build darwin || dragonfly || freebsd || illumos || linux || netbsd || openbsd

package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
)

// Lock implements [FS] with flock, which the kernel releases when the process ends. It can also
// lock directories and read-only files.
func (OS) Lock(name string, perm fs.FileMode) (io.Closer, error) {
	f, _, err := openLock(name, os.O_CREATE|os.O_RDWR, perm)
	if err != nil {
		return nil, err
	}
	return hold(f, syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB))
}

// LockForReading locks a file for a process that will only read the directory. It creates nothing,
// and excludes the holder of [OS.Lock] and vice versa.
//
// On read-only storage it takes the strongest lock available: NFS grants an exclusive lock only for
// files open for writing, and a read-only copy may be on a file system without locks, where no node
// can run either.
func (OS) LockForReading(name string) (io.Closer, error) { return lockForReading(name, syscall.Flock) }

func lockForReading(name string, flock func(fd, how int) error) (io.Closer, error) {
	f, writable, err := openLock(name, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	err = flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if !writable && err != nil && !errors.Is(err, syscall.EWOULDBLOCK) {
		err = flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB)
	}
	if !writable && err != nil && !errors.Is(err, syscall.EWOULDBLOCK) {
		return f, nil
	}
	return hold(f, err)
}

// openLock opens a file to lock, read-only if it can't be written.
func openLock(name string, flag int, perm fs.FileMode) (f *os.File, writable bool, err error) {
	f, err = os.OpenFile(name, flag, perm)
	if errors.Is(err, syscall.EISDIR) || errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrPermission) {
		if readable, readErr := os.Open(name); readErr == nil {
			return readable, false, nil
		}
	}
	return f, err == nil, err
}

// hold returns the lock, or closes the file if locking failed.
func hold(f *os.File, err error) (io.Closer, error) {
	if err == nil {
		return flock{f}, nil
	}
	closeErr := f.Close()
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = ErrLocked
	}
	return nil, errors.Join(fmt.Errorf("lock %s: %w", f.Name(), err), closeErr)
}

type flock struct{ *os.File }

// Close unlocks and closes the file. Closing alone is not enough, because a child process that is
// just starting holds a copy of the descriptor.
func (f flock) Close() error {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
	if err != nil {
		err = fmt.Errorf("unlock %s: %w", f.Name(), err)
	}
	return errors.Join(err, f.File.Close())
}
