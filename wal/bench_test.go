package wal

import (
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// BenchmarkSubmitFlush writes frames of three sizes, with 1 and with 16 in flight. It also reports
// the number of frames per sync.
func BenchmarkSubmitFlush(b *testing.B) {
	for _, form := range []string{"tidwall", "direct", "memory"} {
		for _, size := range []int{1 << 10, 16 << 10, 256 << 10} {
			for _, queued := range []int{1, 16} {
				b.Run(fmt.Sprintf("form=%s/frame=%dKiB/queued=%d", form, size>>10, queued), func(b *testing.B) {
					benchmarkSubmitFlush(b, form, size, queued)
				})
			}
		}
	}
}

func benchmarkSubmitFlush(b *testing.B, form string, size, queued int) {
	cfg := Config{Dir: filepath.Join(b.TempDir(), "node"), ClusterID: "bench", Node: 1, RecentBytesMax: 1 << 20}
	var l nodeLog
	var err error
	if form == "memory" {
		l = NewMemory()
	} else {
		cfg.Backend = Backend(form)
		l, err = Open(cfg)
	}
	if err != nil {
		b.Fatal(err)
	}
	a := newAwaiter()
	g, _ := openGroup(b, l, 1, a.flushed)
	data := make([]byte, size)
	b.SetBytes(int64(size))
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		f := makeFrame(b, 1, codec.LeaderID{Term: 1, Node: 1}, codec.Index(i)+1, codec.EntryNormal, data)
		g.Submit(&codec.LogWrite{Seq: uint64(i) + 1, Frame: f})
		if i >= queued {
			if err := a.wait(uint64(i + 1 - queued)); err != nil {
				b.Fatal(err)
			}
		}
	}
	if err := a.wait(uint64(b.N)); err != nil {
		b.Fatal(err)
	}
	b.StopTimer()
	if l, ok := l.(*Log); ok {
		s := l.Stats()
		b.ReportMetric(float64(s.Records)/float64(s.Batches), "records/sync")
	}
	mustClose(b, l)
}

