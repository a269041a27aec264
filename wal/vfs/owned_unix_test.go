//go:build darwin || dragonfly || freebsd || illumos || linux || netbsd || openbsd

package vfs

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// owned returns the file system for a new directory, and its log output.
func owned(t *testing.T) (fsys *Owned, dir string, log *strings.Builder) {
	t.Helper()
	dir, log = filepath.Join(t.TempDir(), "node"), new(strings.Builder)
	check(t, os.Mkdir(dir, 0o700))
	return NewOwned(dir, slog.New(slog.NewTextHandler(log, nil))), dir, log
}

// TestPlantedLinks checks that no operation follows a symbolic link.
func TestPlantedLinks(t *testing.T) {
	fsys, dir, _ := owned(t)
	elsewhere := t.TempDir()
	victim, none := filepath.Join(elsewhere, "victim"), filepath.Join(elsewhere, "none")
	check(t, os.WriteFile(victim, []byte("precious"), 0o600))
	link, dangling, folder := filepath.Join(dir, "link"), filepath.Join(dir, "dangling"), filepath.Join(dir, "folder")
	for name, to := range map[string]string{link: victim, dangling: none, folder: elsewhere} {
		check(t, os.Symlink(to, name))
	}
	for _, name := range []string{link, dangling, filepath.Join(folder, "victim"), filepath.Join(folder, "new")} {
		f, opened := fsys.OpenFile(name, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
		if opened == nil {
			check(t, f.Close())
		}
		l, locked := fsys.Lock(name, 0o600)
		if locked == nil {
			check(t, l.Close())
		}
		_, described := fsys.Stat(name)
		for call, err := range map[string]error{
			"open": opened, "lock": locked, "stat": described, "mkdir": fsys.Mkdir(name, 0o700), "rename": fsys.Rename(name, name+"2"),
			"sync": fsys.SyncDir(name),
		} {
			if !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "links are not followed in the data directory") {
				t.Errorf("%s %s: %v, want it refused as a link", call, name, err)
			}
		}
	}
	if err := fsys.Remove(filepath.Join(folder, "victim")); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("remove through a link: %v", err)
	}
	if _, err := fsys.ReadDir(folder); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("read a folder that is a link: %v", err)
	}
	check(t, fsys.Remove(link)) // the link itself
	if got, err := os.ReadFile(victim); string(got) != "precious" {
		t.Errorf("the file elsewhere has %q, %v", got, err)
	}
	if names, err := os.ReadDir(elsewhere); len(names) != 1 {
		t.Errorf("elsewhere is %v, %v", names, err)
	}
}

// TestDirectoryBehindALink checks that the directory itself can be a link, as mounted volumes often
// are.
func TestDirectoryBehindALink(t *testing.T) {
	_, dir, _ := owned(t)
	link := filepath.Join(t.TempDir(), "volume")
	check(t, os.Symlink(dir, link))
	for _, place := range []string{link, filepath.Join(link, "node")} {
		fsys := NewOwned(place, nil)
		check(t, MkdirAll(fsys, filepath.Join(place, "wal"), 0o700))
		lock, err := fsys.Lock(filepath.Join(place, "LOCK"), 0o600)
		check(t, err)
		f, err := fsys.OpenFile(filepath.Join(place, "wal", "1"), os.O_CREATE|os.O_RDWR, 0o600)
		check(t, err)
		check(t, errors.Join(f.Close(), fsys.Rename(filepath.Join(place, "wal", "1"), filepath.Join(place, "wal", "2")), fsys.SyncDir(place), lock.Close()))
		if names, err := fsys.ReadDir(filepath.Join(place, "wal")); len(names) != 1 || names[0] != "2" {
			t.Errorf("%s holds %v, %v", place, names, err)
		}
	}
}

