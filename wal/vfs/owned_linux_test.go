//go:build root

package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// ownedDir is the environment variable with the directory that a child process locks.
const ownedDir = "MILLRACE_TEST_OWNED_DIR"

// TestVolumesOfContainers checks which directories are accepted by a process that is not root, or
// only root in a container.
func TestVolumesOfContainers(t *testing.T) {
	if dir := os.Getenv(ownedDir); dir != "" {
		lock, err := NewOwned(dir, slog.New(slog.NewTextHandler(os.Stdout, nil))).Lock(filepath.Join(dir, "LOCK"), 0o600)
		if err == nil {
			err = lock.Close()
		}
		fmt.Println("locked:", err)
		return
	}
	if os.Geteuid() != 0 {
		t.Skip("only root can start processes of other users")
	}
	const user, other, group = 12345, 23456, 777
	self := publicCopy(t)
	container := []syscall.SysProcIDMap{{ContainerID: 0, HostID: user, Size: 1}}
	for _, c := range []struct {
		name    string
		owner   int
		mode    fs.FileMode
		inside  bool // in a user namespace where it is root
		refused bool
		say     string
	}{
		{"its own", user, 0o700, false, false, ""},
		{"fsGroup of Kubernetes", 0, fs.ModeSetgid | 0o770, false, false, "other users can read or change"},
		{"another user's", other, 0o777, false, true, "belongs to user 23456, but this process runs as user 12345"},
		{"its own, in a container", user, 0o700, true, false, ""},
		{"the machine's, in a container", 0, 0o777, true, false, "a user outside this container"},
	} {
		dir := filepath.Join(filepath.Dir(self), strings.ReplaceAll(c.name, " ", "-"))
		check(t, os.Mkdir(dir, 0o700))
		check(t, errors.Join(os.Chown(dir, c.owner, group), os.Chmod(dir, c.mode)))
		process := exec.Command(self, "-test.run=^TestVolumesOfContainers$")
		process.Env, process.Dir = append(os.Environ(), ownedDir+"="+dir), "/"
		process.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: user, Gid: group, NoSetGroups: true}}
		if c.inside {
			process.SysProcAttr = &syscall.SysProcAttr{
				Cloneflags: syscall.CLONE_NEWUSER, UidMappings: container, GidMappings: container, Credential: &syscall.Credential{NoSetGroups: true},
			}
		}
		out, err := process.CombinedOutput()
		if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.ENOSPC) {
			t.Skipf("%s: no such process can be started here: %v", c.name, err)
		}
		if err != nil || strings.Contains(string(out), "locked: <nil>") == c.refused || !strings.Contains(string(out), c.say) {
			t.Errorf("%s: %v, %s; want it refused: %t, and %q", c.name, err, out, c.refused, c.say)
		}
	}
}

// publicCopy returns a copy of this program that all users can run.
func publicCopy(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "owned")
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	check(t, os.Chmod(dir, 0o755))
	from, err := os.Open("/proc/self/exe")
	check(t, err)
	defer from.Close()
	name := filepath.Join(dir, "test")
	to, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY, 0o755)
	check(t, err)
	_, err = io.Copy(to, from)
	check(t, errors.Join(err, to.Close(), os.Chmod(name, 0o755)))
	return name
}
