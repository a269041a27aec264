package crash

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

const (
	clusterID    = "crash"
	segmentBytes = 64 << 10 // small, so that segments fill up under load
	group        = codec.GroupID(1)
)

const memDir = "node"

type diskLog struct {
	entries []codec.Entry
	state   codec.LogState
}

// simLog turns a [wal.Log] into a [contract.Log]; only the result type of Group differs.
type simLog struct{ *wal.Log }

// OffersReports lets the engine call Purged and Damage, as it does for its own log.
func (simLog) OffersReports() {}

func (l simLog) Group(g codec.GroupID, flushed func(uint64, error)) (contract.GroupLog, codec.LogState, error) {
	group, state, err := l.Log.Group(g, flushed)
	if err != nil {
		return nil, state, err
	}
	return group, state, nil
}

func memConfig(node codec.NodeID) wal.Config {
	return wal.Config{Dir: memDir, ClusterID: clusterID, Node: node, SegmentBytes: segmentBytes, RecentBytesMax: 64 << 10}
}

// readLog opens a node's log on a copy of its disk, as a restart would, and reads it completely.
func readLog(node codec.NodeID, disk *vfs.Mem) (diskLog, error) { return readLogOf(node, disk, group) }

func readLogOf(node codec.NodeID, disk *vfs.Mem, group codec.GroupID) (l diskLog, err error) {
	log, err := wal.OpenSimulation(memConfig(node), wal.Simulation{
		FS: disk.Crash(vfstest.KeepAll()), Random: bytes.NewReader(make([]byte, 16)), Manual: true,
	})
	if err != nil {
		return l, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	g, state, err := log.Group(group, func(uint64, error) {})
	if err != nil {
		return l, err
	}
	l.state = state
	for _, meta := range state.Frames {
		var f codec.Frame
		g.ReadFrame(meta.First, func(got codec.Frame, e error) { f, err = got, e })
		log.Pump()
		if err != nil {
			return l, err
		}
		if l.entries, err = f.AppendEntries(l.entries); err != nil {
			return l, err
		}
	}
	return l, nil
}

func copyDir(dir string) (*vfs.Mem, error) {
	disk := vfs.NewMem()
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		to := filepath.Join(memDir, rel)
		if d.IsDir() {
			return disk.Mkdir(to, 0)
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		f, err := disk.OpenFile(to, os.O_CREATE|os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		if _, err := f.WriteAt(b, 0); err != nil {
			return err
		}
		return f.Close()
	})
	return disk, err
}

// checkDirs compares the logs in the data directories of nodes 1, 2, ... with the promises, and
// returns them.
func (b *answerLog) checkDirs(dirs []string) (map[codec.NodeID]diskLog, error) {
	logs, err := readDirs(dirs)
	if err == nil {
		err = b.promises().check(logs)
	}
	return logs, err
}

func readDirs(dirs []string) (map[codec.NodeID]diskLog, error) {
	logs := map[codec.NodeID]diskLog{}
	for i, dir := range dirs {
		node := codec.NodeID(i + 1)
		disk, err := copyDir(dir)
		if err == nil {
			logs[node], err = readLog(node, disk)
		}
		if err != nil {
			return nil, fmt.Errorf("node %d: %w", node, err)
		}
	}
	return logs, nil
}
