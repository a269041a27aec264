package result

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// statedNumber captures a number with commas between thousands, or else one with either decimal
// mark.
const statedNumber = `(?:([1-9]\d{0,2}(?:,\d{3}){1,4}(?:\.\d+)?)|(\d{1,15}(?:[.,]\d+)?))(?:[\s"]|$)`

var (
	wrk2Rate = regexp.MustCompile(`Requests/sec:\s*` + statedNumber)
	// summaryRate matches the rate in the summaries of wrk2, YCSB and cassandra-stress.
	summaryRate   = regexp.MustCompile(`(?i)(?:Requests/sec:|Throughput\(ops/sec\),|\bOp rate\s*:)\s*` + statedNumber)
	suiteRate     = regexp.MustCompile(`# put_per_s: ` + statedNumber)
	suiteDuration = regexp.MustCompile(`# duration_s: ` + statedNumber)
)

// statedNumbers returns the [statedNumber] of each line that matches a pattern.
func statedNumbers(lines []string, pattern *regexp.Regexp) (all []float64) {
	for _, line := range lines {
		if m := pattern.FindStringSubmatch(line); m != nil {
			text := strings.ReplaceAll(m[1], ",", "") + strings.Replace(m[2], ",", ".", 1)
			v, _ := strconv.ParseFloat(text, 64) // it has matched
			all = append(all, v)
		}
	}
	return all
}

// findTableRates gives each table of a file the rate of its own run, if the file states it.
func findTableRates(all []*Histogram, lines []string) {
	stated := statedNumbers(lines, summaryRate)
	for i, h := range all {
		below := lines[h.line:endOfRun(all[i:], len(lines))]
		switch {
		case h.program == suiteName:
			var n int64
			for _, c := range h.counts {
				n += c.n
			}
			h.perS = rateOfSuite(below, n)
		case h.program == "wrk2":
			if next := slices.IndexFunc(below, wrk2Start.MatchString); next >= 0 {
				below = below[:next]
			}
			if rates := statedNumbers(below, wrk2Rate); len(rates) > 0 {
				h.perS = rates[0]
			}
		case len(stated) == len(all): // otherwise it is unclear which table a rate belongs to
			h.perS = stated[i]
		}
	}
}

// findLogRate sets the rate of a distribution in a log. It counts the intervals, because a
// program's summary covers all kinds of operations together.
func (h *Histogram) findLogRate(lines []string) {
	var n int64
	from, to := h.intervals[0].from, h.intervals[0].to
	for _, i := range h.intervals {
		n += i.n
		from, to = min(from, i.from), max(to, i.to)
	}
	if h.program == suiteName {
		// The suite's last interval lies after the measured time, and would lower the rate.
		h.perS = rateOfSuite(lines, n)
	} else if to > from {
		h.perS = float64(n) / (to - from)
	}
}

// rateOfSuite returns the rate of one of the suite's own files with n latencies, or 0. For joined
// logs it is the mean of their runs.
func rateOfSuite(lines []string, n int64) float64 {
	if rates := statedNumbers(lines, suiteRate); len(rates) == 1 {
		return rates[0]
	}
	var seconds float64
	for _, s := range statedNumbers(lines, suiteDuration) {
		seconds += s
	}
	return ratio(float64(n), seconds)
}
