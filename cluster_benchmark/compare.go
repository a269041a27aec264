package main

import (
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

// comparison has the flags of the command compare.
type comparison struct {
	failAbove *float64 // percent
	limits    []report.Limit
	baseline  string // stands before the files
	reading   histogramFlags
}

func compareCommand(stdout, stderr io.Writer) *cobra.Command {
	out := output{stdout: stdout, stderr: stderr}
	var asked comparison
	c := &cobra.Command{
		Use:   "compare OLD NEW... | compare --baseline NAME NEW... | compare RESULT",
		Short: "Compare results: ratios, verdicts, latency by percentile",
		Long: `Compare two or more result files, or the targets of one. For each scenario that some of them share: medians over the rounds, their spread, the
ratio to the first file, a verdict, and latency by percentile. If no scenario is shared, results that differ in one setting are compared, and the
setting is named. A single file with one target is compared by where its nodes ran, or by the one setting that varies in it.

A verdict needs at least ` + strconv.Itoa(report.RoundsMin) + ` rounds on each side (run with --rounds), most of them undisturbed, and for a percentile 10 slower
operations in each round. "better" and "worse" are differences that a Mann-Whitney U test over the rounds finds at the 5 % level; anything else is
"noise". Rounds disturbed by other programs or machines are named.

Files may be compressed with gzip or zstd. Duplicate results count once. A file with results of several commits or machines, as from
"versus --json", is treated as one file for each.

--limit checks the medians of millrace in all files but the first against fixed values, however few rounds there are.

--csv writes the compared results in the format of "run". "report --csv" takes any files, even a single one.

Exit codes: 0; 1 with --limit if a figure is beyond it; 1 with --fail-above if put/s or read/s dropped, or a p99 rose, by more than that and more than
noise, or if figures can't be used, each of which is then named on standard error; 1 if --csv or standard output could not be written completely; 2 if
a file has no results, if nothing can be compared, if --fail-above has no verdict, or if no result has the figure of a --limit.`,
		Example: `  cluster_benchmark compare results/old.jsonl results/new.jsonl
  cluster_benchmark compare --fail-above 5 results/old.jsonl results/new.jsonl
  cluster_benchmark compare --limit 'p99<20ms' results/old.jsonl results/new.jsonl
  cluster_benchmark compare --baseline durable results/new.jsonl`,
		Args: arguments(1, math.MaxInt, "files of results"),
		RunE: func(_ *cobra.Command, args []string) error { return asked.run(&out, args) },
	}
	c.Flags().SortFlags = false
	asked.addGates(c)
	addBaseline(c, &asked.baseline, "baseline", "compare with the baseline that \"run --save-baseline NAME\" saved for this kind of machine")
	addHistogramFlags(c, &asked.reading)
	addFiles(c, &out, "csv")
	return c
}

// addGates adds the flags that can fail a comparison.
func (asked *comparison) addGates(c *cobra.Command) {
	const about = "exit with 1 if put/s or read/s dropped, or a p99 rose, by more than this many percent and by more than noise"
	addFlag(c, "fail-above", "PERCENT", "a number from 0 to 1000", about, func(text string) error {
		v, err := strconv.ParseFloat(text, 64)
		if asked.failAbove = &v; err != nil || !(v >= 0 && v <= 1000) {
			return errNoValue
		}
		return nil
	})
	addLimits(c, &asked.limits, "millrace in any file but the first")
}

func (asked *comparison) run(out *output, files []string) (err error) {
	if err := out.checkFiles(nil); err != nil {
		return err
	}
	sources, err := readSources(files, asked.reading)
	if err != nil {
		return err
	}
	if asked.baseline != "" {
		old, err := readSources([]string{baselineFile(sources[0].Results[0].Machine.Kind(), asked.baseline)}, histogramFlags{})
		if err != nil {
			return err
		}
		sources = append(old, sources...)
	}
	measured := slices.Concat(report.Results(sources)...)
	result.FindDisturbed(report.Results(sources)...)
	limited := sources[1:]
	if len(sources) == 1 {
		limited = sources
		if sources = report.Parts(sources[0].Results); len(sources) == 1 {
			return usagef("compare: %s holds no results that differ in one setting alone: nothing to compare, want another file", brief.Value(limited[0].Name))
		}
	}
	if err := report.Compare(out.told(), sources); err != nil {
		return usagef("compare: %v", err)
	}
	written := out.writeAll(measured)
	out.listFiles(out.told())
	return errors.Join(written, asked.judge(sources, limited))
}

// judge applies the gates: to all sources but the first, and limits to those that are limited.
func (asked *comparison) judge(sources, limited []report.Source) error {
	var wrong []error
	if asked.failAbove != nil {
		cases, _ := report.Cases(sources)
		worse, err := report.Gate(cases, *asked.failAbove)
		if err != nil {
			return usagef("--fail-above %g: %v", *asked.failAbove, err)
		}
		if len(worse) > 0 {
			wrong = append(wrong, fmt.Errorf("worse than A by more than %g %%, or not to be used:\n    %s", *asked.failAbove, strings.Join(worse, "\n    ")))
		}
	}
	for _, s := range limited {
		wrong = append(wrong, checkLimits(asked.limits, s.Name, s.Results))
	}
	return errors.Join(wrong...)
}

// checkLimits returns an error that lists the figures beyond their limits. letter is the name of the results, "" if there are no others.
func checkLimits(limits []report.Limit, letter string, results []result.Result) error {
	var beyond []string
	for _, l := range limits {
		lines, err := l.Beyond(letter, results)
		if err != nil {
			return usagef("--limit %s: %v", brief.Value(l.String()), err)
		}
		beyond = append(beyond, lines...)
	}
	if len(beyond) == 0 {
		return nil
	}
	return errors.New("beyond a limit:\n    " + strings.Join(beyond, "\n    "))
}

// baselinesDir has a folder of baselines for each kind of machine. Like results it is below the current directory, so that baselines
// are beside the profiles of a checkout.
var baselinesDir = filepath.Join("profiles", "baselines")

func baselineFile(kind, name string) string { return filepath.Join(baselinesDir, kind, name+".jsonl") }
