package repair

import (
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/wal/vfs"
)

// recordPrefix and a time are the name of an empty file in the data directory, which says when the
// last repair was. A name needs no free block, and can't be torn.
const recordPrefix = "REPAIRED-"

// Last returns when the node with this data directory last repaired itself, or the zero time.
func Last(fsys vfs.FS, dir string) (time.Time, error) {
	fsys = withoutLinks(fsys, dir)
	last, err := recorded(fsys, dir)
	if err != nil {
		return time.Time{}, err
	}
	// Version 0.4 writes no record, so its repairs are known only by their folders.
	folders, err := namedFolders(fsys, dir)
	if err != nil {
		return time.Time{}, err
	}
	for _, f := range folders {
		if !f.Time.After(last) {
			continue
		}
		c, err := readContents(fsys, f.Path)
		if err != nil {
			return time.Time{}, err
		}
		if c.hasLog() {
			last = f.Time
		}
	}
	return last, nil
}

// records returns the names of the records, oldest first. A crash can leave more than one.
func records(fsys vfs.FS, dir string) ([]string, error) {
	return filesIn(fsys, dir, func(name string) bool {
		_, is := timeIn(name, recordPrefix)
		return is
	})
}

func recorded(fsys vfs.FS, dir string) (time.Time, error) {
	names, err := records(fsys, dir)
	if len(names) == 0 {
		return time.Time{}, err
	}
	at, _ := timeIn(names[len(names)-1], recordPrefix)
	return at, nil
}

func recordName(at time.Time) string { return recordPrefix + at.UTC().Format(timeLayout) }

// record durably makes a time that of the last repair.
func record(fsys vfs.FS, dir string, at time.Time) error {
	earlier, err := records(fsys, dir)
	if err != nil {
		return err
	}
	err = touch(fsys, filepath.Join(dir, recordName(at)))
	if err == nil {
		err = fsys.SyncDir(dir)
	}
	if err != nil {
		return err
	}
	// The earlier records go only once the new one is durable, so a crash never leaves none.
	for _, name := range earlier {
		if name != recordName(at) {
			_ = remove(fsys, filepath.Join(dir, name)) // if it stays, the next repair deletes it
		}
	}
	return nil
}

// recordIfNewer records a time unless the record is at least as new.
func recordIfNewer(fsys vfs.FS, dir string, at time.Time) error {
	known, err := recorded(fsys, dir)
	if err != nil || !at.After(known) {
		return err
	}
	return record(fsys, dir, at)
}

// touch creates an empty file unless it exists.
func touch(fsys vfs.FS, name string) error {
	f, err := fsys.OpenFile(name, os.O_CREATE|os.O_WRONLY, filePerm)
	if err != nil {
		return err
	}
	return f.Close()
}
