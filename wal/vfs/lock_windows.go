package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/windows"
)

// Lock implements [FS] with LockFileEx, which the system releases when the process ends. Nobody can
// delete or rename the file meanwhile. For a directory it returns [errors.ErrUnsupported].
func (OS) Lock(name string, _ fs.FileMode) (io.Closer, error) { return lock(name, windows.OPEN_ALWAYS) }

// LockForReading locks a file for a process that will only read the directory. It creates nothing,
// and excludes the holder of [OS.Lock] and vice versa.
func (OS) LockForReading(name string) (io.Closer, error) { return lock(name, windows.OPEN_EXISTING) }

// lockedByte returns the position of the lock. Other programs can't read a locked byte, so it lies
// far beyond the end of the file, where it does not make a backup fail.
func lockedByte() *windows.Overlapped { return &windows.Overlapped{OffsetHigh: 1 << 30} }

func lock(name string, disposition uint32) (io.Closer, error) {
	if isDir(name) {
		return nil, fmt.Errorf("lock %s: Windows can't lock a directory: %w", name, errors.ErrUnsupported)
	}
	// Read access is enough for an exclusive lock, so this works on read-only storage too.
	f, err := createFile(name, windows.GENERIC_READ, windows.FILE_SHARE_READ|windows.FILE_SHARE_WRITE, disposition, windows.FILE_ATTRIBUTE_NORMAL)
	if err != nil {
		return nil, err
	}
	err = windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_EXCLUSIVE_LOCK|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, lockedByte())
	if err == nil {
		return fileLock{f}, nil
	}
	if err == windows.ERROR_LOCK_VIOLATION {
		err = ErrLocked
	}
	return nil, errors.Join(fmt.Errorf("lock %s: %w", name, err), f.Close())
}

type fileLock struct{ file *os.File }

// Close unlocks and closes the file. After closing alone, the system may take its time to unlock
// it.
func (l fileLock) Close() error {
	err := windows.UnlockFileEx(windows.Handle(l.file.Fd()), 0, 1, 0, lockedByte())
	if err != nil {
		err = fmt.Errorf("unlock %s: %w", l.file.Name(), err)
	}
	return errors.Join(err, l.file.Close())
}
