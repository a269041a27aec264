package result

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// failures has the failed operations that a histogram file states for one distribution.
type failures struct {
	// timed counts the failures that the program measured like any answer, and untimed the others.
	timed, untimed uint64
	// answers counts all measured operations if the file says so. That can exceed the number of
	// latencies, since wrk2 discards those of its first seconds.
	answers uint64
	// kinds describes the first kindsMax kinds of failures.
	kinds []string
}

const kindsMax = 100

func (f *failures) describe(n uint64, noun, detail string) {
	if len(f.kinds) < kindsMax {
		f.kinds = append(f.kinds, setting.Plural(n, noun)+detail)
	}
}

func (f *failures) addTimed(n uint64, noun string) {
	if n > 0 {
		f.timed += n
		f.describe(n, noun, ", which the latencies include")
	}
}

func (f *failures) addUntimed(n uint64, noun, detail string) {
	if n > 0 {
		f.untimed += n
		f.describe(n, noun, detail)
	}
}

// record puts the failures into a result whose Ops is still the number of its latencies.
func (f *failures) record(r *Result) {
	if len(f.kinds) == 0 {
		return
	}
	r.Ops = max(r.Ops, f.answers, f.timed) - f.timed
	r.Errors, r.FirstError = f.timed+f.untimed, strings.Join(f.kinds, "; ")
}

// statedCount captures a number that may have commas between thousands. It always fits in 64 bits.
const statedCount = `(\d{1,3}(?:,\d{3}){1,4}|\d{1,15})\b`

// parseCount returns the number that [statedCount] has captured.
func parseCount(text string) uint64 {
	n, _ := strconv.ParseUint(strings.ReplaceAll(text, ",", ""), 10, 64) // it has matched
	return n
}

var (
	wrk2Start    = newLinePattern(`Running \S+ test @`, " test @")
	wrk2Requests = newLinePattern(statedCount+` requests in \d`, " requests in ")
	wrk2Statuses = newLinePattern(`Non-2xx or 3xx responses:\s*`+statedCount, "Non-2xx")
	wrk2Sockets  = newLinePattern(`Socket errors:((?:,?\s*[A-Za-z]+ \d+)+)`, "Socket errors:")
	// namedCount is an item of a list, such as "timeout 8" or "WRITE: 1,200".
	namedCount = regexp.MustCompile(`([A-Za-z][\w.-]*)[: ]\s*` + statedCount)

	// ycsbHeading captures the operation of a log and, if it has only failed ones, their status.
	ycsbHeading = newLinePattern(`#\[Logging for: (?:Intended-)?(.*?)`+
		`(?:-(FAILED|ERROR|NOT_FOUND|NOT_IMPLEMENTED|UNEXPECTED_STATE|BAD_REQUEST|FORBIDDEN|SERVICE_UNAVAILABLE))?\]`, ycsbComment)
	ycsbReturn = newLinePattern(`\[([\w-]+)\], Return=([A-Z_]{1,30}), `+statedCount, "], Return=")

	// errorTotal is the summary of any other program. cassandra-stress adds a list by operation.
	errorTotal = newLinePattern(`(?i)(?:^[\s#]*|\btotal )(?:errors|failures|failed(?: requests| operations)?)\s*[:=]\s*`+
		statedCount+`\s*(?:\[(.*)\]|\(.*\))?\s*$`, "errors", "failures", "failed")
)

// findTableFailures gives each table of a file the failures of its own run.
func findTableFailures(all []*Histogram, lines []string) {
	// A program prints its summary either above each table or below it.
	summaryFirst := slices.ContainsFunc(lines[:all[0].line], errorTotal.matches)
	from := 0
	for i, h := range all {
		to := endOfRun(all[i:], len(lines))
		h.failures.readWrk2(lines[h.line:to])
		switch {
		case len(h.failures.kinds) > 0: // a script's own total would count them twice
		case len(all) == 1:
			h.readErrorTotal(lines)
		case summaryFirst:
			h.readErrorTotal(lines[from:h.line])
		default:
			h.readErrorTotal(lines[h.line:to])
		}
		from = h.line
	}
}

