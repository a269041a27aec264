package result

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/brief"
)

// HdrHistogram's formats have no place for faults or batches, so files state them in comments,
// which its tools skip. A comment that begins otherwise is free text.
var (
	// faultComment captures the start, on the clock of the log's intervals, the length and the
	// name.
	faultComment = regexp.MustCompile(`^[\s"]*#\s*fault: at (\d{1,12}(?:\.\d+)?) s for (\d{1,12}(?:\.\d+)?) s: (\S.{0,99})`)
	// batchComment says that the file repeats the latency of each request, once for each of its
	// items.
	batchComment = regexp.MustCompile(`#\s*values per request: ` + statedNumber)
	suiteBatch   = regexp.MustCompile(`# batch: ` + statedNumber)
)

// commentForms has the start by which a comment is recognized, its whole form, and an example.
var commentForms = []struct {
	start, whole *regexp.Regexp
	example      string
}{
	{regexp.MustCompile(`(?i)#\s*fault(\s*:|\s+at\b)`), faultComment, "# fault: at 10 s for 5 s: NAME"},
	{regexp.MustCompile(`(?i)#\s*values per request\s*:`), batchComment, "# values per request: 64"},
}

// readComments returns the faults that a file states, and describes its unreadable comments.
func readComments(lines []string) (faults []Event, unread []string) {
	for at, line := range lines {
		if fault, ok := parseFault(line); ok {
			faults = append(faults, fault)
			continue
		}
		for _, form := range commentForms {
			if strings.Contains(line, "#") && form.start.MatchString(line) && !form.whole.MatchString(line) {
				unread = append(unread, fmt.Sprintf("line %d is %s, want a line such as %q",
					at+1, brief.Quote(strings.TrimSpace(line)), form.example))
			}
		}
	}
	return faults, unread
}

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

// placeFaults gives a result the parts of the faults that lie within its series, in order and on
// its clock. It notes the other faults as ignored.
func (h *Histogram) placeFaults(r *Result) {
	for _, f := range h.faults {
		why := "the file has no intervals that follow one another"
		if len(r.Series) > 0 {
			origin := h.intervals[0].from
			if from, to := max(0, f.At-origin), min(r.Duration, f.End()-origin); from <= to {
				r.Events = append(r.Events, Event{Kind: f.Kind, At: from, Took: 1e3 * (to - from)})
				continue
			}
			why = fmt.Sprintf("the intervals reach from %.3f s to %.3f s", origin, origin+r.Duration)
		}
		r.Ignored = append(r.Ignored, fmt.Sprintf("the fault %s is at %s s, but %s", brief.Quote(f.Kind), number(f.At), why))
	}
	slices.SortStableFunc(r.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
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
