package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/internal/brief"
)

// comparison has the flags of the commands compare and versus.
type comparison struct {
	failAbove *float64 // percent
	limits    []report.Limit
	verdicts  verdictFiles
	baseline  string // stands before the files
	page      string
	rows      []string // names of the rows to compare, nil for all
	reading   histogramFlags
}

// verdictsHelp describes the rule and its exit codes for compare.
var verdictsHelp = `Each ratio has a 95 % confidence interval over the rounds: from the ratios within rounds if both sides are of one run,
as those of "versus" are, else from the two samples. "better" and "worse" mean that it excludes 1, "noise" that it
does not. A verdict needs ` + strconv.Itoa(report.RoundsMin) + ` rounds on each side (run with --rounds), and for a percentile 10 slower operations in each
round. Rounds that other programs or machines disturbed are named, and left out if enough others remain.

A gate passes if the whole interval is within its limit, for every scenario of the first file. It fails if a whole
interval is beyond the limit, a safety check failed, or a round has 0 put/s. Otherwise it is undecided, and says how
many rounds it needs. --fail-above checks the ratios of put/s, read/s and their p99. --limit checks the medians of
millrace in all files but the first; with fewer than ` + strconv.Itoa(report.RoundsMin) + ` rounds there is no interval, and all rounds must agree.`

func compareCommand(stdout, stderr io.Writer) *cobra.Command {
	out := output{stdout: stdout, stderr: stderr}
	var asked comparison
	c := &cobra.Command{
		Use:   "compare OLD NEW... | compare --baseline NAME NEW... | compare RESULT",
		Short: "Compare results: ratios, verdicts, latency curves",
		Long: `Compare two or more result files, or the targets of one. For each scenario that some of them share: medians over the
rounds, their spread, the ratio to the first file that has it, a verdict, and latency by percentile. If no scenario is
shared, results that differ in one setting are compared, and the setting is named. A single file with one target is
compared by where its nodes ran or by a setting that it sweeps, or else by its named rows. --row chooses rows.
Named rows may differ in any number of settings, and are compared with the first. If they sweep a setting, its values are usually compared
within each row; the heading says what is compared.

` + verdictsHelp + `

A run prepares 64 MiB of log files before the first write, and takes a snapshot every 32 MiB so that the log can reuse them. A log without
these files is slower at first, so a different or unrecorded set-up is pointed out.

Files may be compressed with gzip or zstd. Duplicate results count once. A file with results of several commits or
machines, as from "versus --json", is treated as one file for each.

` + histogramsHelp + ` They are shown beside each scenario of the other files.
"report --help-all" has the details of these formats, and the size limits of all files.

--csv writes the compared results in the format of "run". "report --csv" takes any files, even a single one.

Exit codes: 0; 1 if a gate failed, or a file or standard output could not be written completely; 2 if a gate is
undecided and none failed, if a file has no results, if nothing can be compared, or if no result has the figure of a
--limit. Standard error names each figure that did not pass.`,
		Example: `  cluster_benchmark compare results/old.jsonl results/new.jsonl
  cluster_benchmark compare --fail-above 5 results/old.jsonl results/new.jsonl
  cluster_benchmark compare --limit 'p99<20ms' results/old.jsonl results/new.jsonl
  cluster_benchmark compare --fail-above 5 --verdict-markdown verdict.md results/old.jsonl results/new.jsonl
  cluster_benchmark compare --row 'no sessions or TLS' --row 'sessions and TLS' results/service.jsonl
  cluster_benchmark compare --baseline durable results/new.jsonl`,
		Args: arguments(1, math.MaxInt, "files of results"),
		RunE: func(_ *cobra.Command, args []string) error { return asked.run(&out, args) },
	}
	c.Flags().SortFlags = false
	asked.addGates(c)
	addBaseline(c, &asked.baseline, "baseline", "compare with the baseline that \"run --save-baseline NAME\" saved for this kind of machine")
	const aboutRow = "compare only this row of the profile; repeat it to compare rows of one file with the first one named"
	addFlag(c, "row", "NAME", "the name of a row", aboutRow, func(name string) error {
		if !slices.Contains(asked.rows, name) {
			asked.rows = append(asked.rows, name)
		}
		return nil
	})
	addHistogramFlags(c, &asked.reading)
	addFiles(c, &out, "csv")
	addPath(c, &asked.page, "html", "FILE", wantsFile, "also write the page that \"report\" writes")
	return c
}

