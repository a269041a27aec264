//go:build root

package wal

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/loopdisk"
	"github.com/millrace/millrace/internal/loopdisk/disktest"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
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

// write submits frames and waits until they are durable.
func (w *noiseWriter) write(t *testing.T, count, size int) error {
	t.Helper()
	w.submit(t, count, size)
	return w.wait(w.seq)
}

// A busy log, which syncs through io_uring where there is one, keeps its acknowledged writes when
// the power of a disk with a volatile cache fails.
func TestExt4PowerCutOfABusyLog(t *testing.T) { powerCutOfABusyLog(t, loopdisk.Make, 96<<20) }

func TestXFSPowerCutOfABusyLog(t *testing.T) {
	disktest.NeedXFS(t)
	powerCutOfABusyLog(t, loopdisk.MakeXFS, 320<<20)
}

// busyDisk is a disk with a volatile cache, and the log on it.
type busyDisk struct {
	*loopdisk.Cached
	cfg          Config
	acknowledged codec.Index
}

func newBusyDisk(t *testing.T, format loopdisk.Format, bytes int64, way way) *busyDisk {
	t.Helper()
	d := &busyDisk{Cached: disktest.NewCached(t, format, testenv.DiskDir(t), bytes)}
	d.cfg = testConfig(filepath.Join(d.Dir, "node"))
	d.cfg.SegmentBytes, d.cfg.Node = staggeredBytesMin, 2
	way.set(&d.cfg)
	return d
}

// lost opens the log, and returns an error if it lacks acknowledged entries.
func (d *busyDisk) lost(t *testing.T) error {
	t.Helper()
	l, err := Open(d.cfg)
	if err != nil {
		return err
	}
	defer mustClose(t, l)
	if held := newNoiseWriter(t, l).last; held < d.acknowledged {
		return fmt.Errorf("%d entries, %d were acknowledged: %w", held, d.acknowledged, codec.ErrCorrupt)
	}
	return nil
}

// writeAndCut writes to a log, cuts the power and turns it on again. Each round has another length.
func (d *busyDisk) writeAndCut(t *testing.T, l *Log, round int) {
	t.Helper()
	w := newNoiseWriter(t, l)
	for range 60 - 9*round {
		if err := w.write(t, 8, 900); err != nil {
			t.Fatal(err)
		}
	}
	d.acknowledged = w.last
	if round%2 == 1 { // the cut meets a write
		w.submit(t, 8, 900)
	}
	cutErr := d.Cut()
	if closeErr := l.Close(); cutErr != nil || closeErr == nil {
		t.Fatalf("cut: %v; the log closed with %v, want an error", cutErr, closeErr)
	}
	runtime.GC() // tidwall/wal leaves its file to the collector if the sync in its Close fails
	powerOn(t, d.Cached)
}

// powerOn accepts a cut that took nothing, since any program on this machine may have synced all
// disks just before it. The control run shows that cuts lose data.
func powerOn(t *testing.T, d *loopdisk.Cached) {
	t.Helper()
	if err := d.PowerOn(); err != nil && !errors.Is(err, loopdisk.ErrNothingTaken) {
		t.Fatal(err)
	}
}

const busyRounds = 6

func powerCutOfABusyLog(t *testing.T, format loopdisk.Format, bytes int64) {
	cuts := 0
	for _, way := range append(ways, way{BackendDirect, WritesNoIOUring}) {
		t.Run(way.String(), func(t *testing.T) {
			disk := newBusyDisk(t, format, bytes, way)
			for round := range busyRounds {
				l, err := Open(disk.cfg)
				if err != nil {
					t.Fatal(err)
				}
				disk.writeAndCut(t, l, round)
				cuts++
				direct := way.writes == WritesDirect
				if s := l.Stats(); s.DirectWrites != direct || (way.writes == WritesNoIOUring && s.RingSyncs > 0) {
					t.Errorf("direct writes: %v, want %v; %d syncs through io_uring", s.DirectWrites, direct, s.RingSyncs)
				}
				syncsCounted.add(Stats{}, l.Stats())
				if err := disk.lost(t); err != nil {
					t.Fatalf("after cut %d: %v", round, err)
				}
			}
		})
	}
	t.Logf("%d power cuts", cuts)
}

