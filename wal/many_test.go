package wal

import (
	"crypto/rand"
	"io/fs"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
)

type readCounter struct {
	vfs.FS
	reads, bytes atomic.Int64
}

type countedFile struct {
	vfs.File
	by *readCounter
}

func (c *readCounter) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := c.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return countedFile{f, c}, nil
}

func (f countedFile) ReadAt(b []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(b, offset)
	f.by.reads.Add(1)
	f.by.bytes.Add(int64(n))
	return n, err
}

// writeMany appends frames with one small entry each to group 1, a thousand per batch.
func writeMany(t testing.TB, submit func(*codec.LogWrite), flush func(), frames int) {
	leader, data := codec.LeaderID{Term: 1, Node: 7}, make([]byte, 32)
	for i := range frames {
		submit(&codec.LogWrite{Seq: uint64(i) + 1, Commit: codec.Index(i),
			Frame: makeFrame(t, 1, leader, codec.Index(i)+1, codec.EntryNormal, data)})
		if i%1000 == 999 || i == frames-1 {
			flush()
		}
	}
}

func heap() int64 {
	runtime.GC()
	runtime.GC() // frees the shared buffers of earlier tests
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func mallocs() int64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.Mallocs)
}

// Opening, keeping and reading a log of many small frames is cheap.
func TestManySmallFrames(t *testing.T) {
	const frames = 100_000
	disk := &readCounter{FS: vfs.NewMem()}
	cfg := Config{Dir: "node", ClusterID: "many", Node: 7, SpareBytes: -1, RecentBytesMax: 1}
	open := func() (*Log, *Group, int) {
		l, err := OpenSimulation(cfg, Simulation{FS: disk, Random: rand.Reader, Manual: true})
		if err != nil {
			t.Fatal(err)
		}
		g, state, err := l.Group(1, func(uint64, error) {})
		if err != nil {
			t.Fatal(err)
		}
		return l, g, len(state.Frames)
	}
	l, g, _ := open()
	writeMany(t, g.Submit, func() { l.Pump() }, frames)
	size := l.Stats().BytesWritten
	mustClose(t, l)
	l, g = nil, nil

	atMost := func(what string, got, want int64) {
		t.Helper()
		if t.Logf("%s: %d", what, got); got > want {
			t.Errorf("%s: %d, want at most %d", what, got, want)
		}
	}
	disk.reads.Store(0)
	disk.bytes.Store(0)
	before, made := heap(), mallocs()
	l, g, held := open()
	atMost("allocations for 100 frames, to open the log", 100*(mallocs()-made)/frames, 5)
	if held != frames {
		t.Fatalf("%d frames, want %d", held, frames)
	}
	atMost("bytes in memory for each frame", (heap()-before)/frames, 48)
	atMost("reads to open the log", disk.reads.Load(), 100)
	atMost("percent of the log that is read to open it", 100*disk.bytes.Load()/size, 150)

	disk.reads.Store(0)
	disk.bytes.Store(0)
	made = mallocs()
	var f codec.Frame
	var err error
	read := func(got codec.Frame, failed error) { f, err = got, failed }
	for i := codec.Index(1); i <= frames; i++ {
		var ok bool
		if f, ok = g.Frame(i); !ok {
			g.ReadFrame(i, read)
			l.Pump()
		}
		if err != nil || f.Meta().First != i {
			t.Fatalf("index %d: %+v, %v", i, f.Meta(), err)
		}
	}
	atMost("allocations for each frame that is read", (mallocs()-made)/frames, 1)
	atMost("frames read at once: reads for 1000 of them", 1000*disk.reads.Load()/frames, 3)
	atMost("percent of the log that is read to read it", 100*disk.bytes.Load()/size, 110)

	g.Submit(&codec.LogWrite{Seq: frames + 1, Purge: &codec.LogBase{ID: codec.LogID{Leader: codec.LeaderID{Term: 1, Node: 7}, Index: frames}}})
	for l.Pump() {
	}
	atMost("frames that are known when all are purged", int64(l.catalog.groups[1].index.frames.Len()+g.held.frames.Len()+len(g.ahead.runs)), 0)
	mustClose(t, l)
}

func BenchmarkManyFrames(b *testing.B) {
	const frames = 1_000_000
	cfg := Config{Dir: filepath.Join(b.TempDir(), "node"), ClusterID: "bench", Node: 1, RecentBytesMax: 1}
	l, err := Open(cfg)
	if err != nil {
		b.Fatal(err)
	}
	a, submitted := newAwaiter(), uint64(0)
	g, _ := openGroup(b, l, 1, a.flushed)
	writeMany(b, func(w *codec.LogWrite) { submitted = w.Seq; g.Submit(w) }, func() {
		if err := a.wait(max(submitted, 10_000) - 10_000); err != nil {
			b.Fatal(err)
		}
	}, frames)
	mustClose(b, l)
	b.Run("open", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			l, err := Open(cfg)
			if err != nil {
				b.Fatal(err)
			}
			openGroup(b, l, 1, func(uint64, error) {})
			b.StopTimer()
			mustClose(b, l)
			b.StartTimer()
		}
	})
	b.Run("read", func(b *testing.B) {
		l, err := Open(cfg)
		if err != nil {
			b.Fatal(err)
		}
		defer mustClose(b, l)
		g, _ := openGroup(b, l, 1, func(uint64, error) {})
		b.ReportAllocs()
		for b.Loop() {
			readMany(b, g, frames)
		}
	})
}

func readMany(b *testing.B, g groupLog, frames codec.Index) {
	read := make(chan error, 1)
	for i := codec.Index(1); i <= frames; i++ {
		if _, ok := g.Frame(i); ok {
			continue
		}
		g.ReadFrame(i, func(_ codec.Frame, err error) { read <- err })
		if err := <-read; err != nil {
			b.Fatal(err)
		}
	}
}
