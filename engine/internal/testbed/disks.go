package testbed

import (
	"io/fs"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// StallingLog withholds its reports while it is stalled, like a disk whose sync does not return.
type StallingLog struct {
	engine.Log
	mu      sync.Mutex
	Stalled bool
	newest  uint64
	Report  func(uint64, error)
}

// Group implements [engine.Log].
func (l *StallingLog) Group(g codec.GroupID, flushed func(uint64, error)) (engine.GroupLog, codec.LogState, error) {
	l.Report = flushed
	return l.Log.Group(g, func(seq uint64, err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.newest = seq; !l.Stalled {
			flushed(seq, err)
		}
	})
}

// groupList has the optional methods that both of the engine's logs have.
type groupList interface {
	Groups() []codec.GroupID
	GroupsRemoved() []codec.GroupID
	HasGroup(codec.GroupID) (has, removed bool)
}

// Groups asks the wrapped log.
func (l *StallingLog) Groups() []codec.GroupID { return l.Log.(groupList).Groups() }

// GroupsRemoved asks the wrapped log.
func (l *StallingLog) GroupsRemoved() []codec.GroupID { return l.Log.(groupList).GroupsRemoved() }

// HasGroup asks the wrapped log.
func (l *StallingLog) HasGroup(g codec.GroupID) (has, removed bool) {
	return l.Log.(groupList).HasGroup(g)
}

// whole returns the log with the further optional methods of a [FileLog], if it wraps one.
func (l *StallingLog) whole() engine.Log {
	if files, ok := l.Log.(FileLog); ok {
		return stallingFileLog{files, l}
	}
	return l
}

type stallingFileLog struct {
	FileLog
	stalling *StallingLog
}

// Group implements [engine.Log].
func (l stallingFileLog) Group(g codec.GroupID, flushed func(uint64, error)) (engine.GroupLog, codec.LogState, error) {
	return l.stalling.Group(g, flushed)
}

// Stall begins to withhold reports, or delivers the newest one.
func (l *StallingLog) Stall(on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.Stalled = on; !on {
		l.Report(l.newest, nil)
	}
}

// StallingLogs gives every node a memory log that can be stalled.
func StallingLogs(o Options) (Options, map[codec.NodeID]*StallingLog) {
	logs := map[codec.NodeID]*StallingLog{}
	adjust := o.Adjust
	o.Memory = true
	o.Adjust = func(cfg *engine.Config) {
		logs[cfg.NodeID] = &StallingLog{Log: engine.MemoryLog()}
		cfg.Log, cfg.Dir = logs[cfg.NodeID], ""
		if adjust != nil {
			adjust(cfg)
		}
	}
	return o, logs
}

// SlowDisk writes 3 MiB a second, by a given clock, unless it hangs.
type SlowDisk struct {
	vfs.FS
	Work func(time.Duration)
	Hang atomic.Pointer[chan struct{}] // syncs wait until it is closed; nil while the disk works
}

const slowDiskBytesPerSecond = 3 << 20

// OpenFile implements [vfs.FS].
func (d *SlowDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	return &slowFile{File: f, disk: d}, err
}

type slowFile struct {
	vfs.File
	disk     *SlowDisk
	unsynced atomic.Int64
}

func (f *slowFile) WriteAt(p []byte, off int64) (int, error) {
	f.unsynced.Add(int64(len(p)))
	return f.File.WriteAt(p, off)
}

func (f *slowFile) Sync() error {
	if hang := f.disk.Hang.Load(); hang != nil {
		<-*hang
	}
	f.disk.Work(time.Duration(f.unsynced.Swap(0)) * time.Second / slowDiskBytesPerSecond)
	return f.File.Sync()
}

// OnSlowDisks gives every node its own slow disk with a log.
func OnSlowDisks(t *testing.T, o Options, work func(time.Duration)) (Options, map[codec.NodeID]*SlowDisk, map[codec.NodeID]*wal.Log) {
	disks, logs := map[codec.NodeID]*SlowDisk{}, map[codec.NodeID]*wal.Log{}
	o.Memory = true
	o.Adjust = func(cfg *engine.Config) {
		disk := &SlowDisk{FS: vfs.NewVolatile(), Work: work}
		log, err := wal.OpenSimulation(wal.Config{Dir: "node", ClusterID: cfg.ClusterID, Node: cfg.NodeID, SpareBytes: -1},
			wal.Simulation{FS: disk, Random: Incarnations{With: byte(cfg.NodeID)}})
		if err != nil {
			t.Fatal(err)
		}
		disks[cfg.NodeID], logs[cfg.NodeID] = disk, log
		cfg.Log, cfg.Dir = FileLog{log}, ""
	}
	return o, disks, logs
}