// The control run: without syncs, the same cuts must lose acknowledged writes. The writes are
// direct and stay within one preallocated segment, so they reach the device, and only its cache can
// lose them.
func TestControlPowerCutOfABusyLogWithoutSyncs(t *testing.T) {
	disk := newBusyDisk(t, loopdisk.Make, 96<<20, way{BackendDirect, WritesDirect})
	disk.cfg.SegmentBytes, disk.cfg.Node = 8<<20, 1
	for round := range busyRounds {
		fsys := vfstest.NewFault(vfs.OS{})
		l, err := OpenSimulation(disk.cfg, Simulation{FS: fsys, Random: rand.NewChaCha8([32]byte{})})
		if err != nil || !l.Stats().DirectWrites {
			t.Fatalf("%v; want a log with direct writes", err)
		}
		fsys.InjectIf(vfstest.OpSync, func() bool { return true }, vfstest.Ignore, nil)
		disk.writeAndCut(t, l, round)
		if err := disk.lost(t); errors.Is(err, codec.ErrCorrupt) {
			t.Logf("without syncs, cut %d shows: %v", round, err)
			return
		} else if err != nil {
			t.Fatal(err)
		}
	}
	t.Error("a log without syncs has lost nothing, so these power cuts can't show a missing sync")
}

// One request that writes and syncs flushes the disk's cache. A log avoids io_uring after a slow
// request, so on a busy machine its power cuts may miss that path. A new Syncer always takes it.
func TestPowerCutAfterAnOverwrite(t *testing.T) {
	disk := disktest.NewCached(t, loopdisk.Make, testenv.DiskDir(t), 16<<20)
	name, page := filepath.Join(disk.Dir, "file"), vfs.Aligned(pageBytes)
	if err := errors.Join(writeAtomic(vfs.OS{}, name, page), vfs.OS{}.SyncDir(disk.Dir)); err != nil {
		t.Fatal(err)
	}
	f, err := vfs.OS{}.OpenFile(name, os.O_RDWR|vfs.Direct, filePerm)
	if err != nil {
		t.Fatal(err)
	}
	var syncer vfs.Syncer
	copy(page, "synced")
	err = syncer.Overwrite(f, page, 0)
	t.Logf("through io_uring: %v", syncer.HasRing())
	if err := errors.Join(err, syncer.Close(), f.Close(), disk.Cut()); err != nil {
		t.Fatal(err)
	}
	powerOn(t, disk)
	if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, page) {
		t.Errorf("after the cut the file begins with %.6q, %v; want %.6q", got, err, page)
	}
}

// The pool of a thin volume is full for a moment, so that a sync fails. The log stops although it
// could free space, and is opened again with the failed pages still in the cache. All that it
// acknowledges survives a reboot. Newer kernels than Linux 6.12 forgive more here; see
// .ci/on-kernel.
func TestFailedSyncOnAThinVolume(t *testing.T) {
	t.Run("copied", func(t *testing.T) { failSyncOnAThinVolume(t, Open) })
	t.Run("in place", func(t *testing.T) {
		failSyncOnAThinVolume(t, func(cfg Config) (*Log, error) {
			disk := vfstest.NewFault(vfs.OS{})
			disk.InjectIf(vfstest.OpWrite, func() bool { return within("(*scan).replaceTail") }, vfstest.Fail, syscall.ENOSPC)
			return OpenSimulation(cfg, Simulation{FS: disk, Random: rand.NewChaCha8([32]byte{})})
		})
	})
}

