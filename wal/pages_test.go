package wal

import (
	"bytes"
	"crypto/rand"
	"io/fs"
	"log/slog"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs"
)

// Direct and buffered writes leave the same files, whichever byte of a page a batch ends on, also
// in recycled segments and across restarts.
func TestDirectWritesLeaveTheSameFiles(t *testing.T) {
	t.Parallel()
	files := func(writes WriteMode) image {
		w := newWorldOf(1)
		w.cfg.Writes, w.cfg.SegmentBytes = writes, 16*pageBytes
		for life := range 3 {
			if err := w.open(); err != nil {
				t.Fatal(err)
			}
			if direct := w.log.Stats().DirectWrites; direct != (writes == WritesDirect) {
				t.Fatalf("%s: direct writes: %v", writes, direct)
			}
			for i := range 500 {
				w.groups[0].append(1, (i*i+life)%(2*pageBytes))
				if i%100 == 50 {
					w.groups[0].purge(3)
				}
				w.pump()
			}
			if err := w.close(); err != nil {
				t.Fatal(err)
			}
		}
		return place{fs: w.mem, cfg: w.cfg}.image(t)
	}
	if err := files(WritesDirect).equal(files(WritesBuffered)); err != nil {
		t.Error(err)
	}
}

// Old content of a recycled segment must not follow records that end exactly with a page.
func TestPagesEndWithZeros(t *testing.T) {
	t.Parallel()
	var p pages
	file := bytes.Repeat([]byte{0xff}, 8*pageBytes)
	var want []byte
	for i, size := range []int{1, pageBytes - 1, pageBytes, 7, 3*pageBytes + 1, 5} {
		records := bytes.Repeat([]byte{byte(i + 1)}, size)
		whole, at := p.around(records, len(want), 1)
		copy(file[at:], whole)
		p.durable(records, len(want))
		if want = append(want, records...); !bytes.HasPrefix(file, want) || file[len(want)] != 0 {
			t.Fatalf("after %d more bytes, the file does not hold the %d bytes of records and a zero", size, len(want))
		}
	}
}

// noDirect is a file system that promises direct writes and refuses them.
type noDirect struct{ *vfs.Mem }

func (n noDirect) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if flag&vfs.Direct != 0 {
		return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EINVAL}
	}
	return n.Mem.OpenFile(name, flag, perm)
}

func TestFileSystemRefusesDirectWrites(t *testing.T) {
	t.Parallel()
	cfg, on := testConfig("node"), Simulation{FS: noDirect{vfs.NewMem()}, Random: rand.Reader}
	var told strings.Builder
	cfg.Writes, cfg.Logger = WritesDirect, slog.New(slog.NewTextHandler(&told, nil))
	l, err := OpenSimulation(cfg, on)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, l)
	d, _ := drive(t, l, 1)
	if d.must(d.append(3, 5000)); l.Stats().DirectWrites || !strings.Contains(told.String(), "direct writes are not available") {
		t.Errorf("direct writes: %v; the log says %q", l.Stats().DirectWrites, &told)
	}
}

// Full batches reuse their buffers.
func TestFullBatchesAllocateLittle(t *testing.T) {
	cfg := testConfig(testenv.DiskDir(t))
	cfg.SegmentBytes, cfg.Writes = SegmentBytesDefault, WritesDirect
	l, err := OpenSimulation(cfg, Simulation{FS: vfs.OS{}, Random: rand.Reader, Manual: true})
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, l)
	g, _ := openGroup(t, l, 1, func(uint64, error) {})
	// Under the race detector the pool drops buffers at random, so it may take many batches to see
	// one reused.
	const frameBytes, perBatch, batchesMin, batchesMax = 256 << 10, batchBytesMax / (256 << 10), 2, 40
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // collections empty the pool
	least, batches := uint64(batchBytesMax), uint64(0)
	for ; batches < batchesMin || (least > batchBytesMax/16 && batches < batchesMax); batches++ {
		for i := range uint64(perBatch) {
			seq := batches*perBatch + i + 1
			f := makeFrame(t, 1, codec.LeaderID{Term: 1, Node: 1}, codec.Index(seq), codec.EntryNormal, make([]byte, frameBytes-100))
			g.Submit(&codec.LogWrite{Seq: seq, Frame: f})
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		l.Pump()
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	if written := l.Stats().BytesWritten; least > batchBytesMax/16 || written < int64(batches-1)*batchBytesMax {
		t.Errorf("each batch allocated %d bytes or more; %d bytes were written", least, written)
	}
}
