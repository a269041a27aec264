package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

func TestRunWithFaultsIsPublished(t *testing.T) {
	const output = `   1 s  kill the leader:     answers paused for 0.25 s;     300 transfers/s until all served, after 5.9 s
   2 s  kill the leader:     answers paused for 1.50 s;     500 transfers/s until all served, after 5.9 s
total: 900 transfers/s, p50 1.50 ms, p99 20.00 ms, max 30.00 ms
fixed rate: 100 transfers/s, p50 2.00 ms, p99 660.00 ms, max 900.00 ms; all 200 answered, and timed from when they were due
between the faults: 1000 transfers/s; the mean is 0.90 of that
  minute 1         [  19  115   97]    [1243  263  252]
`
	interval := func(second, microseconds, count int64) string {
		h := hdrhistogram.New(1, 1e6, 2)
		if err := h.RecordValues(microseconds, count); err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("%d.000,2.000,0.000,%s\n", second, result.Encode(h))
	}
	file := func(text string) string {
		name := filepath.Join(t.TempDir(), "a.hlog")
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return name
	}
	log := file(interval(0, 5, 1e6) + "# fault: at 1.000 s for 0.500 s: kill the leader\n" + interval(2, 5, 5e5))
	rateLog := file(interval(0, 2000, 190) + interval(2, 660_000, 10))
	run, err := readFaults(output, log, rateLog)
	if err != nil {
		t.Fatal(err)
	}
	d := newData()
	d.add(ledgerFaults, run)
	text := faultsTable(d) + drawFaults(run) + waitsCell(d) + drawWaits(d)
	for _, want := range []string{
		"**900 transfers a second**, 0.90 of", "| 1: kill the leader | 2 | 1.50 s | 400 |", "| memory | 115 |", "| disk | 1243 |",
		">1: kill the leader<", `class="fault" x="242.0" y="95" width="90.0"`, // from 1 s to 1.5 s of 4 s
		`d="M422.0 95.0h0L782.0 170.0"`, // 500,000 a second, and then half of that
		">caller at a fixed rate<", ">100 ms<",
		"was sent | 900 | 1.5 ms | 20 ms |", "was due | 100 | 2 ms | 660 ms |", "(ledger-latency.svg)",
		"20 ms for its waiting clients; **660 ms** for a caller at a fixed rate",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
	for picture, blue := range map[string]string{
		drawFaults(run): `(?s)\.line1\{stroke:#0b62c4\}.*class="line1"[^>]*>\n<text[^>]*>caller at a fixed rate<`,
		drawWaits(d):    `(?s)\.own\{fill:#0b62c4\}.*>waiting clients<.*>fixed rate<.*class="other".*class="own"`,
	} {
		if !regexp.MustCompile(blue).MatchString(picture) {
			t.Errorf("want the caller at a fixed rate in blue:\n%s", picture)
		}
	}
	if bins := d.histogram(ledgerFaults, fixedRate); bins.P99() < 600e3 || bins.P99() > 760e3 {
		t.Errorf("the histogram at a fixed rate has a p99 of %v µs, want about 660 ms", bins.P99())
	}
	for name, run := range map[string][3]string{
		"rates":                 {"audit failed", log, rateLog},
		"the fixed rate's line": {strings.ReplaceAll(output, fixedRateLine, ""), log, rateLog},
		"the fixed rate's log":  {output, log, file("")},
		"a fault's time":        {output, file(interval(0, 5, 1) + "# fault: kill the leader\n"), rateLog},
	} {
		if _, err := readFaults(run[0], run[1], run[2]); err == nil {
			t.Errorf("a run without %s was accepted", name)
		}
	}
}
