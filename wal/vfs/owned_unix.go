//go:build darwin || dragonfly || freebsd || illumos || linux || netbsd || openbsd

package vfs

import (
	"io/fs"
	"os"
	"strings"
	"syscall"
)

const noFollow = syscall.O_NOFOLLOW

// ownerOf returns the user ID of a file's owner, or false if unknown.
func ownerOf(info fs.FileInfo) (int, bool) {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(s.Uid), true
	}
	return 0, false
}

// giveTo gives a file the owner and group of another one.
func giveTo(chown func(name string, user, group int) error, name string, like fs.FileInfo) error {
	s := like.Sys().(*syscall.Stat_t)
	return chown(name, int(s.Uid), int(s.Gid))
}

// sameGroup reports whether two files are known to have the same group.
func sameGroup(a, b fs.FileInfo) bool {
	return a.Sys().(*syscall.Stat_t).Gid == b.Sys().(*syscall.Stat_t).Gid
}

// nobody is the owner that Linux reports for files of users that do not exist in this user
// namespace.
const nobody = 65534

// outsideContainer reports whether a user ID stands for a user outside this container. The host can
// access the container's files anyway.
func outsideContainer(user int) bool {
	if user != nobody {
		return false
	}
	numbers, err := os.ReadFile("/proc/self/uid_map")
	fields := strings.Fields(string(numbers))
	mapsAllUsers := len(fields) == 3 && fields[2] == "4294967295"
	return err == nil && !mapsAllUsers
}
