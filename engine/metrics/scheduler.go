package metrics

import (
	"math"
	"runtime/metrics"

	"github.com/prometheus/client_golang/prometheus"
)

// schedulerLatencies is the runtime's histogram of how long goroutines were runnable before they
// ran. The runtime always keeps it, from one in eight such waits.
const schedulerLatencies = "/sched/latencies:seconds"

// schedulerLatency returns the scheduler's latency in this process, since it started.
//
// Prometheus's collector for Go can export the same histogram. This copy has the labels of a node,
// so that its alert needs no other collector, and doesn't fire for other programs.
func schedulerLatency(desc *prometheus.Desc) prometheus.Metric {
	sample := []metrics.Sample{{Name: schedulerLatencies}}
	metrics.Read(sample)
	count, sum, cumulative := rebucket(sample[0].Value.Float64Histogram())
	return prometheus.MustNewConstHistogram(desc, count, sum, cumulative)
}

// rebucket converts a histogram of the runtime to the bounds in [buckets]. The runtime's buckets
// are up to a quarter wide and it keeps no sum, so each value counts as the middle of its bucket.
func rebucket(h *metrics.Float64Histogram) (count uint64, sum float64, cumulative map[float64]uint64) {
	cumulative = make(map[float64]uint64, len(buckets))
	for i, n := range h.Counts {
		low, high := max(h.Buckets[i], 0), h.Buckets[i+1]
		if math.IsInf(high, 1) {
			high = low
		}
		middle := (low + high) / 2
		count += n
		sum += float64(n) * middle
		for _, bound := range buckets {
			if middle <= bound {
				cumulative[bound] += n
			}
		}
	}
	return count, sum, cumulative
}
