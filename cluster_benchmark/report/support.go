package report

import "github.com/millrace/millrace/cluster_benchmark/result"

// requestsIn returns the number of requests behind some of a result's writes. The writes of a batch
// share one latency, so together they are one sample.
func requestsIn(r *result.Result, writes float64) float64 { return writes / float64(max(1, r.Batch)) }

// supports reports whether some samples have at least one above a percentile. With fewer, the
// percentile is just the maximum. slower is the share above it, such as 0.01 for p99.
func supports(samples, slower float64) bool { return slower*samples >= 1-1e-6 }

// isDrawn reports whether a group's rounds have enough requests for a chart to show a percentile of
// their writes.
func (f *Figure) isDrawn(g *result.Group) bool {
	if first := &g.Rounds[0]; !first.Imported() && !supports(requestsIn(first, g.Value(f.ops)), f.slower) {
		return false
	}
	return f.isReached(g)
}
