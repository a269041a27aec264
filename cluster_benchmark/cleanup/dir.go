package cleanup

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/wal/vfs"
)

// A run's directory has this prefix. It contains a directory for data, and a record with its own
// path, by which copies are recognized.
const (
	prefix     = "data-"
	recordName = ".run"
	// DataName is the last element of [Dir.Data].
	DataName = "data"
)

// Dir is the data directory of a run.
type Dir struct {
	Path string    // absolute
	lock io.Closer // of the record, nil if files can't be locked: then only its run removes the directory
}

// MakeDir creates a data directory in folder, and folder if it is missing.
func MakeDir(folder string) (*Dir, error) {
	folder, err := filepath.Abs(folder)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return nil, err
	}
	path, err := os.MkdirTemp(folder, prefix)
	if err != nil {
		return nil, err
	}
	d := &Dir{Path: path}
	record := filepath.Join(path, recordName)
	if lock, failure := (vfs.OS{}).Lock(record, 0o600); failure == nil {
		d.lock, err = lock, os.WriteFile(record, []byte(path), 0o600) // after it was locked, so that nobody finds it unlocked
	}
	if err := errors.Join(err, os.Mkdir(d.Data(), 0o700)); err != nil {
		return nil, errors.Join(err, d.Remove())
	}
	return d, nil
}

// Data returns the directory for the data of measurements, empty at first.
func (d *Dir) Data() string { return filepath.Join(d.Path, DataName) }

// Empty empties the data directory, once no process uses it any more.
func (d *Dir) Empty() error { return errors.Join(os.RemoveAll(d.Data()), os.Mkdir(d.Data(), 0o700)) }

// Remove removes the directory. The next run removes what is left after an error.
func (d *Dir) Remove() error {
	names, err := fs.Glob(os.DirFS(d.Path), "[^.]*") // the record goes last
	for _, name := range names {
		err = errors.Join(err, os.RemoveAll(filepath.Join(d.Path, name)))
	}
	emptied := err == nil

	// The lock keeps other runs from sweeping meanwhile, but Windows can't remove a locked file.
	removed := emptied && os.RemoveAll(d.Path) == nil
	if d.lock != nil {
		err = errors.Join(err, d.lock.Close())
	}
	if emptied && !removed {
		err = errors.Join(err, os.RemoveAll(d.Path))
	}
	return err
}

// Sweep removes the directories of killed runs in folder. It returns them, and an error for what
// could not be removed.
func Sweep(folder string) (removed []string, err error) {
	if folder, err = filepath.Abs(folder); err != nil {
		return nil, err
	}
	dirs, err := fs.Glob(os.DirFS(folder), prefix+"*")
	for _, dir := range dirs {
		d := &Dir{Path: filepath.Join(folder, dir)}
		name := filepath.Join(d.Path, recordName)
		info, failure := os.Lstat(name)
		if failure != nil || !info.Mode().IsRegular() {
			continue
		}
		if d.lock, failure = (vfs.OS{}).Lock(name, 0o600); failure != nil {
			continue // its run is alive, or may be
		}
		if made, _ := os.ReadFile(name); string(made) != d.Path { // this is a copy, or was moved
			err = errors.Join(err, d.lock.Close())
			continue
		}
		if failure = d.Remove(); failure == nil {
			removed = append(removed, d.Path)
		}
		err = errors.Join(err, failure)
	}
	return removed, err
}
