package result

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/brief"
)

// HdrHistogram's formats have no place for faults or batches, so files state them in comments,
// which its tools skip. A comment that begins otherwise is free text.
var (
	// faultComment captures the start, on the clock of the log's intervals, the length and the
	// name.
	faultComment = newLinePattern(`^[\s"]*#\s*fault: at (\d{1,12}(?:\.\d+)?) s for (\d{1,12}(?:\.\d+)?) s: (\S.{0,99})`, "fault: at ")
	// batchComment says that the file repeats the latency of each request, once for each of its
	// items.
	batchComment = newLinePattern(`#\s*values per request: `+statedNumber, "values per request: ")
	suiteBatch   = newLinePattern(`# batch: `+statedNumber, "# batch: ")
)

// commentForms has the start by which a comment is recognized, its whole form, and an example.
var commentForms = []struct {
	start, whole *linePattern
	example      string
}{
	{newLinePattern(`(?i)#\s*fault(\s*:|\s+at\b)`, "fault"), faultComment, "# fault: at 10 s for 5 s: NAME"},
	{newLinePattern(`(?i)#\s*values per request\s*:`, "values per request"), batchComment, "# values per request: 64"},
}

// ignoredMax bounds the ignored comments that get a warning each.
const ignoredMax = 10

// ignoredComments counts the comments that could not be read or placed, and describes the first.
type ignoredComments struct {
	n     int
	first []string
}

func (c *ignoredComments) add(describe func() string) {
	if c.n++; c.n <= ignoredMax {
		c.first = append(slices.Clip(c.first), describe()) // the tags of a file share the first ones
	}
}

func (c *ignoredComments) warnings() []string {
	if c.n <= ignoredMax {
		return c.first
	}
	return append(slices.Clip(c.first), "the same goes for "+setting.Plural(c.n-ignoredMax, "more comment"))
}

// readComments returns the faults that a file states, on the clock of its runs, and its unreadable
// comments.
func readComments(lines []string, runs logRuns) (faults []Event, unread ignoredComments, problem *setting.FileError) {
	for at, line := range lines {
		if !strings.Contains(line, "#") {
			continue
		}
		if fault, ok := parseFault(line); ok {
			if len(faults) == faultsMax {
				return nil, unread, problemAt(at, "more than %s, want fewer in one file", setting.Plural(faultsMax, "fault"))
			}
			fault.At += runs.shiftAt(at)
			faults = append(faults, fault)
			continue
		}
		for _, form := range commentForms {
			if form.start.matches(line) && !form.whole.matches(line) {
				unread.add(func() string {
					return fmt.Sprintf("line %d is %s, want a line such as %q", at+1, brief.Quote(strings.TrimSpace(line)), form.example)
				})
			}
		}
	}
	return faults, unread, nil
}

// parseFault returns the fault that a line states.
func parseFault(line string) (fault Event, ok bool) {
	m := faultComment.find(line)
	if m == nil {
		return Event{}, false
	}
	at, _ := strconv.ParseFloat(m[1], 64) // it has matched
	seconds, _ := strconv.ParseFloat(m[2], 64)
	return Event{Kind: strings.TrimSpace(m[3]), At: at, Took: 1e3 * seconds}, true
}

// placeFaults gives a result the parts of the faults that lie within its series, in order and on
// its clock. It notes the other faults as ignored, after the unreadable comments.
func (h *Histogram) placeFaults(r *Result) {
	ignored := h.unread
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
		ignored.add(func() string {
			return fmt.Sprintf("the fault %s is at %s s, but %s", brief.Quote(f.Kind), number(f.At), why)
		})
	}
	r.Ignored = ignored.warnings()
	slices.SortStableFunc(r.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
}

// batches has the most values per request that a file states, in a comment that any program may
// write and in the suite's own. Of joined files, the largest counts, so that their requests are
// never overestimated.
type batches struct{ general, suite float64 }

func readBatches(lines []string) batches {
	most := func(pattern *linePattern) float64 { return slices.Max(append(statedNumbers(lines, pattern), 0)) }
	return batches{most(batchComment), most(suiteBatch)}
}

// setBatch sets the number of values per request, if the file states one above 1.
func (h *Histogram) setBatch(stated batches) {
	n := stated.general
	if h.program == suiteName {
		n = max(n, stated.suite)
	}
	if n >= 2 {
		h.batch = int(min(n, 1<<30))
	}
}
