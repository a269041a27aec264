package snapshot

import (
	"fmt"
	"log/slog"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/logging"
	"github.com/millrace/millrace/wal/vfs"
)

// Defaults of [Config].
const (
	KeepDefault       = 2
	ChunkBytesDefault = 256 << 10
)

// Limits of [Config].
const (
	KeepMax       = 1000
	ChunkBytesMin = 1 << 10
	ChunkBytesMax = 4 << 20
)

// Config holds the settings of a [Store]. [Open] copies and validates it. Fields with a default use
// it when they are zero.
type Config struct {
	// FS is the file system. Default: the real one. For a store without a directory on disk use
	// [vfs.NewVolatile].
	FS vfs.FS
	// Dir is the directory of the group's snapshots. Required. The first snapshot creates it, and
	// its parents, if needed. Only one store may use it at a time; the caller ensures this by
	// locking a parent directory.
	Dir string
	// Cluster is the name of the cluster, 1 to [codec.ClusterIDBytesMax] bytes. Required. It is
	// stored in each file, and files of another cluster are rejected.
	Cluster string
	// Group is the ID of the Raft group. It is stored in each file, and files of another group are
	// rejected.
	Group codec.GroupID
	// Keep is the number of snapshots to keep, 1 to 1000. Default: 2, so that there is another one
	// if the newest turns out to be damaged. The log may still hold the entries that follow it.
	Keep int
	// Compression applies to chunks that it makes smaller. Default: none, because some states are
	// already compressed, and a snapshot should not take CPU time from the group.
	Compression codec.Compression
	// ChunkBytes is the size of a chunk before compression, 1 KiB to 4 MiB. Default: 256 KiB. Each
	// chunk has a checksum. Readers and writers hold one chunk in memory, and an interrupted
	// transfer loses at most one.
	ChunkBytes int
	// FreeStepBytes is the number of bytes that [Store.Free] frees at a time when it deletes a
	// snapshot. Smaller files are deleted at once. Default: 0, which deletes every file at once.
	//
	// Deleting a large file can delay the syncs of a log on the same disk: on file systems that
	// discard freed blocks, such as ext4 mounted with discard, a gigabyte takes about a second. If
	// the disk is not roomy (see [vfs.Roomy]), files are always deleted at once.
	FreeStepBytes int
	// Spares are files on the same disk that matter less than a snapshot, such as those of a log.
	// FreeSpares deletes some and reports whether there were any. It is called while a snapshot
	// finds too little free space, and may call [Store.FreeDeleted] and [Store.DeleteBefore].
	// Default: nil.
	Spares interface{ FreeSpares() bool }
	// SyncsInBackground lets writers and receivers go on with the next few megabytes while a
	// goroutine syncs the previous ones, so that the disk and the hash work at the same time.
	// Default: they wait for each sync, and the store starts no goroutine.
	SyncsInBackground bool
	// SettledLater means that the caller calls [Store.Settle] once it knows whether the last
	// process crashed, which saves syncing the directory if it did not. Default: Open does that,
	// and assumes a crash.
	SettledLater bool
	// Stop cancels calls that wait for a descriptor or a held file when it is closed, as
	// [Store.Close] does. Set it if Close is only called after all other calls have returned.
	// Default: nil.
	Stop <-chan struct{}
	// Logger receives messages about damaged and removed files. Default: no logging.
	Logger *slog.Logger
}

func (c Config) withDefaults() Config {
	if c.FS == nil {
		c.FS = vfs.OS{}
	}
	if c.Keep == 0 {
		c.Keep = KeepDefault
	}
	if c.ChunkBytes == 0 {
		c.ChunkBytes = ChunkBytesDefault
	}
	c.Logger = logging.Plain(c.Logger)
	return c
}

func (c *Config) validate() error {
	switch {
	case c.Dir == "":
		return fmt.Errorf("snapshot: Dir is empty, want a directory")
	case c.Cluster == "" || len(c.Cluster) > codec.ClusterIDBytesMax:
		return fmt.Errorf("snapshot: Cluster %s has %d bytes, want 1 to %d", brief.Quote(c.Cluster), len(c.Cluster), codec.ClusterIDBytesMax)
	case c.Keep < 1 || c.Keep > KeepMax:
		return fmt.Errorf("snapshot: Keep is %d, want 1 to %d", c.Keep, KeepMax)
	case c.Compression > codec.CompressionZstd:
		return fmt.Errorf("snapshot: Compression is %v, want none, s2 or zstd", c.Compression)
	case c.ChunkBytes < ChunkBytesMin || c.ChunkBytes > ChunkBytesMax:
		return fmt.Errorf("snapshot: ChunkBytes is %d, want %d to %d", c.ChunkBytes, ChunkBytesMin, ChunkBytesMax)
	case c.FreeStepBytes < 0:
		return fmt.Errorf("snapshot: FreeStepBytes is %d, want at least 0", c.FreeStepBytes)
	}
	return nil
}
