package snapshots

import (
	"cmp"
	"fmt"
	"math"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/testenv"
)

var keptMegabytes = testenv.MeasuringFlag("kept.mb", "megabytes of log in BenchmarkKeptLog; 0: 50")

// BenchmarkKeptLog measures what the log behind a snapshot adds to a leader's live heap and to its
// Open, with the full frames of a busy leader and with small ones. The files are in the page cache
// if they fit. Keep stands in for an absent member, since the same log remains.
//
//	go test ./engine/tests/snapshots -run '^$' -bench KeptLog -benchtime 3x -kept.mb 5000
func BenchmarkKeptLog(b *testing.B) {
	for _, frameBytes := range []int{128 << 10, 1 << 10} {
		b.Run(fmt.Sprintf("frame=%dKiB", frameBytes>>10), func(b *testing.B) { measureKeptLog(b, frameBytes) })
	}
}

func measureKeptLog(b *testing.B, frameBytes int) {
	check := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}
	cfg := engine.Config{
		ClusterID: "kept", NodeID: 1, Dir: testenv.DiskDir(b), Listen: loopback.Address(b), FrameBytesMax: frameBytes,
		Keep: engine.LogKeep{Entries: math.MaxInt32, Bytes: 1 << 50},
	}
	state := &hollow{estimate: func() int64 { return 0 }}
	state.last.Store(new(engine.LogID))
	node, err := engine.Open(cfg, state)
	check(err)
	defer func() { node.Close() }()
	reopen := func() time.Duration {
		check(node.Close())
		began := time.Now()
		opened, err := engine.Open(cfg, state)
		took := time.Since(began)
		check(err)
		node = opened
		check(testbed.Err(node.WaitLeader(b.Context())))
		return took
	}
	check(node.Initialize(b.Context(), engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})))
	emptyOpen, emptyHeap := reopen(), liveMegabytes()

	writeFrames(b, node, int(int64(cmp.Or(*keptMegabytes, 50))*1e6/int64(frameBytes)), frameBytes)
	check(testbed.Err(node.Trigger().Snapshot(b.Context())))
	runningHeap := liveMegabytes()
	var opening time.Duration
	for b.Loop() {
		opening += reopen()
	}
	if purged := node.Metrics().Purged; purged.Index > 0 {
		b.Fatalf("the log was purged up to %v", purged)
	}
	b.ReportMetric(0, "ns/op") // it would include Close and the election
	b.ReportMetric(opening.Seconds()/float64(b.N)-emptyOpen.Seconds(), "open-s")
	b.ReportMetric(runningHeap-emptyHeap, "running-heap-MB") // includes the buffers of any busy node
	b.ReportMetric(liveMegabytes()-emptyHeap, "reopened-heap-MB")
}

// writeFrames writes entries that each fill a frame, many at once so that they share syncs.
func writeFrames(b *testing.B, node *engine.Raft, frames, frameBytes int) {
	var writers sync.WaitGroup
	data, count := make([]byte, frameBytes), (2<<20)/frameBytes
	for first := range count {
		writers.Go(func() {
			for i := first; i < frames; i += count {
				if _, err := node.Propose(b.Context(), data); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	writers.Wait()
}

func liveMegabytes() float64 {
	runtime.GC()
	runtime.GC() // the second one empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / 1e6
}