// endOfRun returns the line of the first table that is of another run than tables[0], or else end.
func endOfRun(tables []*Histogram, end int) int {
	later := tables[1:]
	if tables[0].Tag == "recorded" && len(later) > 0 && later[0].Tag == "uncorrected" {
		later = later[1:] // both tables are of one run of wrk2
	}
	if len(later) > 0 {
		return later[0].line
	}
	return end
}

// readWrk2 reads the first summary below a table. Later ones are of runs that printed no table.
func (f *failures) readWrk2(below []string) {
	for _, line := range below {
		requests := wrk2Requests.find(line)
		if wrk2Start.matches(line) || (requests != nil && f.answers > 0) {
			return
		}
		if requests != nil {
			f.answers = parseCount(requests[1])
		}
		if statuses := wrk2Statuses.find(line); statuses != nil {
			f.addTimed(parseCount(statuses[1]), "HTTP error response")
		}
		if sockets := wrk2Sockets.find(line); sockets != nil {
			for _, kind := range namedCount.FindAllStringSubmatch(sockets[1], -1) {
				f.addUntimed(parseCount(kind[2]), "socket error", fmt.Sprintf(" (%.30s)", kind[1]))
			}
		}
	}
}

// logFailures has the failures that the output around the intervals of a log states.
type logFailures struct {
	returns []ycsbFailure
	// total is the sum of the last totals of all runs. beyond has what the lists of those totals
	// add to it for an operation, which is 0 or less.
	total  int64
	beyond map[string]int64
}

// ycsbFailure counts the operations of one kind that returned a status.
type ycsbFailure struct {
	operation, status string
	n                 uint64
}

func readLogFailures(runs logRuns) logFailures {
	f := logFailures{beyond: map[string]int64{}}
	for _, run := range runs {
		for _, line := range run.other {
			if m := ycsbReturn.find(line); m != nil && !strings.HasSuffix(m[2], "OK") {
				f.returns = append(f.returns, ycsbFailure{m[1], m[2], parseCount(m[3])})
			}
		}
		total, byOperation := lastErrorTotal(run.other)
		f.total += int64(total)
		for operation, n := range byOperation {
			f.beyond[operation] += int64(n) - int64(total)
		}
	}
	return f
}

// setLogFailures sets the failures of a distribution in a log.
func (h *Histogram) setLogFailures(stated *logFailures) {
	var failed uint64
	operations := map[string]bool{}
	for _, i := range h.intervals {
		operations[i.operation] = true
		if i.failed {
			failed += uint64(i.n)
		}
	}
	if failed > 0 {
		h.failures.addTimed(failed, "failed operation")
		return
	}
	for _, r := range stated.returns {
		if operations[r.operation] {
			h.failures.addUntimed(r.n, "operation", " returned "+r.status)
		}
	}
	if len(h.failures.kinds) == 0 {
		h.addErrors(uint64(max(0, stated.total+stated.beyond[h.operation()])))
	}
}

// readErrorTotal adds the failures of [lastErrorTotal].
func (h *Histogram) readErrorTotal(lines []string) {
	total, byOperation := lastErrorTotal(lines)
	if own, listed := byOperation[h.operation()]; listed {
		total = own
	}
	h.addErrors(total)
}

// operation returns the distribution's name in the list of an [errorTotal].
func (h *Histogram) operation() string { return stressTag.ReplaceAllString(h.Tag, "") }

func (h *Histogram) addErrors(n uint64) {
	if h.program == stressName {
		h.failures.addTimed(n, "error")
	} else {
		h.failures.addUntimed(n, "error", "")
	}
}

// lastErrorTotal returns the last total of errors, and its list by operation. Earlier ones are
// progress reports, or of a warm-up.
func lastErrorTotal(lines []string) (total uint64, byOperation map[string]uint64) {
	for _, line := range slices.Backward(lines) {
		m := errorTotal.find(line)
		if m == nil {
			continue
		}
		byOperation = map[string]uint64{}
		for _, item := range namedCount.FindAllStringSubmatch(m[2], -1) {
			byOperation[item[1]] = parseCount(item[2])
		}
		return parseCount(m[1]), byOperation
	}
	return 0, nil
}
