package snapshots

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal/vfs"
)

// quota is a file system for snapshots on which a node's whole directory may take up only a limited
// number of bytes.
type quota struct {
	vfs.OS
	dir   string
	bytes atomic.Int64 // 0 for no limit
}

func (q *quota) used() (bytes int64) {
	_ = filepath.WalkDir(q.dir, func(_ string, f fs.DirEntry, err error) error {
		if err != nil {
			return nil // the node has deleted it meanwhile
		}
		if info, err := f.Info(); err == nil && !f.IsDir() {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}

// FreeBytes hides the free space, so the node takes the directories for one volume, and learns of
// the quota by failed writes.
func (q *quota) FreeBytes(string) (int64, error) { return 0, errors.ErrUnsupported }

func (q *quota) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := q.OS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return quotaFile{f, q}, nil
}

type quotaFile struct {
	vfs.File
	q *quota
}

func (f quotaFile) WriteAt(p []byte, at int64) (int, error) {
	if limit := f.q.bytes.Load(); limit > 0 && f.q.used()+int64(len(p)) > limit {
		return 0, syscall.EDQUOT
	}
	return f.File.WriteAt(p, at)
}

// TestSnapshotOnAFullDisk: damaged data that was set aside, the older snapshot and the kept log
// give way, each only if it must.
func TestSnapshotOnAFullDisk(t *testing.T) { testbed.Virtually(t, testSnapshotOnAFullDisk) }

func testSnapshotOnAFullDisk(t *testing.T) {
	q := &quota{}
	c := testbed.Start(t, testbed.Options{Nodes: 1, TCP: true, Machine: testbed.KeptMachine, Adjust: func(cfg *engine.Config) {
		testbed.ManualSnapshots(cfg)
		q.dir = cfg.Dir
		cfg.SnapshotFS, cfg.SnapshotDir = q, filepath.Join(cfg.Dir, "elsewhere")
		cfg.SegmentBytes, cfg.SpareBytes, cfg.Keep = 64<<10, -1, engine.LogKeep{}
	}})
	node := c.Leader()
	const state = 40 * 20 << 10
	for range 40 {
		c.Propose(strings.Repeat("x", 20<<10))
	}
	snapshot := func(room int64) error {
		c.Propose("y")
		q.bytes.Store(q.used() + room)
		_, err := node.Trigger().Snapshot(t.Context())
		return err
	}
	if err := errors.Join(snapshot(2*state), snapshot(2*state)); err != nil {
		t.Fatal(err)
	}
	aside := filepath.Join(q.dir, "damaged-20260102T030405Z", "wal", "00000000000000000001")
	if err := errors.Join(os.MkdirAll(filepath.Dir(aside), 0o700), os.WriteFile(aside, make([]byte, 2*state), 0o600)); err != nil {
		t.Fatal(err)
	}
	check := func(what string, err error, wantPurged bool) {
		t.Helper()
		_, gone := os.Stat(aside)
		if purged := node.Metrics().Purged.Index > 0; err != nil || gone == nil || purged != wantPurged {
			t.Fatalf("%s: %v; the data set aside: %v; the log is purged: %v", what, err, gone, purged)
		}
	}
	check("with data that was set aside", snapshot(state/2), false)
	check("with an older snapshot", snapshot(state/2), false)
	check("with a kept log", snapshot(-state/2), true)

	newest := node.Metrics().Snapshots.Newest
	if err := snapshot(-state); !errors.Is(err, syscall.EDQUOT) {
		t.Fatalf("with nothing left to delete: %v", err)
	}
	q.bytes.Store(0)
	c.Close(1)
	c.Open(1)
	c.Agree(46)
	if got := c.Nodes[1].Metrics().Snapshots.Newest; got != newest {
		t.Errorf("the node starts from snapshot %v, want %v", got, newest)
	}
}

// TestLeaderHealsItsLog: an old entry has rotted on the leader's disk when a follower needs it. The
// leader goes on, and opens again.
func TestLeaderHealsItsLog(t *testing.T) { testbed.Virtually(t, testLeaderHealsItsLog) }

func testLeaderHealsItsLog(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Machine: testbed.KeptMachine, Adjust: func(cfg *engine.Config) {
		testbed.LongTimeouts(cfg)
		cfg.RecentBytesMax = 1 << 10
	}})
	leader := c.Leader()
	id, behind := leader.NodeID(), c.Others(leader.NodeID())[0]
	c.Close(behind)
	c.Propose("this entry rots")
	for range 4 {
		c.Propose(strings.Repeat("x", 2<<10))
	}
	segment := filepath.Join(c.Configs[id].Dir, "wal", "00000000000000000001")
	content, err := os.ReadFile(segment)
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(segment, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteAt([]byte("?"), int64(bytes.Index(content, []byte("rots"))))
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}

	c.Open(behind)
	c.Agree(5)
	testbed.Until(t, "the damaged segment to be deleted", func() bool {
		_, err := os.Stat(segment)
		return errors.Is(err, fs.ErrNotExist)
	})
	if err := leader.Err(); errors.Is(err, codec.ErrCorrupt) {
		t.Fatal(err)
	}
	c.Close(id)
	c.Open(id)
	c.Agree(5)
}
