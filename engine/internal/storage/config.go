package storage

import (
	"log/slog"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/repair"
	"github.com/millrace/millrace/engine/internal/space"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// Config describes the files of a process. Package engine documents the settings for users, and
// validates them.
type Config struct {
	// WAL configures the log in files. Its Dir is the data directory, "" for none, and its
	// ClusterID, Node and Logger also apply with a custom Log. [Start] accepts a Node of 0, for a
	// node that has the ID which it finds in its directory.
	WAL wal.Config
	// Log is the program's own log, or nil for one in files.
	Log contract.Log
	// Simulation replaces the operating system for the data directory if its FS is set. If it is
	// Manual, nothing here runs concurrently with the caller, and NewWaiter must be set.
	Simulation wal.Simulation
	// NewWaiter lets the simulator wait in its own time, up to a limit. It is nil for real time.
	NewWaiter func(limit time.Duration) Waiter
	// KeptBytesMin replaces keptMin, which no log of the simulator reaches. It is 0 otherwise.
	KeptBytesMin int64

	// SnapshotDir is a separate directory for snapshots, or "" for a folder in the data directory.
	// SnapshotFS is their file system, or nil for that of the data directory.
	SnapshotDir    string
	SnapshotFS     vfs.FS
	SnapshotLogger *slog.Logger

	Rules

	// AwaitLeaders returns nil once all groups have shown that they have a quorum without this
	// node. It is nil if the node must not repair itself.
	AwaitLeaders func([]codec.GroupID) error
	// Renumber, unless nil, makes a group the OnlyGroup if it is an import that has never run.
	Renumber func(*wal.Log, codec.GroupID) error
	// MayRepeat reports whether an attempt of [Start] may be repeated after this error. If it is
	// nil, every attempt may.
	MayRepeat func(error) bool
	// Now returns the wall clock's time, which dates repairs and spaces out reports.
	Now func() time.Time
}

// Rules has all differences between the storage of a lone node and that of a host.
type Rules struct {
	// OnlyGroup is the group of a lone node, or 0 if any group may be opened. A lone node refuses
	// the data of other groups and never deletes it. Its storage ends with its member.
	OnlyGroup codec.GroupID
	// TakesSnapshots is false if no member can have snapshots, so that their claim is irrelevant.
	TakesSnapshots bool
	// KeepsOwnState is set if the only group's state machine has files of its own. That rules out a
	// repair, which can't set them aside. A host keeps this fact in its list of groups.
	KeepsOwnState bool
	// LogBytesMax is the size of all entries beyond which the log asks groups for snapshots.
	LogBytesMax int64
}

// hasLogFiles reports whether the log is in the data directory.
func (c *Config) hasLogFiles() bool { return c.WAL.Dir != "" && c.Log == nil }

// DataFS returns the file system of the data directory. It logs nothing, since the log warns of
// loose permissions.
func (c *Config) DataFS() vfs.FS {
	if c.Simulation.FS != nil {
		return c.Simulation.FS
	}
	return vfs.NewOwned(c.WAL.Dir, nil)
}

// logPlace returns the folder of the log's segments, which is zero without a data directory.
func (c *Config) logPlace() space.Place {
	if c.WAL.Dir == "" {
		return space.Place{}
	}
	return space.Place{FS: c.DataFS(), Dir: filepath.Join(c.WAL.Dir, datadir.LogFolder)}
}

// SnapshotPlace returns the directory that has a folder for each group's snapshots. Its Dir is ""
// if they are in memory.
func (c *Config) SnapshotPlace() space.Place {
	p, root := space.Place{FS: c.SnapshotFS, Dir: c.SnapshotDir}, c.SnapshotDir
	if p.Dir == "" && c.WAL.Dir != "" {
		p.Dir, root = filepath.Join(c.WAL.Dir, datadir.SnapshotFolder), c.WAL.Dir
		if p.FS == nil {
			p.FS = c.Simulation.FS
		}
	}
	if p.FS == nil {
		p.FS = vfs.NewOwned(root, c.SnapshotLogger)
	}
	return p
}

// files returns the directories as package repair sees them.
func (c *Config) files() repair.Node {
	n := repair.Node{
		FS: c.DataFS(), Dir: c.WAL.Dir,
		SnapshotFS: c.SnapshotFS, SnapshotDir: c.SnapshotDir,
		Logger: c.WAL.Logger,
	}
	if n.SnapshotFS == nil {
		n.SnapshotFS = vfs.NewOwned(n.SnapshotDir, nil)
	}
	return n
}