// addGates adds the flags that can fail a comparison, and those that write its verdicts.
func (asked *comparison) addGates(c *cobra.Command) {
	const about = "pass only if the rounds show that put/s and read/s dropped, and their p99 rose, by at most this many percent"
	addFlag(c, "fail-above", "PERCENT", "a number from 0 to 1000", about, func(text string) error {
		v, err := strconv.ParseFloat(text, 64)
		if asked.failAbove = &v; err != nil || !(v >= 0 && v <= 1000) {
			return errNoValue
		}
		return nil
	})
	addLimits(c, &asked.limits, "millrace in any file but the first")
	asked.verdicts.addFlags(c)
}

func (asked *comparison) run(out *output, files []string) (err error) {
	if err := out.checkFiles(nil); err != nil {
		return err
	}
	if err := asked.verdicts.open(out); err != nil {
		return err
	}
	sources, err := asked.read(files)
	if err != nil {
		return err
	}
	if err := asked.keepRows(sources); err != nil {
		return err
	}
	if at := slices.IndexFunc(sources, report.Source.Imported); at >= 0 && out.path("csv") != "" {
		return usagef("--csv: %s is a histogram, want files of results", brief.Value(sources[at].Name))
	}
	measured := slices.Concat(report.Results(sources)...)
	result.FindDisturbed(report.Results(sources)...)
	var whole *report.Source
	if len(sources) == 1 {
		whole = &sources[0]
		sources = report.Parts(whole.Results)
		if len(asked.rows) > 1 { // even if the file has several targets
			sources = report.Rows(whole.Results)
		}
		if len(sources) == 1 {
			return usagef("compare: %s holds no results that differ in one setting alone: nothing to compare, want another file", brief.Value(whole.Name))
		}
	}
	if err := report.Compare(out.told(), sources); err != nil {
		return usagef("compare: %v", err)
	}
	written := errors.Join(out.writeAll(measured), asked.writePage(out, sources, whole))
	judged := asked.judge(out, sources, whole)
	out.listFiles(out.told())
	return errors.Join(written, judged)
}

// read returns the sources of the files, after those of the baseline.
func (asked *comparison) read(files []string) ([]report.Source, error) {
	sources, err := readSources(files, asked.reading)
	if err != nil || asked.baseline == "" {
		return sources, err
	}
	if sources[0].Imported() {
		return nil, usagef("--baseline: %s is a histogram and names no machine, want a file of results first", brief.Value(sources[0].Name))
	}
	old, err := readSources([]string{baselineFile(sources[0].Results[0].Machine.Kind(), asked.baseline)}, histogramFlags{})
	return append(old, sources...), err
}

// keepRows leaves each source with the rows that --row names, in that order.
func (asked *comparison) keepRows(sources []report.Source) error {
	for i, s := range sources {
		if len(asked.rows) == 0 || s.Imported() {
			continue
		}
		rows := map[string][]result.Result{}
		var known []string
		for _, row := range report.Rows(s.Results) {
			if row.Name != "" {
				rows[row.Name], known = row.Results, append(known, brief.Quote(row.Name))
			}
		}
		sources[i].Results = nil
		for _, name := range asked.rows {
			if rows[name] == nil {
				return usagef("--row %s: want a row of %s, which has %s",
					brief.Quote(name), brief.Value(s.Name), cmp.Or(strings.Join(known, ", "), "none"))
			}
			sources[i].Results = append(sources[i].Results, rows[name]...)
		}
	}
	return nil
}

