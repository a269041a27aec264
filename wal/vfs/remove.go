package vfs

import (
	"errors"
	"io/fs"
	"path/filepath"
)

// RemoveDir deletes a directory and the files in it, durably. A missing directory is no error. It
// must not contain other directories.
func RemoveDir(fsys FS, name string) error {
	files, err := fsys.ReadDir(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, file := range files {
		err = errors.Join(err, fsys.Remove(filepath.Join(name, file)))
	}
	if err == nil {
		err = fsys.Remove(name)
	}
	if err == nil {
		err = fsys.SyncDir(filepath.Dir(name))
	}
	return err
}
