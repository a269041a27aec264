//go:build darwin || freebsd || linux

package vfs

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// FreeBytes returns the space in bytes that unprivileged users can still write to the disk of a
// directory. It returns [errors.ErrUnsupported] for a volume that reports no size, as many FUSE
// file systems do.
func (OS) FreeBytes(dir string) (int64, error) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	if s.Blocks == 0 || blockBytes(&s) <= 0 {
		return 0, &os.PathError{Op: "statfs", Path: dir, Err: errors.ErrUnsupported}
	}
	return int64(s.Bavail) * blockBytes(&s), nil
}

func linksOf(_ string, info fs.FileInfo) int {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(s.Nlink)
	}
	return 0
}