// TestHardLinks checks that truncating a file does not change its other hard links.
func TestHardLinks(t *testing.T) {
	fsys, dir, _ := owned(t)
	name, copied := filepath.Join(dir, "file"), filepath.Join(t.TempDir(), "copy")
	check(t, os.WriteFile(copied, []byte("kept"), 0o600))
	check(t, os.Link(copied, name))
	f, err := fsys.OpenFile(name, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	check(t, err)
	check(t, f.Close())
	if got, err := os.ReadFile(copied); string(got) != "kept" {
		t.Errorf("the other name has %q, %v", got, err)
	}
}

// TestLoosePermissions checks that there is one warning, and no error, if other users can read or
// change files.
func TestLoosePermissions(t *testing.T) {
	for _, c := range []struct {
		dir, file fs.FileMode
		warned    string // file named in the warning
	}{
		{0o700, 0o666, ""}, {0o755, 0o600, ""}, {0o750, 0o640, ""}, {0o777, 0o600, "node"}, {fs.ModeSetgid | 0o770, 0o660, "node"}, {0o755, 0o644, "file"}, {0o750, 0o660, "file"},
	} {
		fsys, dir, log := owned(t)
		file := filepath.Join(dir, "file")
		check(t, os.WriteFile(file, nil, 0o600))
		check(t, errors.Join(os.Chmod(file, c.file), os.Chmod(dir, c.dir)))
		lock, err := fsys.Lock(filepath.Join(dir, "LOCK"), 0o600)
		check(t, err)
		check(t, lock.Close())
		said := log.String()
		unquoted := strings.ReplaceAll(said, `"`, "") // a path with a space is quoted
		namesFile := c.warned == "" || strings.Contains(unquoted, "/"+c.warned+" error=")
		if strings.Count(said, "other users can read or change") != min(len(c.warned), 1) || !namesFile {
			t.Errorf("directory %o, file %o: logged %q, want a warning of %q", c.dir, c.file, said, c.warned)
		}
	}
}

// TestForeignDirectory checks that a directory of another user is rejected and not changed.
func TestForeignDirectory(t *testing.T) {
	fsys, dir, _ := owned(t)
	if err := os.Chown(dir, 12345, -1); err != nil {
		t.Skipf("only root can give a directory away: %v", err)
	}
	_, err := fsys.Lock(filepath.Join(dir, "LOCK"), 0o600)
	if !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "belongs to user 12345, but this process runs as user 0") {
		t.Errorf("%v, want it refused", err)
	}
	if err := fsys.Mkdir(filepath.Join(dir, "wal"), 0o700); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("a folder in it: %v, want it refused", err)
	}
	if names, err := os.ReadDir(dir); len(names) > 0 {
		t.Errorf("it has %v, %v", names, err)
	}
	if _, err := fsys.Stat(dir); err != nil { // reading is allowed
		t.Error(err)
	}
}

// TestLockOfADyingProcess: a lock that is released soon is waited for.
func TestLockOfADyingProcess(t *testing.T) {
	fsys, dir, _ := owned(t)
	name := filepath.Join(dir, "LOCK")
	held, err := OS{}.Lock(name, 0o600)
	check(t, err)
	time.AfterFunc(lockWaitMax/20, func() { held.Close() })
	lock, err := fsys.Lock(name, 0o600)
	check(t, err)
	check(t, lock.Close())
}

// TestInherit: what root makes belongs to the owner of the directory, else of the one above, else
// of a similar one.
func TestInherit(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	const user, group = 12345, 777
	for _, own := range []string{"node", ".", "like"} {
		root := t.TempDir()
		for _, dir := range []string{"node", "like"} {
			check(t, os.Mkdir(filepath.Join(root, dir), 0o700))
		}
		check(t, os.Chown(filepath.Join(root, own), user, group))
		if own == "." { // the directory is made, too
			check(t, os.Remove(filepath.Join(root, "node")))
		}
		dir := filepath.Join(root, "node")
		fsys := NewOwned(dir, nil)
		fsys.Inherit(filepath.Join(root, "like"))
		check(t, MkdirAll(fsys, filepath.Join(dir, "wal"), 0o700))
		lock, err := fsys.Lock(filepath.Join(dir, "LOCK"), 0o600)
		check(t, err)
		f, err := fsys.OpenFile(filepath.Join(dir, "wal", "1"), os.O_CREATE|os.O_RDWR, 0o600)
		check(t, errors.Join(err, lock.Close()))
		check(t, f.Close())
		for _, name := range []string{"", "LOCK", "wal", "wal/1"} {
			info, err := os.Stat(filepath.Join(dir, name))
			check(t, err)
			if s := info.Sys().(*syscall.Stat_t); s.Uid != user || s.Gid != group {
				t.Errorf("%s has an owner: node/%s belongs to user %d and group %d, want them to be inherited", own, name, s.Uid, s.Gid)
			}
		}
	}
}

func TestCheckPrivate(t *testing.T) {
	name := filepath.Join(t.TempDir(), "key")
	check(t, os.WriteFile(name, nil, 0o600))
	byRoot := os.Geteuid() == 0
	for mode, private := range map[fs.FileMode]bool{0o600: true, 0o400: true, 0o640: byRoot, 0o644: false, 0o660: false, 0o604: false} {
		check(t, os.Chmod(name, mode))
		if err := CheckPrivate(name); (err == nil) != private {
			t.Errorf("mode %o: %v, want it private: %t", mode, err, private)
		}
	}
	if err := CheckPrivate(name + "x"); err != nil {
		t.Errorf("a file that is missing: %v", err)
	}
}
