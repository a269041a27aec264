//go:build unix

package pebblestate

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// The test is not parallel, since the umask belongs to the process.
func TestOtherUsersCanReadNothing(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	for name, c := range map[string]struct {
		below   string
		options *pebble.Options
	}{
		"existing directory": {},
		"new directories":    {below: "data/state"},
		"wrapped FS":         {options: &pebble.Options{FS: vfs.WithLogging(vfs.Default, func(string, ...any) {})}},
	} {
		t.Run(name, func(t *testing.T) {
			volume := t.TempDir()
			check(t, os.Chmod(volume, 0o755))
			s, err := Open(filepath.Join(volume, c.below), c.options)
			check(t, err)
			set(t, s, 1, "password=secret")
			source, err := s.Snapshot()
			check(t, err)
			var state bytes.Buffer
			_, err = source.WriteTo(&state)
			check(t, err)
			check(t, source.Close())
			check(t, s.Restore(&state))
			set(t, s, 2, "pin=1234")
			_, err = s.Sync()
			check(t, err)
			check(t, s.Close())

			tables := 0
			check(t, filepath.Walk(volume, func(path string, info fs.FileInfo, err error) error {
				foreignLock := c.options != nil && filepath.Base(path) == "LOCK" // it stays empty
				if err == nil && path != volume && !foreignLock && info.Mode().Perm()&0o077 != 0 {
					t.Errorf("%s has mode %v", path, info.Mode())
				}
				if filepath.Ext(path) == ".sst" {
					tables++
				}
				return err
			}))
			if tables == 0 {
				t.Error("the store has written no table")
			}
		})
	}
}
