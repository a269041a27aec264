package safety

import (
	"runtime"
	"testing"

	"github.com/millrace/millrace/engine"
)

// What it costs to check a run. The metric heap-B/op is what the history itself takes, for each
// operation.
func BenchmarkAppends(b *testing.B) {
	const appends, clients = 10_000_000, 64
	before := heap()
	h, states := new(History), []State{{Node: 1}, {}, {}}
	recorders := make([]*Recorder, clients)
	for i := range recorders {
		recorders[i] = h.Recorder()
	}
	for i := range uint64(appends) {
		r := recorders[i%clients]
		states[0].List = append(states[0].List, r.Next())
		r.Append(Append{Place: uint32(i) + 1, Fate: engine.FateDone})
	}
	size := float64(heap()-before)/appends - 8
	states[1], states[2] = states[0], states[0]
	for b.Loop() {
		if v := h.Check(states); !v.OK() {
			b.Fatal(v)
		}
	}
	b.ReportMetric(size, "heap-B/append")
}

func heap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
