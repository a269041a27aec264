package testbed

import (
	"sync"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// StallingLog withholds its reports while it is stalled. Unlike [site.Disk.Stall], that also works
// for a log in memory, and lets the node close meanwhile.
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

// OnSlowDisks gives every node a disk that writes 3 MiB a second, and nothing but the log's
// entries.
func OnSlowDisks(o Options) Options {
	o.DiskRate = 3 << 20
	o.Adjust = NoSpares
	return o
}

// NoSpares keeps the log from preparing files, which would compete with its entries for the disk.
func NoSpares(cfg *engine.Config) { cfg.SpareBytes = -1 }
