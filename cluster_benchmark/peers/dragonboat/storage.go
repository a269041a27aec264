package main

import (
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/vfs"
)

// logEngine is one of the library's log storage engines.
type logEngine string

const (
	tanLog    logEngine = "tan"
	pebbleLog logEngine = "pebble"
)

// tanBuffer is the initial size in bytes of tan's encoding buffers, which grow as needed. The library's default,
// 128 MiB, is meant for memtables. tan allocates sixteen buffers per node: 6 GiB of unused memory on three nodes, which
// would keep the garbage collector from running at all.
const tanBuffer = 4 << 20

// equip configures a node's log on disk or in the library's in-memory file system.
func (l logEngine) equip(c *config.NodeHostConfig, onDisk bool) {
	c.Expert.LogDB = config.GetDefaultLogDBConfig()
	c.Expert.LogDB.Shards = 1 // as many as workers
	if !onDisk {
		c.Expert.FS = vfs.NewMem()
	}
	if l == tanLog {
		c.Expert.LogDB.KVWriteBufferSize = tanBuffer
		c.Expert.LogDBFactory = tan.Factory
	}
}
