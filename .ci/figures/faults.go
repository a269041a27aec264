package main

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/report"
)

// The ledger under faults is a single long run. So apart from wholeRun and fixedRate, its series
// have a value for each second, minute or fault instead of each round.
const (
	ledgerFaults  = "ledger-faults"
	faultsCommand = ledgerCommand + " -faults -rate 100 -duration 10m"
	faultsPicture = "docs/ledger-faults.svg"
	// waitsPicture has the histograms of the waiting clients and of the caller at a fixed rate.
	waitsPicture = "docs/ledger-latency.svg"

	wholeRun, bySecond, byMinute = "whole run", "seconds", "minutes"
	// fixedRate labels the caller that doesn't wait for answers. All other series are of the waiting clients.
	fixedRate = "fixed rate"
)

var faultNames = []string{"kill the leader", "freeze a follower", "freeze the leader", "restart all in turn", "kill all three", "triple the load"}

var (
	faultLine  = regexp.MustCompile(`(\d+) s  ([a-z ]+): +answers paused for (\S+) s; +(\d+) transfers/s`)
	minuteLine = regexp.MustCompile(`minute \d+ +\[([\d ]+)\] +\[([\d ]+)\]`)
	calmLine   = regexp.MustCompile(`between the faults: (\d+) `)
)

func measureFaults(command string) (map[string]series, error) {
	dir, err := os.MkdirTemp("", "figures-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	logFile, rateLogFile := filepath.Join(dir, "ledger.hlog"), filepath.Join(dir, "ledger-rate.hlog")
	words := append(strings.Fields(command), "-hgrm", os.DevNull, "-hlog", logFile, "-rate-hlog", rateLogFile)
	said, err := exec.Command(words[0], words[1:]...).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", command, err, said)
	}
	log, err := os.ReadFile(logFile)
	if err != nil {
		return nil, err
	}
	rateLog, err := os.ReadFile(rateLogFile)
	if err != nil {
		return nil, err
	}
	return readFaults(string(said), string(log), string(rateLog))
}

// readFaults takes the demo's output and the interval logs of its waiting clients and of its
// caller at a fixed rate.
func readFaults(output, log, rateLog string) (map[string]series, error) {
	total, err := readLedger(output, totalLine)
	calm := calmLine.FindStringSubmatch(output)
	if err != nil || calm == nil {
		return nil, fmt.Errorf("the ledger printed no rates: %s", output)
	}
	paced, err := readLedger(output, fixedRateLine)
	if err != nil {
		return nil, err
	}
	all := map[string]series{}
	record(all, wholeRun, 1, &total)
	record(all, fixedRate, 1, &paced)
	add := func(label, figure string, value float64) {
		if all[label] == nil {
			all[label] = series{}
		}
		all[label][figure] = append(all[label][figure], value)
	}
	add(wholeRun, "calm", largest(calm[1]))
	for _, m := range faultLine.FindAllStringSubmatch(output, -1) {
		add(m[2], "at_s", largest(m[1]))
		add(m[2], "pause_s", largest(m[3]))
		add(m[2], rate, largest(m[4]))
	}
	for _, m := range minuteLine.FindAllStringSubmatch(output, -1) {
		add(byMinute, "memory_mib", largest(m[1]))
		add(byMinute, "disk_mib", largest(m[2]))
	}
	seconds, err := readIntervals(log)
	if err != nil {
		return nil, err
	}
	for _, h := range seconds {
		add(bySecond, "at_s", float64(h.EndTimeMs())/1e3)
		add(bySecond, rate, math.Round(1e3*float64(h.TotalCount())/float64(max(1, h.EndTimeMs()-h.StartTimeMs()))))
	}
	pacedSeconds, err := readIntervals(rateLog)
	if err != nil {
		return nil, err
	}
	all[wholeRun].putHistogram(1, sumInNanoseconds(seconds))
	all[fixedRate].putHistogram(1, sumInNanoseconds(pacedSeconds))
	return all, nil
}

func readIntervals(log string) (all []*hdrhistogram.Histogram, err error) {
	for intervals := hdrhistogram.NewHistogramLogReader(strings.NewReader(log)); ; {
		h, err := intervals.NextIntervalHistogram()
		switch {
		case err != nil:
			return nil, err
		case h != nil:
			all = append(all, h)
		case len(all) == 0:
			return nil, fmt.Errorf("the ledger's log has no interval: %q", log)
		default:
			return all, nil
		}
	}
}

// sumInNanoseconds adds up the demo's intervals, which are in microseconds.
func sumInNanoseconds(intervals []*hdrhistogram.Histogram) *hdrhistogram.Histogram {
	sum := hdrhistogram.New(1, (2 * time.Hour).Nanoseconds(), 3) // the demo records up to an hour
	for _, h := range intervals {
		for _, bar := range h.Distribution() {
			sum.RecordValues(1000*bar.To, bar.Count)
		}
	}
	return sum
}

// largest returns the largest of the numbers in a text.
func largest(numbers string) (most float64) {
	for _, word := range strings.Fields(numbers) {
		if v, err := strconv.ParseFloat(word, 64); err == nil {
			most = max(most, v)
		}
	}
	return most
}