func BenchmarkColdRead(b *testing.B) {
	l, err := Open(Config{Dir: filepath.Join(b.TempDir(), "node"), ClusterID: "bench", Node: 1, RecentBytesMax: 1})
	if err != nil {
		b.Fatal(err)
	}
	defer mustClose(b, l)
	d, _ := drive(b, l, 1)
	const frames = 1000
	for range frames {
		d.append(1, 16<<10)
	}
	d.must(d.seq)
	d.must(d.append(1, 1))
	b.SetBytes(16 << 10)
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		if _, err := d.read(codec.Index(i%frames) + 1); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkCommitLatency reports three percentiles of the commit latency: without space
// reclamation, with purges that free whole segments, and with a lagging group whose frames, an
// eighth of the data, are moved again and again.
func BenchmarkCommitLatency(b *testing.B) {
	for _, reclaim := range []string{"none", "purge", "lagging"} {
		for _, size := range []int{1 << 10, 16 << 10} {
			b.Run(fmt.Sprintf("reclaim=%s/frame=%dKiB", reclaim, size>>10), func(b *testing.B) { benchmarkCommitLatency(b, reclaim, size) })
		}
	}
}

func benchmarkCommitLatency(b *testing.B, reclaim string, size int) {
	l, err := Open(Config{Dir: filepath.Join(b.TempDir(), "node"), ClusterID: "bench", Node: 1, RecentBytesMax: 1 << 20})
	if err != nil {
		b.Fatal(err)
	}
	leader, data := codec.LeaderID{Term: 1, Node: 1}, make([]byte, size)
	if reclaim == "lagging" {
		d, _ := drive(b, l, 2)
		for range 512 {
			d.append(1, 16<<10)
		}
		d.must(d.seq)
	}
	a := newAwaiter()
	g, _ := openGroup(b, l, 1, a.flushed)
	latencies := make([]time.Duration, 0, b.N)
	b.ResetTimer()
	for i := range b.N {
		w := codec.LogWrite{Seq: uint64(i) + 1, Frame: makeFrame(b, 1, leader, codec.Index(i)+1, codec.EntryNormal, data)}
		if reclaim != "none" && i%256 == 255 {
			w.Purge = &codec.LogBase{ID: codec.LogID{Leader: leader, Index: codec.Index(i) - 64}}
		}
		start := time.Now()
		g.Submit(&w)
		if err := a.wait(w.Seq); err != nil {
			b.Fatal(err)
		}
		latencies = append(latencies, time.Since(start))
	}
	b.StopTimer()
	slices.Sort(latencies)
	for name, q := range map[string]float64{"p50-us": 0.5, "p99-us": 0.99, "p99.9-us": 0.999} {
		b.ReportMetric(float64(latencies[int(q*float64(b.N-1))].Nanoseconds())/1000, name)
	}
	s := l.Stats()
	b.ReportMetric(float64(s.ReclaimedSegments), "files-gone")
	b.ReportMetric(float64(s.MovedBytes)/float64(s.BytesWritten), "moved/written")
	mustClose(b, l)
}

// BenchmarkRecord encodes and decodes a record with a frame of 16 KiB.
func BenchmarkRecord(b *testing.B) {
	f := makeFrame(b, 1, codec.LeaderID{Term: 1, Node: 1}, 1, codec.EntryNormal, make([]byte, 16<<10))
	const log = 7
	var batch batch
	h := header{kind: kindFrame, log: log, previous: log, seq: 1}
	batch.add(&h, f.Bytes(), f.Checksum())
	src := slices.Clone(batch.bytes)
	b.Run("add", func(b *testing.B) {
		b.SetBytes(int64(len(src)))
		b.ReportAllocs()
		for b.Loop() {
			batch.reset(1)
			batch.add(&h, f.Bytes(), f.Checksum())
		}
	})
	b.Run("read", func(b *testing.B) {
		b.SetBytes(int64(len(src)))
		b.ReportAllocs()
		for b.Loop() {
			if _, err := readRecord(src, log); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// BenchmarkOpen opens a log of 16 MiB that needs no repair.
func BenchmarkOpen(b *testing.B) {
	cfg := Config{Dir: filepath.Join(b.TempDir(), "node"), ClusterID: "bench", Node: 1, RecentBytesMax: 1}
	l, err := Open(cfg)
	if err != nil {
		b.Fatal(err)
	}
	d, _ := drive(b, l, 1)
	const frames, size = 1024, 16 << 10
	for range frames {
		d.append(1, size)
	}
	d.must(d.seq)
	mustClose(b, l)
	b.SetBytes(frames * size)
	b.ReportAllocs()
	for b.Loop() {
		if l, err = Open(cfg); err != nil {
			b.Fatal(err)
		}
		b.StopTimer()
		mustClose(b, l)
		b.StartTimer()
	}
}

// BenchmarkNewSegment reports the median time of a usual batch, and how many times as long the
// batches take that end and begin a segment. All files are reused ones.
func BenchmarkNewSegment(b *testing.B) {
	for _, mode := range []WriteMode{WritesBuffered, WritesDirect} {
		for _, size := range []int{4 << 10, 36 << 10} {
			b.Run(fmt.Sprintf("writes=%s/frame=%dKiB", mode, size>>10), func(b *testing.B) { benchmarkNewSegment(b, mode, size) })
		}
	}
}

func benchmarkNewSegment(b *testing.B, mode WriteMode, size int) {
	const segmentBytes = 1 << 20
	l, err := Open(Config{
		Dir: filepath.Join(b.TempDir(), "node"), ClusterID: "bench", Node: 1, Writes: mode,
		SegmentBytes: segmentBytes, PreparedBytes: 16 * segmentBytes,
	})
	if err != nil {
		b.Fatal(err)
	}
	defer mustClose(b, l)
	leader, data := codec.LeaderID{Term: 1, Node: 1}, make([]byte, size)
	a := newAwaiter()
	g, _ := openGroup(b, l, 1, a.flushed)
	var segment uint64
	var all, ending, beginning []time.Duration
	for i := codec.Index(1); b.Loop(); i++ {
		w := codec.LogWrite{Seq: uint64(i), Frame: makeFrame(b, 1, leader, i, codec.EntryNormal, data), Commit: i - 1}
		if int(i)%(8*segmentBytes/size) == 0 {
			w.Purge = &codec.LogBase{ID: codec.LogID{Leader: leader, Index: i - 1}}
		}
		start := time.Now()
		g.Submit(&w)
		if err := a.wait(w.Seq); err != nil {
			b.Fatal(err)
		}
		all = append(all, time.Since(start))
		before := segment
		if segment = l.catalog.segmentOfLast(); len(all) > 1 && segment > before {
			n := len(all)
			ending, beginning = append(ending, all[n-2]), append(beginning, all[n-1])
		}
	}
	if len(beginning) == 0 {
		return
	}
	median := func(d []time.Duration) float64 { return float64(slices.Sorted(slices.Values(d))[len(d)/2]) }
	b.ReportMetric(median(all)/1000, "usual-us")
	b.ReportMetric(median(ending)/median(all), "ending/usual")
	b.ReportMetric(median(beginning)/median(all), "beginning/usual")
}

// segmentOfLast returns the first record of the segment that holds the last one.
func (c *catalog) segmentOfLast() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.newest().first
}

// BenchmarkReadBack reads 128 MiB that were just written, as a restart and a follower that catches
// up do. After direct writes they are not in the page cache.
func BenchmarkReadBack(b *testing.B) {
	const frames, size = 8192, 16 << 10
	for _, reader := range []string{"restart", "follower"} {
		for _, mode := range []WriteMode{WritesBuffered, WritesDirect} {
			b.Run(fmt.Sprintf("reader=%s/writes=%s", reader, mode), func(b *testing.B) {
				b.SetBytes(frames * size)
				for b.Loop() {
					b.StopTimer()
					cfg := Config{Dir: filepath.Join(b.TempDir(), "node"), ClusterID: "bench", Node: 1, RecentBytesMax: 1, Writes: mode}
					l, err := Open(cfg)
					if err != nil {
						b.Fatal(err)
					}
					d, _ := drive(b, l, 1)
					for range frames {
						d.append(1, size)
					}
					d.must(d.seq)
					if reader == "restart" {
						mustClose(b, l)
					}
					b.StartTimer()
					if reader == "restart" {
						if l, err = Open(cfg); err != nil {
							b.Fatal(err)
						}
						d, _ = drive(b, l, 1)
					}
					for i := range codec.Index(frames) {
						if _, err := d.read(i + 1); err != nil {
							b.Fatal(err)
						}
					}
					b.StopTimer()
					mustClose(b, l)
					b.StartTimer()
				}
			})
		}
	}
}

// BenchmarkBesideBusyProcessors writes two frames at a time while a goroutine computes on each of
// Go's processors, for as long as a slice, and then yields. Without a slice they never yield.
func BenchmarkBesideBusyProcessors(b *testing.B) {
	for _, slice := range []time.Duration{50 * time.Microsecond, time.Millisecond, 0} {
		for _, mode := range []WriteMode{WritesDirect, WritesBuffered, WritesNoIOUring} {
			b.Run(fmt.Sprintf("slice=%v/writes=%s", slice, mode), func(b *testing.B) {
				l, err := Open(Config{Dir: filepath.Join(b.TempDir(), "node"), ClusterID: "bench", Node: 1, Writes: mode})
				if err != nil {
					b.Fatal(err)
				}
				defer mustClose(b, l)
				var computing sync.WaitGroup
				var stop atomic.Bool
				defer computing.Wait()
				defer stop.Store(true)
				for range runtime.GOMAXPROCS(0) {
					computing.Go(func() { compute(slice, &stop) })
				}
				d, _ := drive(b, l, 1)
				for b.Loop() {
					d.append(1, 1<<10)
					d.must(d.append(1, 1<<10))
				}
			})
		}
	}
}

func compute(slice time.Duration, stop *atomic.Bool) {
	for began := time.Now(); !stop.Load(); {
		if slice > 0 && time.Since(began) >= slice {
			runtime.Gosched()
			began = time.Now()
		}
	}
}
