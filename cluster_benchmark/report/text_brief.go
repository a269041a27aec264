package report

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// PrintBrief is [Print] for one screen, beside a page that has the rest: the answer, the table of
// rates and the safety checks. A ceiling becomes a column of ratios. Problems are never left out,
// and each warning that has no mark in the table gets a line. results must not be empty.
func PrintBrief(w io.Writer, results []result.Result) {
	w = Wrapped(w)
	PrintAnswer(w, results)
	groups := countedAmong(result.Groups(results))
	if engines := only(groups, func(g result.Group) bool { return !setting.IsCeiling(g.Key.Target) }); len(engines) > 0 {
		groups = engines
	}
	names := printHeading(w, results, groups)
	for _, t := range briefTables(groups) {
		for i := range t.Rows {
			t.Rows[i].Name = names[t.Rows[i].group]
		}
		t.marksExplained = "explained in the report"
		t.Print(w, false)
	}
	var conditions strings.Builder
	explain(&conditions, groups)
	if conditions.Len() > 0 {
		fmt.Fprintln(w, strings.Join(strings.Fields(conditions.String()), " "))
	}
	fmt.Fprintln(w)

	printFindings(w, results)
	for _, n := range collect([]Source{{Results: results}}, noteAnswers, noteUnmarked) {
		more := ""
		if len(n.Of) > 1 {
			more = fmt.Sprintf("%d more in the report", len(n.Of)-1)
		}
		fmt.Fprintf(w, "%s: %s%s\n", n.Text, n.Of[0].Text, aside(more))
	}
	printRoundsAndSafety(w, results)
}

// briefTables returns the table of writes, and those of overload and reads, which have rows only if
// the profile measures them.
func briefTables(groups []result.Group) []*Table {
	ceilings := only(allowed(), func(f Figure) bool { return strings.HasPrefix(f.field, "ceiling_ratio.") })
	figures := slices.Concat(operations("writes/s", "put_per_s", "", ""), []Figure{recovery}, bytesPerPut(groups), ceilings)
	writes := withSpread(newTable("summary", "", groups, figures))
	reads := withSpread(newTable("reads", "", groups, operations("reads/s", "reads.per_s", "read ", "reads.")))
	overload := overloadTable(groups)
	if len(overload.Rows) == len(groups) { // the table of writes would repeat it
		return []*Table{overload, reads}
	}
	return []*Table{overload, writes, reads}
}

// noteUnmarked gives the warnings that a brief table doesn't show. It marks disturbed rows and
// pauses, and has a dash for a missing ceiling.
func noteUnmarked(results []result.Result, say func(text, of string)) {
	noteMergedWarnings(results, func(text, of string) {
		if text != disturbedWarning {
			say(text, of)
		}
	})
	noteHosts(results, say)
	noteAbsent(results, func(text, of string) {
		if target, _, _ := strings.Cut(of, ","); !setting.IsCeiling(target) {
			say(text, of)
		}
	})
}
