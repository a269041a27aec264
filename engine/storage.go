package engine

import (
	"path/filepath"
	"time"

	"github.com/millrace/millrace/engine/internal/repair"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal/vfs"
)

// storage says where a node or a host keeps its files. It does not change while that is open.
type storage struct {
	log, snapshots place
	lastRepair     time.Time // zero if the node has never repaired itself
}

// place is a directory on a file system. It is zero for data in memory, and for a log of the
// program's own.
type place struct {
	fs  vfs.FS
	dir string
}

// freeBytes returns the free space on the volume of the directory, or false if that is unknown. It
// asks the operating system, so the loop must not call it.
func (p place) freeBytes() (free int64, known bool) {
	if p.dir == "" {
		return 0, false
	}
	free, known = vfs.FreeBytes(p.fs, p.dir)
	if !known { // only the first snapshot creates the directory
		return vfs.FreeBytes(p.fs, filepath.Dir(p.dir))
	}
	return free, true
}

// dataFS returns the file system of the data directory. It logs nothing: the log warns of loose permissions.
func (c *Config) dataFS() vfs.FS { return vfs.NewOwned(c.Dir, nil) }

// readStorage describes the directories of a node whose log is open.
func (c *Config) readStorage() (s storage, err error) {
	fsys, dir := c.snapshotPlace()
	if dir != "" {
		s.snapshots = place{fsys, dir}
	}
	if c.Dir == "" {
		return s, nil
	}
	s.log = place{c.dataFS(), filepath.Join(c.Dir, datadir.LogFolder)}
	s.lastRepair, err = repair.Last(s.log.fs, c.Dir)
	return s, err
}
