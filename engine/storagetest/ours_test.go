package storagetest

import (
	"crypto/rand"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// fileLog and memoryLog turn this module's logs into a engine.Log, as package engine does.
type fileLog struct{ *wal.Log }

func (l fileLog) Group(id codec.GroupID, flushed func(uint64, error)) (contract.GroupLog, codec.LogState, error) {
	g, state, err := l.Log.Group(id, flushed)
	if err != nil {
		return nil, state, err
	}
	return g, state, nil
}

type memoryLog struct{ *wal.Memory }

func (l memoryLog) Group(id codec.GroupID, flushed func(uint64, error)) (contract.GroupLog, codec.LogState, error) {
	g, state, err := l.Memory.Group(id, flushed)
	if err != nil {
		return nil, state, err
	}
	return g, state, nil
}

func logConfig(dir string) wal.Config {
	return wal.Config{Dir: dir, ClusterID: "conformance", Node: 7, SegmentBytes: 16 << 10, RecentBytesMax: 8 << 10}
}

// diskPlace is a file log on a disk in memory that can crash and fail.
type diskPlace struct {
	t       testing.TB
	mem     *vfs.Mem
	failing atomic.Bool
	seed    uint64
	lost    []contract.Log // that were open at a power cut
}

func (p *diskPlace) open() (contract.Log, error) {
	fault := vfstest.NewFault(p.mem)
	for _, op := range []vfstest.Op{vfstest.OpWrite, vfstest.OpSync} {
		fault.InjectIf(op, p.failing.Load, vfstest.Short, syscall.ENOSPC)
	}
	l, err := wal.OpenSimulation(logConfig("node"), wal.Simulation{FS: fault, Random: rand.Reader})
	if err != nil {
		return nil, err
	}
	p.lost = append(p.lost, fileLog{l})
	return fileLog{l}, nil
}

func (p *diskPlace) crash() {
	p.seed++
	p.mem = p.mem.Crash(vfstest.RandomCrash(p.seed))
}

func newDiskPlace(t testing.TB) *diskPlace {
	p := &diskPlace{t: t, mem: vfs.NewMem()}
	t.Cleanup(func() { // ends the goroutines of crashed logs, whose writes no longer reach the disk
		for _, l := range p.lost {
			_ = l.Close()
		}
	})
	return p
}

func TestFileLog(t *testing.T) {
	Log(t, LogConfig{Removes: true, New: func(t testing.TB) LogPlace {
		dir := filepath.Join(t.TempDir(), "node")
		return LogPlace{Open: func() (contract.Log, error) {
			l, err := wal.Open(logConfig(dir))
			if err != nil {
				return nil, err
			}
			return fileLog{l}, nil
		}}
	}})
}

func newSimulatedPlace(t testing.TB) LogPlace {
	p := newDiskPlace(t)
	return LogPlace{Open: p.open, Crash: p.crash, Fail: func() { p.failing.Store(true) }, Repair: func() { p.failing.Store(false) }}
}

func TestSimulatedLog(t *testing.T) { Log(t, LogConfig{Removes: true, New: newSimulatedPlace}) }

func TestMemoryLog(t *testing.T) {
	Log(t, LogConfig{Forgets: true, Removes: true, New: func(testing.TB) LogPlace {
		return LogPlace{Open: func() (contract.Log, error) { return memoryLog{wal.NewMemory()}, nil }}
	}})
}
