package result

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// HdrHistogram's formats have no place for faults or batches, so files state them in comments,
// which its tools skip. A comment of any other form is free text, and no error.
var (
	// faultComment captures the start, on the clock of the log's intervals, the length and the name.
	faultComment = regexp.MustCompile(`^[\s"]*#\s*fault: at (\d{1,12}(?:\.\d+)?) s for (\d{1,12}(?:\.\d+)?) s: (\S.{0,99})`)
	// batchComment says that the file repeats the latency of each request, once for each of its items.
	batchComment = regexp.MustCompile(`#\s*values per request: ` + statedNumber)
	suiteBatch   = regexp.MustCompile(`# batch: ` + statedNumber)
)

// parseFault returns the fault that a line states.
func parseFault(line string) (fault Event, ok bool) {
	m := faultComment.FindStringSubmatch(line)
	if m == nil {
		return Event{}, false
	}
	at, _ := strconv.ParseFloat(m[1], 64) // it has matched
	seconds, _ := strconv.ParseFloat(m[2], 64)
	return Event{Kind: strings.TrimSpace(m[3]), At: at, Took: 1e3 * seconds}, true
}

// faultsWithin returns the parts of the faults that lie within a series, in order and on its clock.
// The series begins at origin, and all times are in seconds.
func faultsWithin(faults []Event, origin, duration float64) (within []Event) {
	for _, f := range faults {
		from, to := max(0, f.At-origin), min(duration, f.End()-origin)
		if from <= to {
			within = append(within, Event{Kind: f.Kind, At: from, Took: 1e3 * (to - from)})
		}
	}
	slices.SortStableFunc(within, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return within
}

// findBatch sets the number of values per request, if the lines state one above 1. Of joined files,
// the largest counts, so that their requests are never overestimated.
func (h *Histogram) findBatch(lines []string) {
	stated := statedNumbers(lines, batchComment)
	if h.program == suiteName {
		stated = append(stated, statedNumbers(lines, suiteBatch)...)
	}
	for _, n := range stated {
		if n >= 2 {
			h.batch = max(h.batch, int(min(n, 1<<30)))
		}
	}
}
