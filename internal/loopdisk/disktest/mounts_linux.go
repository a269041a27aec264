//go:build root

package disktest

import (
	"log"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// ownMounts is the environment variable of a test program that has a mount namespace of its own.
const ownMounts = "MILLRACE_TEST_OWN_MOUNTS"

// init starts the test program again in a mount namespace of its own. Otherwise, each container
// that starts on the machine would get a copy of the mounts, and a disk whose power was cut would
// stay mounted there, shut down, and could not be mounted again.
func init() {
	if os.Geteuid() != 0 || os.Getenv(ownMounts) != "" {
		return
	}
	// Initialization runs on the main thread alone, and exec ends all others, so that the whole
	// program is in the new namespace.
	if unix.Unshare(unix.CLONE_NEWNS) != nil || unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "") != nil {
		return // nothing can be mounted either; the tests say so when they are skipped
	}
	err := syscall.Exec("/proc/self/exe", os.Args, append(os.Environ(), ownMounts+"=yes"))
	log.Fatal("starting the tests in a mount namespace of their own: ", err)
}
