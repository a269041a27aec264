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
between the faults: 1000 transfers/s; the mean is 0.90 of that
  minute 1         [  19  115   97]    [1243  263  252]
`
	var log strings.Builder
	h := hdrhistogram.New(1, 1000, 2)
	h.SetEndTimeMs(2000)
	if h.RecordValues(5, 1e6) != nil || hdrhistogram.NewHistogramLogWriter(&log).OutputIntervalHistogram(h) != nil {
		t.Fatal("no interval log")
	}
	run, err := readFaults(output, log.String())
	if err != nil {
		t.Fatal(err)
	}
	d := newData()
	d.add(ledgerFaults, run)
	text := faultsTable(d) + drawFaults(run)
	for _, want := range []string{
		"**900 transfers a second**, 0.90 of", "| A: kill the leader | 2 | 1.50 s | 400 |", "| memory | 115 |", "| disk | 1243 |",
		`points="780.0,144.0 "`, // at the right edge, and half a million
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
	if _, err := readFaults("audit failed", ""); err == nil {
		t.Error("output without rates was accepted")
	}
}
