package snapshots

import (
	"context"
	"crypto/rand"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/errno"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// These tests follow "A returning node fills its disk" in docs/operations.md, and "Large states" in
// docs/deployment.md.

const (
	smallVolumeBytes = 3 << 20
	missedWrites     = 4 * smallVolumeBytes / largeWriteBytes
)

// smallVolume limits the files below a directory to smallVolumeBytes.
type smallVolume struct {
	vfs.FS
	root string
}

func (v smallVolume) FreeBytes(string) (int64, error) {
	return max(0, smallVolumeBytes-v.used(v.root)), nil
}

// used ignores errors, since the node deletes files meanwhile.
func (v smallVolume) used(path string) (bytes int64) {
	if info, _ := v.Stat(path); !info.Dir {
		return info.Size
	}
	names, _ := v.ReadDir(path)
	for _, name := range names {
		bytes += v.used(filepath.Join(path, name))
	}
	return bytes
}

func (v smallVolume) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := v.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return smallVolumeFile{f, v}, nil
}

type smallVolumeFile struct {
	vfs.File
	on smallVolume
}

func (f smallVolumeFile) WriteAt(p []byte, at int64) (int, error) {
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	if free, _ := f.on.FreeBytes(""); at+int64(len(p))-size > free {
		return 0, syscall.ENOSPC
	}
	return f.File.WriteAt(p, at)
}

// afterLongAbsence returns a cluster whose node 3 is stopped, and has missed more than its volume
// holds.
func afterLongAbsence(t *testing.T, keep func(*engine.Config)) *large {
	c := large{
		padding:  smallVolumeBytes / 6,
		estimate: func() int64 { return 1 << 30 },
		adjust: func(cfg *engine.Config) {
			cfg.SegmentBytes, cfg.SpareBytes, cfg.Snapshot.Bytes = 128<<10, -1, 512<<10
			cfg.WindowBytesMax = 128 << 10
			keep(cfg)
		},
	}.start(t)
	c.write(1, 1)
	c.close(3)
	c.write(1, missedWrites)
	return c
}

// slowHollow takes its time for each entry, however large the batch is.
type slowHollow struct {
	*hollow
	cost *site.Cost
}

func (s slowHollow) Apply(entries []engine.Entry, results []engine.Result) error {
	s.cost.SpendApply(len(entries))
	return s.hollow.Apply(entries, results)
}

// returnOnSmallVolume runs node 3 until it has caught up or failed. Writes go on meanwhile.
func (c *large) returnOnSmallVolume() error {
	m := c.Machine(3)
	cfg, volume := m.Config(), smallVolume{m.Disk.FS(), m.Dir}
	log, err := wal.OpenSimulation(site.LogConfig(cfg), wal.Simulation{FS: volume, Random: rand.Reader})
	c.must(err)
	cfg.Log, cfg.Dir = site.FileLog{Log: log}, ""
	cfg.SnapshotFS, cfg.SnapshotDir = volume, filepath.Join(m.Dir, "snapshot")
	m.Cost.SetEntryTime(50 * time.Millisecond)
	node, err := engine.Open(m.Plug(cfg), slowHollow{c.states[3][0], m.Cost})
	if err != nil {
		return err
	}
	defer node.Close()
	for range 120 {
		c.write(1, 1)
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
		_, err = node.EnsureLinearizable(ctx)
		cancel()
		if node.Err() != nil {
			return node.Err()
		}
		if err == nil {
			if got, want := *c.states[3][0].last.Load(), *c.states[1][0].last.Load(); got != want {
				c.t.Errorf("node 3 has applied %v, want %v", got, want)
			}
			break
		}
	}
	return err
}

// shortenLogs sends the request of "millrace snapshot" to the running nodes.
func (c *large) shortenLogs() {
	for id, members := range c.members {
		request := httptest.NewRequest(http.MethodPost, "http://127.0.0.1"+admin.Path+"snapshot", strings.NewReader("{}"))
		response := httptest.NewRecorder()
		admin.New(members[0], admin.Config{AlreadyAuthenticated: true}).ServeHTTP(response, request)
		if response.Code != http.StatusOK {
			c.t.Fatalf("node %d answered %d: %s", id, response.Code, response.Body)
		}
	}
}

func TestReturningNodeGetsOutOfAFullDisk(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := afterLongAbsence(t, testbed.KeepOnlyForMembers)
		for start := range 3 {
			if err := c.returnOnSmallVolume(); !errno.Is(err, syscall.ENOSPC) {
				t.Fatalf("start %d ended with %v, want a full disk", start, err)
			}
		}
		time.Sleep(2 * time.Second)
		c.shortenLogs()
		c.must(c.returnOnSmallVolume())
	})
}

func TestReturningNodeAvoidsAFullDisk(t *testing.T) {
	t.Parallel()
	testbed.RunVirtually(t, "by a snapshot", func(t *testing.T) {
		c := afterLongAbsence(t, testbed.KeepOnlyForMembers)
		c.shortenLogs()
		c.must(c.returnOnSmallVolume())
	})
	testbed.RunVirtually(t, "by Keep", func(t *testing.T) {
		c := afterLongAbsence(t, func(cfg *engine.Config) { cfg.Keep.Bytes = 512 << 10 })
		c.must(c.returnOnSmallVolume())
	})
}

func TestTwoSnapshotsDeleteTheCopyOfAState(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := large{padding: 1 << 20}.start(t)
		c.write(1, 1)
		c.must(testbed.Err(c.members[1][0].WriteExport(t.Context(), io.Discard)))
		m := c.Machine(1)
		for i, wantCopy := range []bool{true, false} {
			c.write(1, 1)
			c.shortenLogs()
			time.Sleep(time.Minute) // files are deleted in the background
			used := smallVolume{FS: m.Disk.FS()}.used(filepath.Join(m.Dir, "snapshot"))
			if hasCopy := used >= int64(c.padding); hasCopy != wantCopy {
				t.Errorf("%d bytes are left after %d snapshots; want the copy: %v", used, i+1, wantCopy)
			}
		}
	})
}
