package loopdisk

import (
	"errors"
	"fmt"
	"math"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// trimIoctl is FITRIM, _IOWR('X', 121, struct fstrim_range).
const trimIoctl = 0xc0185879

// MakePaged is [Make] with blocks of a whole page, as large file systems have.
func MakePaged(file, dir string, bytes int64) (*Disk, error) {
	return makeExt4(file, dir, bytes, "-b", "4096")
}

// SplitRequests makes the loop device of a mounted disk write one page at a time, until restore is
// called. A thin volume needs that: if a request fits only in part, the loop driver reports
// success.
func (d *Disk) SplitRequests() (restore func() error, err error) {
	var top unix.Stat_t
	if err := unix.Stat(d.Dir, &top); err != nil {
		return nil, &os.PathError{Op: "stat", Path: d.Dir, Err: err}
	}
	device := uint64(top.Dev) // it has 32 bits on some architectures
	limit := fmt.Sprintf("/sys/dev/block/%d:%d/queue/max_sectors_kb", unix.Major(device), unix.Minor(device))
	before, err := os.ReadFile(limit)
	if err != nil {
		return nil, err
	}
	return func() error { return os.WriteFile(limit, before, 0) }, os.WriteFile(limit, []byte("4"), 0)
}

// Thin turns a mounted disk from [MakePaged] into a thin volume, whose pool is the file system that
// holds its image. Free blocks take no space in the pool, and all others do. While the pool is
// full, the disk accepts new data and fails its sync, but the journal keeps working.
func (d *Disk) Thin() (err error) {
	image, err := os.OpenFile(d.File, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, image.Close()) }()
	info, err := image.Stat()
	if err != nil {
		return err
	}
	if err := unix.Fallocate(int(image.Fd()), 0, 0, info.Size()); err != nil {
		return os.NewSyscallError("fallocate", err)
	}
	dir, err := d.Open()
	if err != nil {
		return err
	}
	all := struct{ start, bytes, bytesMin uint64 }{bytes: math.MaxUint64}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, dir.Fd(), trimIoctl, uintptr(unsafe.Pointer(&all))); errno != 0 {
		err = os.NewSyscallError("FITRIM", errno)
	}
	return errors.Join(err, dir.Close())
}
