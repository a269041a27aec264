package main

import (
	"strings"
	"testing"

	"github.com/HdrHistogram/hdrhistogram-go"
)

func TestRunWithFaultsIsPublished(t *testing.T) {
	const output = `   1 s  kill the leader:     answers paused for 0.25 s;     300 transfers/s until all served, after 5.9 s
   2 s  kill the leader:     answers paused for 1.50 s;     500 transfers/s until all served, after 5.9 s
total: 900 transfers/s, p50 1.50 ms, p99 20.00 ms, max 30.00 ms
fixed rate: 100 transfers/s, p50 2.00 ms, p99 660.00 ms, max 900.00 ms; all 200 answered, and timed from when they were due
between the faults: 1000 transfers/s; the mean is 0.90 of that
  minute 1         [  19  115   97]    [1243  263  252]
`
	interval := func(microseconds, count int64) string {
		var log strings.Builder
		h := hdrhistogram.New(1, 1e6, 2)
		h.SetEndTimeMs(2000)
		if h.RecordValues(microseconds, count) != nil || hdrhistogram.NewHistogramLogWriter(&log).OutputIntervalHistogram(h) != nil {
			t.Fatal("no interval log")
		}
		return log.String()
	}
	log, rateLog := interval(5, 1e6), interval(2000, 190)+interval(660_000, 10)
	run, err := readFaults(output, log, rateLog)
	if err != nil {
		t.Fatal(err)
	}
	d := newData()
	d.add(ledgerFaults, run)
	text := faultsTable(d) + drawFaults(run) + waitsCell(d) + drawWaits(d)
	for _, want := range []string{
		"**900 transfers a second**, 0.90 of", "| A: kill the leader | 2 | 1.50 s | 400 |", "| memory | 115 |", "| disk | 1243 |",
		`points="780.0,144.0 "`, // at the right edge, and half a million
		"was sent | 900 | 1.5 ms | 20 ms |", "was due | 100 | 2 ms | 660 ms |", "(ledger-latency.svg)",
		"20 ms for its waiting clients; **660 ms** for a caller at a fixed rate",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
	if bins := d.histogram(ledgerFaults, fixedRate); bins.P99() < 600e3 || bins.P99() > 760e3 {
		t.Errorf("the histogram at a fixed rate has a p99 of %v µs, want about 660 ms", bins.P99())
	}
	for name, run := range map[string][3]string{
		"rates":                 {"audit failed", log, rateLog},
		"the fixed rate's line": {strings.ReplaceAll(output, fixedRateLine, ""), log, rateLog},
		"the fixed rate's log":  {output, log, ""},
	} {
		if _, err := readFaults(run[0], run[1], run[2]); err == nil {
			t.Errorf("a run without %s was accepted", name)
		}
	}
}
