package simdisk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

const (
	sharedMemory = "/dev/shm"
	// nodeBytes is the size of the largest log that a library prepares before its first write.
	nodeBytes = 128 << 20
)

// Folder returns a directory in tmpfs with room for so many nodes, where a real disk adds nothing
// to a sync: the preferred one if it suits, and otherwise one of this user in /dev/shm.
func Folder(preferred string, nodes int) (string, error) {
	need := uint64(nodes) * nodeBytes
	if freeMemory(preferred) >= need {
		return preferred, nil
	}
	if free := freeMemory(sharedMemory); free < need {
		return "", fmt.Errorf("simulated disks need %d MiB of tmpfs at --out or in %s, which has %d MiB", need>>20, sharedMemory, free>>20)
	}
	dir := fmt.Sprintf("%s/millrace-disks-%d", sharedMemory, os.Geteuid())
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	// Anyone can create this name, and a run removes the leftovers that it finds there.
	var info unix.Stat_t
	if unix.Lstat(dir, &info) != nil || info.Mode&unix.S_IFMT != unix.S_IFDIR || int(info.Uid) != os.Geteuid() {
		return "", fmt.Errorf("%s is not a directory of this user", dir)
	}
	return dir, nil
}

// freeMemory returns the free bytes of a directory in tmpfs, and 0 for any other.
func freeMemory(dir string) uint64 {
	var info unix.Statfs_t
	if unix.Statfs(dir, &info) != nil || info.Type != unix.TMPFS_MAGIC {
		return 0
	}
	return info.Bavail * uint64(info.Bsize)
}
