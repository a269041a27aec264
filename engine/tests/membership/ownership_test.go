package membership

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal"
)

// openOnce opens a node without peers, and closes it.
func openOnce(change func(*engine.Config)) (log string, err error) {
	var said bytes.Buffer
	cfg := engine.Config{NodeID: 1, ClusterID: "test", Listen: "127.0.0.1:0", Logger: slog.New(slog.NewTextHandler(&said, nil))}
	change(&cfg)
	r, err := engine.Open(cfg, &testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}})
	if err == nil {
		err = r.Close()
	}
	return said.String(), err
}

// TestForeignDirectory: Open rejects a log or snapshot directory that belongs to another user.
func TestForeignDirectory(t *testing.T) {
	own, foreign := t.TempDir(), t.TempDir()
	if err := os.Chown(foreign, 12345, -1); err != nil {
		t.Skipf("only root can give a directory away: %v", err)
	}
	for name, change := range map[string]func(*engine.Config){
		"log":       func(c *engine.Config) { c.Dir = foreign },
		"snapshots": func(c *engine.Config) { c.Dir, c.SnapshotDir = own, foreign },
	} {
		_, err := openOnce(change)
		if !errors.Is(err, fs.ErrPermission) || engine.ClassOf(err) != engine.ClassRefused || !strings.Contains(err.Error(), "belongs to user 12345") {
			t.Errorf("directory of the %s: %v, class %v, want it refused", name, err, engine.ClassOf(err))
		}
		if names, err := os.ReadDir(foreign); len(names) > 0 {
			t.Errorf("directory of the %s: it has %v, %v", name, names, err)
		}
	}
}

// TestPlantedLinks: a symbolic link in the data directory, under any name that a node uses, never
// makes it write elsewhere.
func TestPlantedLinks(t *testing.T) {
	for _, backend := range []wal.Backend{wal.BackendDirect, wal.BackendTidwall} {
		used := t.TempDir()
		open := func(dir string) error {
			_, err := openOnce(func(c *engine.Config) { c.Dir, c.WALBackend = dir, backend })
			return err
		}
		if err := open(used); err != nil {
			t.Fatal(err)
		}
		names := []string{"IDENTITY.TEMP", "RECLAIMED.TEMP", "snapshot"}
		if err := fs.WalkDir(os.DirFS(used), ".", func(name string, _ fs.DirEntry, err error) error {
			if name != "." {
				names = append(names, name)
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			for _, content := range []string{"precious", ""} { // an empty file could be taken for a new one
				dir, victim := t.TempDir(), filepath.Join(t.TempDir(), "victim")
				link := filepath.Join(dir, name)
				if err := errors.Join(os.WriteFile(victim, []byte(content), 0o600), os.MkdirAll(filepath.Dir(link), 0o700), os.Symlink(victim, link)); err != nil {
					t.Fatal(err)
				}
				err := open(dir)
				if got, readErr := os.ReadFile(victim); string(got) != content {
					t.Errorf("%s, %s is a link: the file elsewhere has %d bytes, %v; opened: %v", backend, name, len(got), readErr, err)
				}
			}
		}
	}
}

// TestDirectoryBehindALink: the data directory may be reached by a link, such as to a mounted
// volume.
func TestDirectoryBehindALink(t *testing.T) {
	link := filepath.Join(t.TempDir(), "data")
	if err := os.Symlink(t.TempDir(), link); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := openOnce(func(c *engine.Config) { c.Dir = link }); err != nil {
			t.Error(err)
		}
	}
}

// TestLooseFilesAreTold: the node warns of a data directory that others can write, and of a private
// key that others can read.
func TestLooseFilesAreTold(t *testing.T) {
	dir, secure := t.TempDir(), certified(t, 1, authority(t, "one"))
	for _, c := range []struct {
		dir, key fs.FileMode
		warnings int
	}{{0o700, 0o600, 0}, {0o770, 0o644, 2}} {
		if err := errors.Join(os.Chmod(dir, c.dir), os.Chmod(secure.Key, c.key)); err != nil {
			t.Fatal(err)
		}
		log, err := openOnce(func(cfg *engine.Config) { cfg.Dir, cfg.TLS = dir, secure })
		told := strings.Count(log, "other users can read or change the data of this node") + strings.Count(log, "other users can read the private key")
		if err != nil || told != c.warnings {
			t.Errorf("directory %o, key %o: %v, %d warnings, want %d:\n%s", c.dir, c.key, err, told, c.warnings, log)
		}
	}
}
