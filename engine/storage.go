package engine

import (
	"path/filepath"
	"time"

	"github.com/millrace/millrace/engine/internal/repair"
	"github.com/millrace/millrace/engine/internal/space"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal/vfs"
)

// storage says where a node or a host keeps its files. It does not change while that is open.
type storage struct {
	log, snapshots space.Place
	lastRepair     time.Time // zero if the node has never repaired itself
}

// dataFS returns the file system of the data directory. It logs nothing: the log warns of loose permissions.
func (c *Config) dataFS() vfs.FS {
	if c.fs != nil {
		return c.fs
	}
	return vfs.NewOwned(c.Dir, nil)
}

// plainFS is [Config.dataFS] without its checks of owners and links, for questions that open no file.
func (c *Config) plainFS() vfs.FS {
	if c.fs != nil {
		return c.fs
	}
	return vfs.OS{}
}

// places returns the directories of a node, without reading them.
func (c *Config) places() (s storage) {
	fsys, dir := c.snapshotPlace()
	if dir != "" {
		s.snapshots = space.Place{FS: fsys, Dir: dir}
	}
	if c.Dir != "" {
		s.log = space.Place{FS: c.dataFS(), Dir: filepath.Join(c.Dir, datadir.LogFolder)}
	}
	return s
}

// readStorage describes the directories of a node whose log is open.
func (c *Config) readStorage() (s storage, err error) {
	s = c.places()
	if c.Dir != "" {
		s.lastRepair, err = repair.Last(s.log.FS, c.Dir)
	}
	return s, err
}
