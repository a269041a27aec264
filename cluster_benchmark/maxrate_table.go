package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/brief"
)

// printAnswers prints the answer, a row for each subject that was measured, notes, and the paths of
// the files. There is at least one result.
func (f *rateFinder) printAnswers() error {
	w, goal := report.Wrapped(f.out.told()), f.search.goal
	report.PrintAnswer(w, f.results)
	measured := slices.DeleteFunc(slices.Clone(f.subjects), func(s *subject) bool { return len(s.probes) == 0 })
	var scenarios []setting.Scenario
	for _, s := range measured {
		scenario := s.scenario
		scenario.Rate = 0
		scenarios = append(scenarios, scenario)
	}
	same, differ := setting.Common(scenarios)
	build, machine := report.Conditions(result.ThisBuild(), f.machine)
	fmt.Fprintf(w, "Highest rate of writes with %v\n%s: %s\n%s, %s\n\n", goal, report.Title(&f.results[0]), strings.Join(same, ", "), build, machine)

	table := report.Table{Columns: []report.Column{
		{Title: "rate"}, {Title: "achieved"}, {Title: goal.Name()}, {Title: "probes"}, {Title: "limit", Words: true},
	}}
	var notes []string
	for _, s := range measured {
		name := s.scenario.Subject()
		for _, d := range differ {
			name += ", " + d.Say(&s.scenario)
		}
		a := report.Sustained(s.probes, goal)
		var achieved, latency report.Cell
		if a.Best != nil && !a.Unsafe {
			achieved, latency = report.BestCells(s.probes, a)
		}
		cells := []report.Cell{{Text: a.Rate()}, achieved, latency, {Text: setting.Count(len(s.probes))}, {Text: a.Limit()}}
		table.Rows = append(table.Rows, report.Row{Name: name, Cells: cells})
		if _, unfinished := f.next(s); unfinished {
			notes = append(notes, name+": the search did not finish, so this answer is not confirmed.")
		}
		if lacksClients(s, a) {
			notes = append(notes, name+": all clients were busy above this rate; more --clients may raise it.")
		}
	}
	table.Print(w, true)
	report.PrintCauses(w, f.results)
	fmt.Fprintln(w)
	for _, note := range notes {
		fmt.Fprintln(w, note)
	}
	f.printConditions(w)
	// Scripts read the paths, so these lines are not wrapped.
	fmt.Fprintf(f.out.told(), "Results: %s\n", brief.Line(f.out.results()))
	f.out.listFiles(f.out.told())
	return nil
}

// lacksClients reports whether the number of clients may have limited an answer. By Little's law,
// a target that answers just within the bound needs rate x bound writes in flight.
func lacksClients(s *subject, a result.Answer) bool {
	if a.Above == nil || a.Above.Outcome != result.Missed {
		return false
	}
	inFlight := float64(s.scenario.Clients * s.scenario.Inflight * s.scenario.Batch)
	waited := func(r result.Result) bool {
		return r.Rate == a.Above.Rate && r.Generator != nil && r.Generator.Waited > 0
	}
	return inFlight < a.Above.Rate*a.Goal.Bound/1e6 && slices.ContainsFunc(s.probes, waited)
}

// printConditions prints the targets that were not measured, other load on the machine, and the
// outcome of the safety checks.
func (f *rateFinder) printConditions(w io.Writer) {
	if len(f.absent) > 0 {
		fmt.Fprintln(w, "Not measured:")
	}
	for _, err := range f.absent {
		fmt.Fprintf(w, "    %s\n", brief.Line(err.Error()))
	}
	disturbed := slices.DeleteFunc(slices.Clone(f.results), func(r result.Result) bool { return r.Disturbed == "" })
	if len(disturbed) > 0 {
		fmt.Fprintf(w, "The machine was disturbed in %d of %s, and a miss there does not count. The first: %s.\n",
			len(disturbed), setting.Plural(len(f.results), "probe"), disturbed[0].Disturbed)
	}
	report.PrintPauses(w, f.results, f.search.goal)
	title := "Safety:"
	for _, line := range report.Safe(f.results) {
		fmt.Fprintf(w, "%-7s %s\n", title, line)
		title = ""
	}
}
