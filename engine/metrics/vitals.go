package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/engine"
)

// source is a node or a host.
type source interface {
	EventTotals() map[engine.EventKind]engine.EventTotal
	FreeSpace() engine.FreeSpace
}

// vitals collects the series that need no answer from a loop, so they exist even for a node that
// hangs or has stopped. The zero value has no series.
//
// Owner: the collector, under its lock.
type vitals struct {
	source  source
	started time.Time
	pending chan engine.FreeSpace // gets the result of a call that outlasted its collection; nil without one
}

func newVitals(s source) vitals { return vitals{source: s, started: time.Now()} }

func (v *vitals) collect(to chan<- prometheus.Metric, shown *shownProcess) {
	if v.source == nil {
		return
	}
	to <- prometheus.MustNewConstMetric(shown.started, prometheus.GaugeValue, unixSeconds(v.started))
	to <- schedulerLatency(shown.scheduler)
	for kind, total := range v.source.EventTotals() {
		to <- prometheus.MustNewConstMetric(shown.event, prometheus.CounterValue, float64(total.Count), kind.String())
		if !total.Latest.IsZero() {
			to <- prometheus.MustNewConstMetric(shown.lastEvent, prometheus.GaugeValue, unixSeconds(total.Latest), kind.String())
		}
	}
	free, answered := v.askFreeSpace()
	for volume, bytes := range map[string]int64{"log": free.LogBytes, "snapshots": free.SnapshotBytes} {
		if answered && bytes >= 0 {
			to <- prometheus.MustNewConstMetric(shown.free, prometheus.GaugeValue, float64(bytes), volume)
		}
	}
}

// askFreeSpace returns the free space, or false if the disk doesn't answer in time. At most one
// call is in progress, so a disk that hangs costs one goroutine and delays one collection.
func (v *vitals) askFreeSpace() (free engine.FreeSpace, answered bool) {
	if v.pending != nil && len(v.pending) == 0 {
		return free, false
	}
	if v.pending == nil {
		answer, source := make(chan engine.FreeSpace, 1), v.source
		// Goroutine: asks for the free space, one at a time; ends when the operating system
		// answers.
		go func() { answer <- source.FreeSpace() }() // ends when the system call returns, which nothing can hasten
		v.pending = answer
	}
	select {
	case free = <-v.pending:
		v.pending = nil
		return free, true
	case <-time.After(answerTimeout):
		return free, false
	}
}

func unixSeconds(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }
