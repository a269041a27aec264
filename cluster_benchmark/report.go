package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/internal/brief"
)

func reportCommand(stdout, stderr io.Writer) *cobra.Command {
	out := output{stdout: stdout, stderr: stderr}
	var name string
	var reading histogramFlags
	c := &cobra.Command{
		Use:   "report RESULT...",
		Short: "Write results as one HTML page with charts, or as CSV",
		Long: `Write the results of one or more files as one HTML page that works offline: differences between the files, throughput and latency against
settings that vary, latency by percentile and over time, the stages of a write, settings, environment and safety checks.

Duplicate results count once. Results of several commits or machines in one file are shown side by side.

` + histogramsHelp + `

The page is named after the files, and lies beside the first, unless --html names it. An existing report is replaced, any other file is not.

--csv and --benchfmt write what they write for "run", for spreadsheets and benchstat. With them, a page is written only if --html names one.

Exit codes: 0; 1 if a file or standard output could not be written completely; 2 if a file has no results or can't be created.`,
		Example: `  cluster_benchmark report results/sweep.jsonl
  cluster_benchmark report results/old.jsonl results/new.jsonl --html old-new.html
  cluster_benchmark report results/*.jsonl --csv all.csv`,
		Args: arguments(1, math.MaxInt, "files of results"),
		RunE: func(_ *cobra.Command, args []string) error {
			if name == "" && out.path("csv") == "" && out.path("benchfmt") == "" {
				name = pageName(args)
			}
			return reportOn(&out, args, reading, name)
		},
	}
	addPath(c, &name, "html", "FILE", wantsFile, "the file to write")
	addHistogramFlags(c, &reading)
	addFiles(c, &out, "benchfmt", "csv")
	return c
}

// namedMax is how many files a page is named after.
const namedMax = 3

// pageName returns the default name of a page about files.
func pageName(files []string) string {
	stem := func(file string) string { return strings.TrimSuffix(file, filepath.Ext(file)) }
	name := stem(files[0])
	for _, file := range files[1:min(len(files), namedMax)] {
		name += "+" + stem(filepath.Base(file))
	}
	return name + ".html"
}

// writeReport is [reportOn] for files of results.
func writeReport(out *output, files []string, name string) error {
	return reportOn(out, files, histogramFlags{}, name)
}

// reportOn writes results to the files that flags name, and a page unless name is "".
func reportOn(out *output, files []string, reading histogramFlags, name string) error {
	if err := out.checkFiles(nil); err != nil {
		return err
	}
	sources, err := readSources(files, reading)
	if err != nil {
		return err
	}
	for _, flag := range []string{"csv", "benchfmt"} {
		if at := slices.IndexFunc(sources, report.Source.Imported); at >= 0 && out.path(flag) != "" {
			return usagef("--%s: %s is a histogram, want files of results", flag, brief.Value(sources[at].Name))
		}
	}
	measured := slices.Concat(report.Results(sources)...)
	if name != "" {
		if err := writePage(sources, name); err != nil {
			return err
		}
		fmt.Fprintf(out.told(), "Report: %s\n", brief.Line(name))
	}
	err = out.writeAll(measured)
	out.listFiles(out.told())
	return err
}

func writePage(sources []report.Source, name string) error {
	result.FindDisturbed(report.Results(sources)...)
	if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() { // others may wait
		if old, err := os.ReadFile(name); err == nil && !bytes.HasPrefix(old, []byte(report.Mark)) {
			return usagef("--html %s: there is a file that is no report, want another name", brief.Value(name))
		}
	}
	var page bytes.Buffer
	if err := report.Write(&page, sources); err != nil {
		return err
	}
	err := os.WriteFile(name, page.Bytes(), 0o644)
	if path := (*fs.PathError)(nil); errors.As(err, &path) && path.Op == "write" { // not the name is at fault, but the disk
		return fmt.Errorf("--html %s: %w", brief.Value(name), path.Err)
	}
	if err != nil {
		return usagef("--html %s: %v, want %s", brief.Value(name), cause(err), wantsFile)
	}
	return nil
}
