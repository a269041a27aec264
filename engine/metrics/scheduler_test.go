package metrics

import (
	"math"
	"runtime"
	"runtime/metrics"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func TestRebucket(t *testing.T) {
	count, sum, cumulative := rebucket(&metrics.Float64Histogram{
		Buckets: []float64{math.Inf(-1), 0, .008, .011, .013, 20, math.Inf(1)},
		Counts:  []uint64{1, 1000, 100, 10, 0, 2},
	})
	if want := 1000*.004 + 100*.0095 + 10*.012 + 2*20; count != 1113 || !(math.Abs(sum-want) < 1e-9) {
		t.Errorf("%d values with the sum %v, want 1113 and %v", count, sum, want)
	}
	for bound, want := range map[float64]uint64{.00001: 1, .0025: 1, .005: 1001, .01: 1101, .025: 1111, 10: 1111} {
		if got, has := cumulative[bound]; !has || got != want {
			t.Errorf("%d values up to %v s, want %d", got, bound, want)
		}
	}
}

// TestSchedulerLatency: goroutines that wait behind one that computes appear above the alert's
// threshold.
func TestSchedulerLatency(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	openHost(t, registry, 1, 0)
	late := func() uint64 {
		h := gather(t, registry)["millrace_scheduler_latency_seconds"].GetMetric()[0].GetHistogram()
		for _, b := range h.GetBucket() {
			if b.GetUpperBound() == .01 {
				return h.GetSampleCount() - b.GetCumulativeCount()
			}
		}
		t.Fatalf("no bucket ends at 10 ms: %v", h)
		return 0
	}
	before := late()

	// The runtime samples one in eight of a goroutine's waits. Each of these goroutines waits
	// eight times for the others, which keep the only processor for 16 ms or more altogether.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const goroutines, turns, turn = 17, 9, time.Millisecond
	var computing sync.WaitGroup
	for range goroutines {
		computing.Go(func() {
			for range turns {
				for began := time.Now(); time.Since(began) < turn; {
				}
				runtime.Gosched()
			}
		})
	}
	computing.Wait()
	if n := late() - before; n < goroutines/4 {
		t.Errorf("%d waits of more than 10 ms were sampled, want about %d", n, goroutines)
	}
}