// writePage writes the page, if --html asks for it. whole is the file that the sources are parts
// of, or nil.
func (asked *comparison) writePage(out *output, sources []report.Source, whole *report.Source) error {
	if asked.page == "" {
		return nil
	}
	if whole != nil {
		sources = []report.Source{*whole}
	}
	if err := writePage(sources, asked.page); err != nil {
		return err
	}
	fmt.Fprintf(out.told(), "Report: %s\n", brief.Line(asked.page))
	return nil
}

// judge applies the gates, prints their outcomes and writes the verdicts. whole is the file that
// the sources are parts of, or nil.
func (asked *comparison) judge(out *output, sources []report.Source, whole *report.Source) error {
	limited, baseline := sources[1:], sources
	if whole != nil {
		limited, baseline = []report.Source{*whole}, nil
	}
	limits := limitGates(asked.limits, limited, baseline)
	gates, failures := limits, []error{failedChecks("beyond a limit", limits...)}
	if asked.failAbove != nil {
		gate := report.FailAbove(sources, *asked.failAbove, whole != nil)
		worse := failedChecks(fmt.Sprintf("worse than A by more than %g %%, or not to be used", *asked.failAbove), gate)
		gates, failures = slices.Insert(gates, 0, gate), slices.Insert(failures, 0, worse)
	}
	for i := range gates {
		fmt.Fprintf(out.told(), "%s: %s\n", gates[i].Name, gates[i].Tally())
	}
	written := asked.verdicts.write(out.told(), &report.Verdicts{Sources: sources, Gates: gates})
	return errors.Join(written, gateError(errors.Join(failures...), gates))
}

// checkLimits returns an error that lists the figures that are not shown to keep to their limits.
// name is that of the results, "" if there are no others.
func checkLimits(limits []report.Limit, name string, results []result.Result) error {
	gates := limitGates(limits, []report.Source{{Name: name, Results: results}}, nil)
	return gateError(failedChecks("beyond a limit", gates...), gates)
}

// limitGates checks each limit in the limited sources, which must also have the scenarios of the
// first of all.
func limitGates(limits []report.Limit, limited, all []report.Source) (gates []report.Gate) {
	for _, l := range report.WithFailures(limits, limited) {
		gate := report.Gate{Name: "--limit " + l.String()}
		for _, s := range limited {
			gate.Checks = append(gate.Checks, l.Check(s)...)
		}
		gate.Checks = append(gate.Checks, l.Missing(all)...)
		gates = append(gates, gate)
	}
	return gates
}

// failedChecks lists the failed checks of gates below a title. It is nil if none failed.
func failedChecks(title string, gates ...report.Gate) error {
	var lines []string
	for i := range gates {
		for _, line := range gates[i].Lines(report.Failed) {
			if !slices.Contains(lines, line) { // unusable figures fail every limit
				lines = append(lines, line)
			}
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return errors.New(title + ":\n    " + strings.Join(lines, "\n    "))
}

// gateError adds the undecided checks of gates to their failures. Without a failure it returns a
// usage error, so that scripts can tell a regression (1) from a measurement that shows too little
// (2).
func gateError(failed error, gates []report.Gate) error {
	var undecided error
	for i := range gates {
		if lines := gates[i].Lines(report.Undecided); len(lines) > 0 {
			undecided = errors.Join(undecided, fmt.Errorf("%s is undecided:\n    %s", gates[i].Name, strings.Join(lines, "\n    ")))
		}
	}
	if failed == nil && undecided != nil {
		return usagef("%v", undecided)
	}
	return errors.Join(failed, undecided)
}

// baselinesDir has a folder of baselines for each kind of machine. Like results it is below the
// current directory, so that baselines are beside the profiles of a checkout.
var baselinesDir = filepath.Join("profiles", "baselines")

func baselineFile(kind, name string) string { return filepath.Join(baselinesDir, kind, name+".jsonl") }
