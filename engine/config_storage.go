package engine

import (
	"cmp"
	"crypto/rand"
	"math"
	"time"

	"github.com/millrace/millrace/engine/internal/live"
	"github.com/millrace/millrace/engine/internal/storage"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// This file describes a node's files to package storage, which makes all decisions about them.

// loneRules returns the rules for the files of a node that [Open] starts.
func loneRules(sm StateMachine) storage.Rules {
	_, takesSnapshots := sm.(Snapshotter)
	_, keepsOwnState := sm.(OnDisk)
	return storage.Rules{
		OnlyGroup: live.LoneGroup, TakesSnapshots: takesSnapshots, KeepsOwnState: keepsOwnState, LogBytesMax: math.MaxInt64,
	}
}

const logBytesMaxDefault = 1 << 30

// rules returns the rules for the files of a host.
func (c *HostConfig) rules() storage.Rules {
	r := storage.Rules{TakesSnapshots: true, LogBytesMax: cmp.Or(c.LogBytesMax, logBytesMaxDefault)}
	if r.LogBytesMax < 0 {
		r.LogBytesMax = math.MaxInt64
	}
	return r
}

// storage returns the settings for package storage. The defaults must have been applied to c.
func (c *Config) storage(rules storage.Rules) storage.Config {
	return storage.Config{
		WAL: wal.Config{
			Dir: c.Dir, ClusterID: c.ClusterID, Node: c.NodeID, Backend: c.WALBackend, Writes: c.WALWrites,
			SegmentBytes: c.SegmentBytes, SpareBytes: c.SpareBytes, PreparedBytes: c.PreparedBytes,
			RecentBytesMax: c.RecentBytesMax, RecentShared: rules.OnlyGroup == 0, Logger: c.logger(ComponentLog),
		},
		Log: c.Log, Simulation: wal.Simulation{FS: c.hidden.FS, Random: rand.Reader},
		SnapshotDir: c.SnapshotDir, SnapshotFS: c.SnapshotFS, SnapshotLogger: c.logger(ComponentSnapshots),
		Rules: rules, Now: time.Now,
		Renumber: func(log *wal.Log, from GroupID) error { return c.target().Renumber(log, from) },
	}
}

// dataFS returns the file system of the data directory.
func (c *Config) dataFS() vfs.FS {
	files := storage.Config{WAL: wal.Config{Dir: c.Dir}, Simulation: wal.Simulation{FS: c.hidden.FS}}
	return files.DataFS()
}

// repairsItself reports whether the configuration lets a node replace itself.
func (c *Config) repairsItself() bool { return c.NodeID == 0 && len(c.Join) > 0 }

// generatesID reports whether the node's ID comes from its directory. A program's own log or
// transport was made for a given ID.
func (c *Config) generatesID() bool {
	return c.repairsItself() || (c.NodeID == 0 && c.Log == nil && c.Transport == nil)
}

// checked returns the complete configuration before the directory is read, so that a start which
// fails for its arguments changes no file. A node without an ID gets a temporary one.
func (c Config) checked() (Config, error) {
	if c.generatesID() {
		if err := c.checkJoin(); err != nil {
			return c, err
		}
		c.NodeID = drawNodeID()
	}
	return c.withDefaults()
}

// startStorage calls attempt as [storage.Start] does. checked is the result of [Config.checked].
func (c *Config) startStorage(checked *Config, rules storage.Rules, attempt func(*storage.Repair) error) error {
	files := checked.storage(rules)
	files.WAL.Node = c.NodeID
	if c.repairsItself() {
		files.AwaitLeaders = checked.owner(rules).AwaitLeaders
	}
	// A failed attempt closes the program's transport, unless the log did not open. Only in that
	// case can the start be repeated.
	if c.Transport != nil {
		files.MayRepeat = storage.IsLogError
	}
	return c.explainDrawnID(storage.Start(&files, attempt))
}
