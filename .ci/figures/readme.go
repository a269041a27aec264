package main

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// readmeBlocks have no footnotes. Performance has the same sets, with their commits and the legend.
var readmeBlocks = []string{"readme-speed", "headline", "histograms"}

// marksInWords replaces the marks of figures where there is no legend.
var marksInWords = strings.NewReplacer(disturbedMark+pausedMark, " (noisy)", disturbedMark, " (noisy)", pausedMark, " (noisy)")

// The sustained set is a row of million, for ten minutes and with the defaults of the engine and of
// Go.
const (
	sustained        = "sustained"
	sustainedCommand = "run durable --clients 64 --inflight 1 --batch 256 --payload 16 --gogc 100 --stages off --duration 10m"
	// withDefaults builds the suite without its own settings for the log.
	withDefaults = "env GOFLAGS=-tags=defaults "
)

func readmeSpeed(d *data) string {
	t := newTable("durable writes", "per second", "p99", "measured for")
	row := func(title, set, own, length string) {
		if rounds := len(d.sample(set, own, rate).values); rounds > 1 {
			length = fmt.Sprint(rounds, " × ", length)
		}
		t.row(title, d.count(set, own), d.time(set, own, p99), length)
	}
	row("1 client, one write at a time", "libraries", label(millrace, 1), "1 s")
	row("256 clients, each one write at a time", "libraries", label(millrace, 256), "1 s")
	row("64 clients, batches of 256", "million", "durable, batches of 128-byte writes", "2 s")
	row("batches of 16-byte writes", "million", "durable, batches of 16-byte writes", "2 s")
	row("the same with tidwall/wal and gnet", "million", "durable, batches of 16-byte writes, tidwall/wal and gnet", "2 s")
	row("batches of 16-byte writes into a map of 100,000 keys, with the default `GOGC`", "million", "durable, batches of 16-byte writes, map of 100,000 keys", "2 s")
	row("**batches of 16-byte writes, with default settings and `GOGC`**", sustained, millrace, "**10 min**")
	t.row("**transfers of the [gRPC ledger](examples/ledger/README.md)** in requests of 1,024, with the same defaults, "+
		"[while nodes are killed, frozen and overloaded](docs/performance.md#ten-minutes-of-faults)",
		d.count(ledgerFaults, wholeRun), waitsCell(d), "**10 min**")
	return fmt.Sprintf("Three nodes shared one virtual machine and disk: %s. Figures of several rounds are medians.\n\n%s",
		strings.Join(d.machines(d.used), machinesJoint), t)
}

// putMinutes records the slowest and the fastest minute of a long round, its longest write and its
// memory.
func (s series) putMinutes(round int, r *result.Result) {
	var rates []float64
	from := 0.0
	for minute := range slices.Chunk(r.Series, 60) { // a long run has an interval for each second
		var writes uint64
		for _, second := range minute {
			writes += second.Ops
		}
		to := minute[len(minute)-1].End
		rates = append(rates, math.Floor(float64(writes)/(to-from)))
		from = to
	}
	s.put("slowest_minute", round, slices.Min(rates))
	s.put("fastest_minute", round, slices.Max(rates))
	s.put("max", round, r.Latency.Max)
	s.put("memory_mib", round, float64(r.MaxRSS>>20))
}

func sustainedTable(d *data) string {
	t := newTable("writes per second", "slowest minute", "fastest minute", "p50", "p99", "longest write", "peak memory of all nodes")
	number := func(figure string) string { return d.number(sustained, millrace, figure) }
	latency := func(figure string) string { return d.time(sustained, millrace, figure) }
	t.row(number(rate), number("slowest_minute"), number("fastest_minute"), latency(p50), latency(p99), latency("max"), number("memory_mib")+" MiB")
	return t.String()
}
