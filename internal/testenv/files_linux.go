package testenv

import "golang.org/x/sys/unix"

// freeBytesMin leaves room for the tests of several packages at once. Containers have 64 MiB by
// default.
const freeBytesMin = 3 << 30

// isUsable reports whether a directory has room for the files of tests, and can run the programs
// that they build.
func isUsable(dir string) bool {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil || unix.Access(dir, unix.W_OK) != nil {
		return false
	}
	return fs.Flags&unix.ST_NOEXEC == 0 && fs.Bavail*uint64(fs.Bsize) >= freeBytesMin
}