func failSyncOnAThinVolume(t *testing.T, open func(Config) (*Log, error)) {
	for _, way := range ways {
		t.Run(way.String(), func(t *testing.T) {
			disk, pool := disktest.NewThin(t, t.TempDir(), 32<<20)
			cfg := testConfig(filepath.Join(disk.Dir, "node"))
			cfg.SegmentBytes = 1 << 20
			way.set(&cfg)
			// run opens the log and lets work write to it. It returns the number of entries that
			// the log had.
			run := func(work func(*Log, *noiseWriter)) codec.Index {
				l, err := open(cfg)
				if err != nil {
					t.Fatal(err)
				}
				defer l.Close()
				w := newNoiseWriter(t, l)
				held := w.last
				work(l, w)
				return held
			}
			var acknowledged codec.Index
			run(func(l *Log, w *noiseWriter) {
				// A direct write meets the full pool before any sync, and may be repeated once
				// there is room.
				l.OnFullDisk(func() bool { return way.writes != WritesDirect && pool.Free() })
				pool.Fill(t)
				for w.write(t, 1, 200_000) == nil {
					if acknowledged = w.last; acknowledged > 40 {
						t.Error("the log goes on after a failed sync")
						return
					}
				}
			})
			pool.Free()
			held := run(func(_ *Log, w *noiseWriter) {
				if w.last < acknowledged {
					t.Errorf("after the restart: %d entries, %d were acknowledged", w.last, acknowledged)
				}
				if err := errors.Join(w.write(t, 3, 5000), w.write(t, 3, 5000)); err != nil {
					t.Fatal(err)
				}
			})
			runtime.GC() // as after a power cut
			if err := errors.Join(disk.Unmount(), disk.Mount()); err != nil {
				t.Fatal(err)
			}
			if got := run(func(*Log, *noiseWriter) {}); got != held+6 {
				t.Errorf("after the reboot: %d entries, %d were acknowledged", got, held+6)
			}
		})
	}
}

// On XFS, a segment that shares its blocks with a copy needs room to be overwritten. A full disk
// then refuses the request that both writes and syncs, and the log must free space and go on.
func TestXFSFullBeforeADirectWrite(t *testing.T) {
	disk := disktest.NewXFS(t, testenv.DiskDir(t), "disk", 320<<20)
	cfg := testConfig(filepath.Join(disk.Dir, "node"))
	cfg.SegmentBytes, cfg.Node, cfg.Writes = 8<<20, 1, WritesDirect
	l, err := OpenSimulation(cfg, Simulation{FS: vfs.OS{}, Random: rand.NewChaCha8([32]byte{}), Manual: true})
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, l)
	w := newNoiseWriter(t, l)
	if err := loopdisk.Run("cp", "--reflink=always", segmentName(segmentFolderOf(&cfg), 1), filepath.Join(disk.Dir, "copy")); err != nil {
		t.Skip("SKIPPED: no reflinks:", err)
	}
	old := filepath.Join(disk.Dir, "old")
	if err := allocate(old, 32<<20); err != nil {
		t.Fatal(err)
	}
	fillAtOnce(disk.Dir)
	asked := false
	l.OnFullDisk(func() bool {
		first := !asked
		asked = true
		return first && os.Truncate(old, 0) == nil // XFS would free a deleted file in the background
	})
	w.submit(t, 1, 4<<20)
	l.Pump()
	if err := w.wait(w.seq); err != nil || !asked {
		t.Errorf("%v; the log has asked for space: %v", err, asked)
	}
}

// allocate creates a file with blocks for the given number of bytes.
func allocate(name string, bytes int64) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	defer f.Close()
	return syscall.Fallocate(int(f.Fd()), 0, 0, bytes)
}

// fillAtOnce fills the disk of a directory without writing to it.
func fillAtOnce(dir string) {
	for n, piece := 0, int64(1<<30); piece >= 4096; n++ {
		if allocate(filepath.Join(dir, fmt.Sprint("ballast", n)), piece) != nil {
			piece /= 4
		}
	}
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

// When another program fills a large disk at once, a log with tidwall/wal still asks for room
// before a write fails.
func TestExt4FilledAtOnce(t *testing.T) {
	disk := disktest.New(t, testenv.DiskDir(t), "disk", 1500<<20)
	cfg := testConfig(filepath.Join(disk.Dir, "node"))
	cfg.Backend, cfg.SegmentBytes = BackendTidwall, SegmentBytesDefault
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, l)
	if err := allocate(filepath.Join(disk.Dir, "old"), 8<<20); err != nil {
		t.Fatal(err)
	}
	l.OnFullDisk(func() bool {
		// ext4 gives out the blocks once their release is durable.
		return os.Remove(filepath.Join(disk.Dir, "old")) == nil && vfs.OS{}.SyncDir(disk.Dir) == nil
	})
	w := newNoiseWriter(t, l)
	for i := range 75 {
		if err := w.write(t, 1, 20_000); err != nil {
			t.Fatalf("write %d: %v", i+1, err)
		}
		if i == 1 {
			fillAtOnce(disk.Dir)
		}
	}
	if _, err := os.Stat(filepath.Join(disk.Dir, "old")); err == nil {
		t.Error("the disk was never full")
	}
}
