package vfs

import (
	"errors"
	"os"
)

// WriteFile writes a whole file that only its owner can read. It makes the content durable, but not
// the name.
func WriteFile(fsys FS, name string, b []byte) error {
	f, err := fsys.OpenFile(name, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(b, 0); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// ReplaceFile is like [WriteFile], but a crash leaves either the old file or the whole new one. The
// new one stays once the directory is synced.
func ReplaceFile(fsys FS, name string, b []byte) error {
	// Without the sync in WriteFile, the rename could reach the disk before the content.
	if err := WriteFile(fsys, name+tempSuffix, b); err != nil {
		return err
	}
	return fsys.Rename(name+tempSuffix, name)
}
