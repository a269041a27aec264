package result

import (
	"slices"
	"strconv"
	"strings"
)

// statedNumber captures a number with commas between thousands, or else one with either decimal
// mark.
const statedNumber = `(?:([1-9]\d{0,2}(?:,\d{3}){1,4}(?:\.\d+)?)|(\d{1,15}(?:[.,]\d+)?))(?:[\s"]|$)`

var (
	wrk2Rate = newLinePattern(`Requests/sec:\s*`+statedNumber, "Requests/sec:")
	// summaryRate matches the rate in the summaries of wrk2, YCSB and cassandra-stress.
	summaryRate = newLinePattern(`(?i)(?:Requests/sec:|Throughput\(ops/sec\),|\bOp rate\s*:)\s*`+statedNumber,
		"requests/sec:", "throughput(ops/sec),", "op rate")
	suiteRate     = newLinePattern(`# put_per_s: `+statedNumber, "# put_per_s: ")
	suiteDuration = newLinePattern(`# duration_s: `+statedNumber, "# duration_s: ")
)

// statedNumbers returns the [statedNumber] of each line that matches a pattern.
func statedNumbers(lines []string, pattern *linePattern) (all []float64) {
	for _, line := range lines {
		if m := pattern.find(line); m != nil {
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
			h.perS = readSuiteRates(below).perSecond(n)
		case h.program == "wrk2":
			if next := slices.IndexFunc(below, wrk2Start.matches); next >= 0 {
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

// setLogRate sets the rate of a distribution in a log. It counts the intervals, because a
// program's summary covers all kinds of operations together.
func (h *Histogram) setLogRate(suite suiteRates) {
	n := h.sums.total
	if h.program == suiteName {
		// The suite's last interval lies after the measured time, and would lower the rate.
		h.perS = suite.perSecond(n)
	} else if h.timed {
		h.perS = ratio(float64(n), runningSeconds(h.intervals))
	}
}

// suiteRates has the rates and the total duration that one of the suite's own files states.
type suiteRates struct {
	rates   []float64
	seconds float64
}

func readSuiteRates(lines []string) suiteRates {
	s := suiteRates{rates: statedNumbers(lines, suiteRate)}
	for _, seconds := range statedNumbers(lines, suiteDuration) {
		s.seconds += seconds
	}
	return s
}

// perSecond returns the rate of a file with n latencies, or 0. For joined logs it is the mean of
// their runs.
func (s suiteRates) perSecond(n int64) float64 {
	if len(s.rates) == 1 {
		return s.rates[0]
	}
	return ratio(float64(n), s.seconds)
}
