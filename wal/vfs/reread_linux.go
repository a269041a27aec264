package vfs

import (
	"errors"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// Reread is used by [Reread].
func (OS) Reread(name string) (err error) {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	// Linux drops only clean pages. This sync also reports a write that failed in the background
	// after its process had ended.
	if err := (osFile{f}).Sync(); err != nil {
		return err
	}
	refused := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	runtime.KeepAlive(f)
	if refused != nil { // as by a seccomp filter
		return pathError("fadvise", name, errors.Join(refused, errors.ErrUnsupported))
	}
	return nil
}

// Reread is used by [Reread].
func (o *Owned) Reread(name string) error {
	if err := o.rejectLinks("open", name); err != nil {
		return err
	}
	return o.OS.Reread(name)
}
