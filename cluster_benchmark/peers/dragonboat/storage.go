package main

import (
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/vfs"
)

// logEngine is one of the library's log storage engines.
type logEngine string

const (
	tanLog    logEngine = "tan"
	pebbleLog logEngine = "pebble"
)

// tanBuffer is the initial size in bytes of tan's encoding buffers, which grow as needed. The
// library's default, 128 MiB, is meant for memtables. tan allocates sixteen buffers per node: 6 GiB
// of unused memory on three nodes, which would keep the garbage collector from running at all.
const tanBuffer = 4 << 20

// equip configures a node's log on disk or in the library's in-memory file system.
func (l logEngine) equip(c *config.NodeHostConfig, onDisk bool, groups int) {
	c.Expert.LogDB = config.GetDefaultLogDBConfig()
	c.Expert.LogDB.Shards = 1 // as many as workers
	if !onDisk {
		c.Expert.FS = vfs.NewMem()
	}
	if l == tanLog {
		c.Expert.LogDB.KVWriteBufferSize = tanBuffer
		c.Expert.LogDBFactory = tan.Factory
		if groups > fewGroupsMax {
			c.Expert.LogDBFactory = unreservedTan{tan.Factory}
		}
	}
}

// unreservedTan opens tan with files that take space only as they grow. Otherwise it reserves 64
// MiB for each replica, which is 48 GiB for 256 groups on three nodes. The library exports neither
// that size nor the mode of tan in which groups share files.
type unreservedTan struct{ config.LogDBFactory }

func (t unreservedTan) Create(c config.NodeHostConfig, busy config.LogDBCallback, dirs, walDirs []string) (raftio.ILogDB, error) {
	c.Expert.FS = unreservedFS{c.Expert.FS}
	return t.LogDBFactory.Create(c, busy, dirs, walDirs)
}

// unreservedFS hides the type of new files, since tan reserves space only in an *os.File.
type unreservedFS struct{ vfs.FS }

func (fs unreservedFS) Create(name string) (vfs.File, error) {
	file, err := fs.FS.Create(name)
	if err != nil {
		return nil, err
	}
	return struct{ vfs.File }{file}, nil
}
