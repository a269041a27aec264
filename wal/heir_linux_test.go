//go:build root

package wal

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/codec"
)

const serviceUser, serviceGroup = 12345, 777

// runGroup opens a log and appends large entries to a new group.
func runGroup(t *testing.T, cfg Config, id codec.GroupID, entries int) {
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, l)
	d, _ := drive(t, l, id)
	for range entries {
		d.must(d.append(1, cfg.SegmentBytes/3))
	}
}

func eachBelow(t *testing.T, dir string, do func(name string) error) {
	err := filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
		if err != nil || name == dir {
			return err
		}
		return do(name)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// logOnVolume returns a log of a user in a directory of root, and its only segment.
func logOnVolume(t *testing.T, backend Backend, user, group int, mode fs.FileMode) (Config, string) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	cfg := testConfig(t.TempDir())
	cfg.Backend = backend
	runGroup(t, cfg, 1, 1)
	eachBelow(t, cfg.Dir, func(name string) error { return os.Chown(name, user, group) })
	tail := segmentOf(&cfg, 1).name
	if err := os.Chmod(tail, mode); err != nil {
		t.Fatal(err)
	}
	return cfg, tail
}

func wantOwner(t *testing.T, name string, user, group int) fs.FileMode {
	t.Helper()
	info, err := os.Stat(name)
	if err != nil {
		t.Fatal(err)
	}
	if s := info.Sys().(*syscall.Stat_t); int(s.Uid) != user || int(s.Gid) != group {
		t.Errorf("%s belongs to %d:%d, want %d:%d", name, s.Uid, s.Gid, user, group)
	}
	return info.Mode()
}

func TestRootLeavesFilesToTheirOwner(t *testing.T) {
	if mode, _ := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0); mode != 0 {
		t.Skip("files are not given away under a seccomp filter")
	}
	for _, backend := range []Backend{BackendDirect, BackendTidwall} {
		cfg, tail := logOnVolume(t, backend, serviceUser, serviceGroup, 0o660)
		if err := os.Remove(filepath.Join(cfg.Dir, lockName)); err != nil {
			t.Fatal(err)
		}
		runGroup(t, cfg, 2, 10)
		eachBelow(t, cfg.Dir, func(name string) error {
			if mode := wantOwner(t, name, serviceUser, serviceGroup); name == tail && mode != 0o660 {
				t.Errorf("the copy of the segment has mode %v", mode)
			}
			return nil
		})
		wantOwner(t, cfg.Dir, 0, os.Getegid())
	}
}

// The filter kills the process for chown and chmod.
func TestSegmentKeepsItsOwnerUnderSeccomp(t *testing.T) {
	const variable = "MILLRACE_TEST_FILTERED_DIR"
	if dir := os.Getenv(variable); dir != "" {
		unix.Umask(0o022)
		killFor(t, unix.SYS_FCHOWN, unix.SYS_FCHOWNAT, unix.SYS_FCHMOD, unix.SYS_FCHMODAT)
		runGroup(t, testConfig(dir), 2, 1)
		return
	}
	for _, user := range []int{0, serviceUser} {
		cfg, tail := logOnVolume(t, BackendDirect, user, os.Getegid(), 0o640)
		child := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), variable+"="+cfg.Dir)
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		if mode := wantOwner(t, tail, user, os.Getegid()); mode != 0o640 {
			t.Errorf("the segment of user %d has mode %v", user, mode)
		}
	}
}
