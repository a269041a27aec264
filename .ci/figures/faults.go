package main

import (
	"cmp"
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

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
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
	// fixedRate labels the caller that doesn't wait for answers, as does fixedRateBySecond. All
	// other series are of the waiting clients.
	fixedRate         = "fixed rate"
	fixedRateBySecond = "fixed rate, seconds"
)

// faultNames is in the order of the demo, so that the table and the picture number them alike.
var faultNames = []string{"kill the leader", "freeze a follower", "freeze the leader", "restart all in turn", "kill all three", "triple the load"}

var (
	faultLine  = regexp.MustCompile(`\d+ s  ([a-z ]+): +answers paused for (\S+) s; +(\d+) transfers/s`)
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
	return readFaults(string(said), logFile, rateLogFile)
}

// readFaults takes the demo's output and the files with the interval logs of its waiting clients
// and of its caller at a fixed rate.
func readFaults(output, logFile, rateLogFile string) (map[string]series, error) {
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
		add(m[1], "pause_s", largest(m[2]))
		add(m[1], rate, largest(m[3]))
	}
	for _, m := range minuteLine.FindAllStringSubmatch(output, -1) {
		add(byMinute, "memory_mib", largest(m[1]))
		add(byMinute, "disk_mib", largest(m[2]))
	}
	log, err := readLog(logFile)
	if err != nil {
		return nil, err
	}
	rateLog, err := readLog(rateLogFile)
	if err != nil {
		return nil, err
	}
	for _, fault := range log.Events {
		add(fault.Kind, "at_s", hundredths(fault.At))
		add(fault.Kind, "took_ms", math.Round(fault.Took))
	}
	all[bySecond], all[fixedRateBySecond] = saveIntervals(log.Series), saveIntervals(rateLog.Series)
	all[wholeRun].putHistogram(1, result.Decode(log.Histogram))
	all[fixedRate].putHistogram(1, result.Decode(rateLog.Histogram))
	return all, nil
}

// readLog reads an interval log of the demo as "bench.sh report" does.
func readLog(file string) (result.Result, error) {
	histograms, err := result.ReadHistograms(file)
	if err != nil {
		return result.Result{}, fmt.Errorf("the ledger's log: %w", err)
	}
	log, err := histograms[0].Result(result.Unit(time.Microsecond))
	if err == nil && len(log.Series) == 0 {
		err = fmt.Errorf("the intervals of %s overlap", file)
	}
	if err == nil && len(log.Ignored) > 0 {
		err = fmt.Errorf("%s: %s", file, log.Ignored[0])
	}
	return log, err
}

// saveIntervals keeps the figures of each interval that the picture needs.
func saveIntervals(intervals []result.Interval) series {
	s, begin := series{}, 0.0
	for i, in := range intervals {
		s.put("at_s", i+1, math.Round(1e3*in.End)/1e3)
		s.put(rate, i+1, math.Round(float64(in.Ops)/(in.End-begin)))
		s.put("max", i+1, math.Round(in.Max))
		begin = in.End
	}
	return s
}

// intervals is the inverse of [saveIntervals].
func (s series) intervals() (all []result.Interval) {
	begin := 0.0
	for i, end := range s["at_s"] {
		all = append(all, result.Interval{End: end, Ops: uint64(math.Round(s[rate][i] * (end - begin))), Max: s.orZero("max", i)})
		begin = end
	}
	return all
}

// orZero returns a value, counted from 0, or 0 if the run did not record that figure.
func (s series) orZero(figure string, i int) float64 {
	if i >= len(s[figure]) {
		return 0
	}
	return s[figure][i]
}

// largest returns the largest of the numbers in a text.
func largest(numbers string) (most float64) {
	for word := range strings.FieldsSeq(numbers) {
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
			t.row(fmt.Sprintf("%d: %s", i+1, name), fmt.Sprint(len(pauses)), fmt.Sprintf("%.2f s", slices.Max(pauses)), d.count(ledgerFaults, name))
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
		"![The ledger's run over time, with a number for each fault](%s)\n\n%s\n%s",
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

// drawFaults returns the suite's picture of the run over time.
func drawFaults(run map[string]series) string {
	waiting := run[bySecond].intervals()
	picture := report.OverTime{
		Title: "The ledger under faults", RateTitle: "Transfers per second", Rate: waiting,
		// The second line is blue, as the same caller is in [drawWaits].
		Latencies: []report.NamedSeries{
			{Name: "waiting clients", Series: waiting},
			{Name: "caller at a fixed rate", Series: run[fixedRateBySecond].intervals()},
		},
	}
	for _, name := range faultNames {
		for i, at := range run[name]["at_s"] {
			picture.Faults = append(picture.Faults, result.Event{Kind: name, At: at, Took: run[name].orZero("took_ms", i)})
		}
	}
	slices.SortStableFunc(picture.Faults, func(a, b result.Event) int { return cmp.Compare(a.At, b.At) })
	return picture.SVG()
}
