package vfs

import "syscall"

// blockBytes returns the unit of the numbers of blocks. Bsize is the best size of a transfer, which
// is larger on virtiofs and others.
func blockBytes(s *syscall.Statfs_t) int64 { return int64(s.Frsize) }
