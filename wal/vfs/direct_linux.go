package vfs

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// directFlag is what [Direct] stands for in open(2).
const directFlag = unix.O_DIRECT

// CheckDirect is used by [CheckDirect]. It accepts only ext4 and XFS. Others refuse O_DIRECT, or
// accept it and still cache or copy, as tmpfs, overlays, network file systems and ZFS may.
func (OS) CheckDirect(name string) error {
	var volume unix.Statfs_t
	if err := unix.Statfs(name, &volume); err != nil {
		return &os.PathError{Op: "statfs", Path: name, Err: err}
	}
	if kind := uint32(volume.Type); kind != unix.EXT4_SUPER_MAGIC && kind != unix.XFS_SUPER_MAGIC {
		return fmt.Errorf("the file system has type %#x, want ext4 or XFS", kind)
	}
	if volume.Bsize > PageBytes { // a sector is never larger than a block
		return fmt.Errorf("the file system has blocks of %d bytes, want at most %d", volume.Bsize, PageBytes)
	}
	// Since Linux 6.1, statx tells if ext4 would use the page cache anyway, as with data=journal.
	// That is only slower, so it is no reason to risk a call that a seccomp filter may not list.
	var file unix.Statx_t
	if !filtered() && unix.Statx(unix.AT_FDCWD, name, 0, unix.STATX_DIOALIGN, &file) == nil &&
		file.Mask&unix.STATX_DIOALIGN != 0 && file.Dio_offset_align == 0 {
		return errors.New("the file system has no direct I/O for this file")
	}
	return nil
}
