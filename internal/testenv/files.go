package testenv

import (
	"os"
	"testing"
)

// memoryDir is the file system in memory that Linux distributions mount for all users.
const memoryDir = "/dev/shm"

// diskDir is where temporary files would be without [Prepare].
const diskDir = "/tmp"

// keepFilesInMemory moves the temporary files of this process and its children to memoryDir, where
// syncs cost nothing.
func keepFilesInMemory() error {
	if os.Getenv("TMPDIR") != "" || !isUsable(memoryDir) {
		return nil
	}
	return os.Setenv("TMPDIR", memoryDir)
}

// DiskDir is like t.TempDir, but is not moved to memory. It is for tests of what disks and their
// file systems do.
func DiskDir(t testing.TB) string {
	t.Helper()
	if os.TempDir() != memoryDir {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(diskDir, "millrace-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