func faultsTable(d *data) string {
	if d.series(ledgerFaults, wholeRun) == nil {
		return ""
	}
	t := newTable("fault", "times", "longest pause", "transfers per second until all nodes serve, median")
	for i, name := range faultNames {
		if pauses := d.series(ledgerFaults, name)["pause_s"]; len(pauses) > 0 {
			t.row(fmt.Sprintf("%c: %s", 'A'+i, name), fmt.Sprint(len(pauses)), fmt.Sprintf("%.2f s", slices.Max(pauses)), d.count(ledgerFaults, name))
		}
	}
	minutes, titles := d.series(ledgerFaults, byMinute), []string{"largest node, peak MiB in minute"}
	for i := range minutes.length() {
		titles = append(titles, fmt.Sprint(i+1))
	}
	peaks := newTable(titles...)
	for _, what := range []string{"memory", "disk"} {
		across(peaks, what, minutes[what+"_mib"], func(v float64) string { return fmt.Sprint(v) })
	}
	return fmt.Sprintf("The mean was **%s transfers a second**, %.2f of the rate between the faults. The audit passed.\n\n%s\n"+
		"![The ledger's rate in each second, with a letter for each fault](%s)\n\n%s\n%s",
		d.count(ledgerFaults, wholeRun), d.median(ledgerFaults, wholeRun, rate)/d.median(ledgerFaults, wholeRun, "calm"),
		waitsTable(d), filepath.Base(faultsPicture), t, peaks)
}

// waitsTable has the latencies of both kinds of caller, and their picture.
func waitsTable(d *data) string {
	t := newTable("latency", "transfers per second", "p50", "p99")
	row := func(title, own string) {
		t.row(title, d.count(ledgerFaults, own), d.time(ledgerFaults, own, p50), d.time(ledgerFaults, own, p99))
	}
	const paced = "**a caller at a fixed rate**, from when each transfer was due"
	row("64 waiting clients, from when each request was sent", wholeRun)
	if d.awaits(ledgerFaults, fixedRate) {
		t.row(paced, awaited, "", "")
		return t.String()
	}
	row(paced, fixedRate)
	return fmt.Sprintf("%s\n![Latency histograms of the waiting clients and of the caller at a fixed rate](%s)\n", t, filepath.Base(waitsPicture))
}

// waitsCell is the ledger's p99 in the README.
func waitsCell(d *data) string {
	waiting := d.time(ledgerFaults, wholeRun, p99) + " for its waiting clients"
	if d.awaits(ledgerFaults, fixedRate) {
		return waiting
	}
	return fmt.Sprintf("%s; **%s** for a caller at a fixed rate ([histogram](%s))", waiting, d.time(ledgerFaults, fixedRate, p99), waitsPicture)
}

// drawWaits returns an SVG image of the latencies.
func drawWaits(d *data) string {
	row := func(name, own string) report.HistogramRow {
		return report.HistogramRow{
			Name: name, Highlighted: own == fixedRate, Bins: d.histogram(ledgerFaults, own),
			P99: d.median(ledgerFaults, own, p99), Label: d.time(ledgerFaults, own, p99),
		}
	}
	picture := report.Histograms{
		Title: "Latency of the ledger under faults",
		Panels: []report.HistogramPanel{{
			Title: "the whole run",
			Rows:  []report.HistogramRow{row("waiting clients", wholeRun), row("fixed rate", fixedRate)},
		}},
		Notes: []string{"Waiting clients send nothing during a pause. The caller at a fixed rate goes on, and is timed from when each transfer was due."},
	}
	return picture.SVG()
}

// drawFaults returns an SVG image of the rate over time.
func drawFaults(run map[string]series) string {
	const left, top, width, height = 40.0, 54.0, 740.0, 180.0
	times, rates := run[bySecond]["at_s"], run[bySecond][rate]
	end, millions := slices.Max(times), math.Ceil(slices.Max(rates)/1e6)
	x := func(seconds float64) float64 { return left + width*seconds/end }
	y := func(rate float64) float64 { return top + height*(1-rate/1e6/millions) }

	var svg strings.Builder
	svg.WriteString(`<svg xmlns="http://www.w3.org/2000/svg" width="810" height="264" viewBox="0 0 810 264" role="img"
font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1c2430" text-anchor="middle">
<rect width="100%" height="100%" rx="6" fill="#fff"/>
<text x="12" y="22" text-anchor="start" font-weight="bold">The ledger under faults: million transfers per second</text>
`)
	text := func(x, y float64, words any) {
		fmt.Fprintf(&svg, "<text x=\"%.0f\" y=\"%.0f\">%v</text>\n", x, y, words)
	}
	for m := 0.0; m <= millions; m++ {
		fmt.Fprintf(&svg, "<path d=\"M%v %.0fh%v\" stroke=\"#d5dae1\"/>\n", left, y(1e6*m), width)
		text(left-16, y(1e6*m)+4, m)
	}
	for minute := 0.0; 60*minute <= end; minute++ {
		text(x(60*minute), top+height+20, fmt.Sprint(minute, " min"))
	}
	for i, name := range faultNames {
		for _, at := range run[name]["at_s"] {
			fmt.Fprintf(&svg, "<path d=\"M%.0f %vv%v\" stroke=\"#f0dcc8\"/>\n", x(at), top, height)
			text(x(at), top-6, string(rune('A'+i)))
		}
	}
	svg.WriteString(`<polyline fill="none" stroke="#0b6bcb" stroke-width="1.3" stroke-linejoin="round" points="`)
	for i, at := range times {
		fmt.Fprintf(&svg, "%.1f,%.1f ", x(at), y(rates[i]))
	}
	return svg.String() + "\"/>\n</svg>\n"
}
