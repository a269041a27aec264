package loopdisk

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// Missing returns what this machine lacks for such disks, or "".
func Missing() string {
	if os.Geteuid() != 0 {
		return "needs root, to mount"
	}
	for _, tool := range []string{"mkfs.ext4", "mount", "umount", "losetup"} {
		if _, err := exec.LookPath(tool); err != nil {
			return "needs the program " + tool
		}
	}
	if out, err := exec.Command("losetup", "-f").CombinedOutput(); err != nil {
		return fmt.Sprintf("needs a free loop device (%s)", strings.TrimSpace(string(out)))
	}
	return ""
}

// Run runs a program. If it fails, the error contains its output.
func Run(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// Unmount unmounts a directory. It tries for a few seconds: until a child process runs its own
// program, it holds copies of all open files of this one, which keep the mount busy.
func Unmount(dir string) error {
	for end := time.Now().Add(5 * time.Second); ; {
		err := Run("umount", dir)
		if err == nil {
			return nil
		}
		if time.Now().After(end) { // a file is still open; the mount ends when it is closed
			return errors.Join(err, Run("umount", "-l", dir))
		}
	}
}
