//go:build root

package wal

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/loopdisk"
	"github.com/millrace/millrace/internal/loopdisk/disktest"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs"
)

// noiseWriter appends frames of one entry to a group.
type noiseWriter struct {
	*awaiter
	group *Group
	seq   uint64
	last  codec.Index
}

func newNoiseWriter(t *testing.T, l *Log) *noiseWriter {
	t.Helper()
	w := &noiseWriter{awaiter: newAwaiter()}
	group, state, err := l.Group(1, w.flushed)
	if err != nil {
		t.Fatal(err)
	}
	w.group, w.last = group, codec.Index(len(state.Frames))
	return w
}

// submit submits frames so quickly that they queue up.
func (w *noiseWriter) submit(t *testing.T, count, size int) {
	t.Helper()
	var frames []codec.Frame
	for range count {
		w.last++
		meta := codec.FrameMeta{Group: 1, Leader: codec.LeaderID{Term: 1, Node: 1}, First: w.last, Count: 1, Kind: codec.EntryNormal}
		f, err := codec.SealFrame(codec.AppendEntry(make([]byte, codec.FrameHeaderSize), noise(size)), meta, codec.CompressionNone)
		if err != nil {
			t.Fatal(err)
		}
		frames = append(frames, f)
	}
	for _, f := range frames {
		w.seq++
		w.group.Submit(&codec.LogWrite{Seq: w.seq, Frame: f})
	}
}

// A busy log, which syncs through io_uring where there is one, keeps its acknowledged writes when the power fails.
func TestExt4PowerCutOfABusyLog(t *testing.T) {
	powerCutOfABusyLog(t, func(t *testing.T) *loopdisk.Disk { return disktest.New(t, testenv.DiskDir(t), "disk", 96<<20) })
}

func TestXFSPowerCutOfABusyLog(t *testing.T) {
	powerCutOfABusyLog(t, func(t *testing.T) *loopdisk.Disk { return disktest.NewXFS(t, testenv.DiskDir(t), "disk", 320<<20) })
}

func powerCutOfABusyLog(t *testing.T, newDisk func(*testing.T) *loopdisk.Disk) {
	cuts := 0
	for _, way := range append(ways, way{BackendDirect, WritesNoIOUring}) {
		t.Run(way.String(), func(t *testing.T) {
			disk := newDisk(t)
			cfg := testConfig(filepath.Join(disk.Dir, "node"))
			cfg.SegmentBytes, cfg.Node = staggeredBytesMin, 2
			way.set(&cfg)
			acknowledged := codec.Index(0)
			for round := range 6 {
				l, err := Open(cfg)
				if err != nil {
					t.Fatal(err)
				}
				w := newNoiseWriter(t, l)
				if w.last < acknowledged {
					t.Errorf("after cut %d: %d entries, %d were acknowledged", round, w.last, acknowledged)
				}
				for range 60 - 9*round {
					w.submit(t, 8, 900)
					if err := w.wait(w.seq); err != nil {
						t.Fatal(err)
					}
				}
				acknowledged = w.last
				direct := way.writes == WritesDirect
				if s := l.Stats(); s.DirectWrites != direct || way.writes == WritesNoIOUring && s.RingSyncs > 0 {
					t.Errorf("direct writes: %v, want %v; %d syncs through io_uring", s.DirectWrites, direct, s.RingSyncs)
				}
				syncsCounted.add(Stats{}, l.Stats())
				if round%2 == 1 { // the cut meets a write
					w.submit(t, 8, 900)
				}
				cutErr := disk.Cut()
				if closeErr := l.Close(); cutErr != nil || closeErr == nil {
					t.Fatalf("cut: %v; the log closed with %v, want an error", cutErr, closeErr)
				}
				if err := disk.PowerOn(); err != nil {
					t.Fatal(err)
				}
				cuts++
			}
		})
	}
	t.Logf("%d power cuts", cuts)
}

// tmpfs accepts O_DIRECT since Linux 6.6, but has nothing behind its cache.
func TestNoDirectWritesOnTmpfs(t *testing.T) {
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, ""); err != nil {
		t.Skipf("SKIPPED: can't mount tmpfs: %v", err)
	}
	defer syscall.Unmount(dir, syscall.MNT_DETACH)
	cfg := testConfig(filepath.Join(dir, "node"))
	cfg.Writes = WritesDirect
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, l)
	if l.Stats().DirectWrites {
		t.Error("the log writes directly")
	}
}

// When another program fills a large disk at once, a log with tidwall/wal still asks for room before a write fails.
func TestExt4FilledAtOnce(t *testing.T) {
	disk := disktest.New(t, testenv.DiskDir(t), "disk", 1500<<20)
	allocate := func(name string, bytes int64) error {
		f, err := os.Create(filepath.Join(disk.Dir, name))
		if err != nil {
			return err
		}
		defer f.Close()
		return syscall.Fallocate(int(f.Fd()), 0, 0, bytes)
	}
	cfg := testConfig(filepath.Join(disk.Dir, "node"))
	cfg.Backend, cfg.SegmentBytes = BackendTidwall, SegmentBytesDefault
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, l)
	if err := allocate("old", 8<<20); err != nil {
		t.Fatal(err)
	}
	l.OnFullDisk(func() bool {
		// ext4 gives out the blocks once their release is durable.
		return os.Remove(filepath.Join(disk.Dir, "old")) == nil && vfs.OS{}.SyncDir(disk.Dir) == nil
	})
	w := newNoiseWriter(t, l)
	for i := range 75 {
		w.submit(t, 1, 20_000)
		if err := w.wait(w.seq); err != nil {
			t.Fatalf("write %d: %v", i+1, err)
		}
		for n, piece := 0, int64(1<<30); i == 1 && piece >= 4096; n++ {
			if allocate(fmt.Sprint("ballast", n), piece) != nil {
				piece /= 4
			}
		}
	}
	if _, err := os.Stat(filepath.Join(disk.Dir, "old")); err == nil {
		t.Error("the disk was never full")
	}
}
