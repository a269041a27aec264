package result

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// logRun is the part of an interval log that one run wrote. A log has several if programs appended
// to it, or if files were joined.
type logRun struct {
	line int // the index of its first line
	// base and start are the BaseTime and StartTime that it states, in seconds since the epoch, or 0.
	base, start float64
	begun       bool     // it has an interval
	timed       bool     // it has an interval with times
	first       float64  // the start of the first such interval, as written
	other       []string // its lines that are not intervals
	shift       float64  // converts its times to the clock of the whole log
}

// logRuns has the runs of a log in the order of the file. It is never empty.
type logRuns []logRun

// timeComment captures the kind of a time in the header of a run, and its seconds since the epoch.
var timeComment = newLinePattern(`#\[(Base|Start)Time: (\d{1,12}(?:[.,]\d+)?)`, "Time: ")

const versionComment = "#[Histogram log format version"

func (runs logRuns) last() *logRun { return &runs[len(runs)-1] }

// addInterval notes an interval of the run.
func (r *logRun) addInterval(i *interval) {
	r.begun = true
	if !r.timed && !i.untimed {
		r.timed, r.first = true, i.from
	}
}

// addOther adds a line that is no interval. A header below an interval begins the next run.
func (runs *logRuns) addOther(at int, line string) {
	stated := timeComment.find(line)
	if (stated != nil || strings.Contains(line, versionComment)) && runs.last().begun {
		*runs = append(*runs, logRun{line: at})
	}
	run := runs.last()
	run.other = append(run.other, line)
	switch {
	case stated == nil:
	case stated[1] == "Base":
		run.base = parseSeconds(stated[2])
	default:
		run.start = parseSeconds(stated[2])
	}
}

// parseSeconds returns a number that a pattern has matched, with either decimal mark.
func parseSeconds(text string) float64 {
	seconds, _ := strconv.ParseFloat(strings.Replace(text, ",", ".", 1), 64)
	return seconds
}

// origin returns the time since the epoch from which the run's intervals count, by the rules of
// HdrHistogram's own reader. It returns false if the run does not say when it took place.
func (r *logRun) origin() (seconds float64, known bool) {
	if r.base == 0 && r.first >= yearSeconds { // the intervals count from the epoch
		return 0, true
	}
	seconds = cmp.Or(r.base, r.start)
	return seconds, seconds != 0
}

// align puts the intervals of all runs on the clock of the first one that states its time. A run
// without a time keeps its own clock, as if it had begun together with that one.
func (runs logRuns) align(all []*Histogram) {
	var reference *float64
	for i := range runs {
		if origin, known := runs[i].origin(); known && runs[i].timed {
			reference = cmp.Or(reference, &origin)
			runs[i].shift = origin - *reference
		}
	}
	for _, h := range all {
		for i := range h.intervals {
			one := &h.intervals[i]
			one.from += runs[one.run].shift
			one.to += runs[one.run].shift
		}
		if len(runs) > 1 { // files may be joined in any order
			slices.SortStableFunc(h.intervals, func(a, b interval) int { return cmp.Compare(a.from, b.from) })
		}
	}
}

// shiftAt returns the shift of the run that has the line with an index, or 0 without runs.
func (runs logRuns) shiftAt(line int) float64 {
	next, _ := slices.BinarySearchFunc(runs, line+1, func(r logRun, line int) int { return r.line - line })
	if next == 0 {
		return 0
	}
	return runs[next-1].shift
}

// runningSeconds returns the time in which at least one run was under way. A gap within a run
// counts, since it is an outage, but the time between two runs does not.
func runningSeconds(intervals []interval) (seconds float64) {
	byRun := map[int]int{}
	var spans [][2]float64
	for _, i := range intervals {
		at, known := byRun[i.run]
		if !known {
			at = len(spans)
			byRun[i.run], spans = at, append(spans, [2]float64{i.from, i.to})
		}
		spans[at] = [2]float64{min(spans[at][0], i.from), max(spans[at][1], i.to)}
	}
	slices.SortFunc(spans, func(a, b [2]float64) int { return cmp.Compare(a[0], b[0]) })
	end := spans[0][0]
	for _, s := range spans {
		seconds += max(0, s[1]-max(s[0], end))
		end = max(end, s[1])
	}
	return seconds
}
