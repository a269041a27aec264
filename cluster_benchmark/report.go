package main

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/errno"
)

func reportCommand(stdout, stderr io.Writer) *cobra.Command {
	out := output{stdout: stdout, stderr: stderr}
	var name, bars, histograms string
	var reading histogramFlags
	c := &cobra.Command{
		Use:   "report RESULT...",
		Short: "Write results as one HTML page with charts, or as CSV",
		Long: `Write the results of one or more files as one HTML page that works offline. It begins with the answer in a
sentence and a chart: latency by percentile or, for open loops at several rates, by achieved throughput.
Tables and further charts follow, and then warnings, safety checks and set-ups, folded.

Duplicate results count once. Results of several commits or machines in one file are shown side by side.

` + histogramsHelp + `

The page is named after the files, and is written next to the first, unless --html names it. An existing report is replaced, any other file is not.

--csv and --benchfmt work as they do for "run", for spreadsheets and benchstat. --svg writes a picture of throughput and p99,
for a README. --histogram-svg writes one of latency histograms, and also takes histogram files.
In both, each run uses its undisturbed rounds if there are at least six.
With any of these flags, a page is written only if --html names one.

Exit codes: 0; 1 if a file or standard output could not be written completely; 2 if a file has no results or can't be created.

` + fileTopics,
		Example: `  cluster_benchmark report results/sweep.jsonl
  cluster_benchmark report results/old.jsonl results/new.jsonl --html old-new.html
  cluster_benchmark report results/*.jsonl --csv all.csv
  cluster_benchmark report results/latency.jsonl wrk2.txt --histogram-svg latency.svg`,
		Args: arguments(1, math.MaxInt, "files of results"),
		RunE: func(_ *cobra.Command, args []string) error {
			if name == "" && bars == "" && histograms == "" && out.path("csv") == "" && out.path("benchfmt") == "" {
				name = pageName(args)
			}
			if bars != "" || histograms != "" {
				if err := writePictures(&out, args, reading, bars, histograms); err != nil {
					return err
				}
			}
			return reportOn(&out, args, reading, name)
		},
	}
	addPath(c, &name, "html", "FILE", wantsFile, "the file to write")
	addPath(c, &bars, "svg", "FILE", wantsFile, "write a picture of throughput and p99 to this file")
	addPath(c, &histograms, "histogram-svg", "FILE", wantsFile, "write a picture of latency histograms to this file")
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
		for _, s := range sources {
			for _, text := range s.Results[0].Ignored {
				fmt.Fprintf(out.stderr, "%s: %s: %s.\n", report.IgnoredWarning, s.Name, text)
			}
		}
		fmt.Fprintf(out.told(), "Report: %s\n", brief.Line(name))
	}
	err = out.writeAll(measured)
	out.listFiles(out.told())
	return err
}

// writePage writes the page on the sources to a file.
func writePage(sources []report.Source, name string) error {
	return writeRendered(sources, "html", name, report.Mark, report.Write)
}

// writePictures writes the pictures of --svg and --histogram-svg, each unless its name is "".
func writePictures(out *output, files []string, reading histogramFlags, bars, histograms string) error {
	if bars != "" && filepath.Clean(bars) == filepath.Clean(histograms) {
		return usagef("--histogram-svg %s: --svg writes this file, want another name", brief.Value(histograms))
	}
	sources, err := readSources(files, reading)
	if err != nil {
		return err
	}
	if at := slices.IndexFunc(sources, report.Source.Imported); at >= 0 && bars != "" {
		return usagef("--svg: %s is a histogram, want files of results, or --histogram-svg", brief.Value(sources[at].Name))
	}
	for _, picture := range []struct {
		flag, name string
		render     func(io.Writer, []report.Source) error
	}{{"svg", bars, report.WritePicture}, {"histogram-svg", histograms, report.WriteHistograms}} {
		if picture.name == "" {
			continue
		}
		if err := writeRendered(sources, picture.flag, picture.name, report.PictureMark, picture.render); err != nil {
			return err
		}
		fmt.Fprintf(out.told(), "Picture: %s\n", brief.Line(picture.name))
	}
	return nil
}

// writeRendered writes the file that a flag names. It replaces one that begins with the mark, and
// no other.
func writeRendered(sources []report.Source, flag, name, mark string, render func(io.Writer, []report.Source) error) error {
	result.FindDisturbed(report.Results(sources)...)
	if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() { // others may wait
		if old, err := os.ReadFile(name); err == nil && !bytes.HasPrefix(old, []byte(mark)) {
			return usagef("--%s %s: the file exists and is not a report, want another name", flag, brief.Value(name))
		}
	}
	var rendered bytes.Buffer
	if err := render(&rendered, portable(sources, filepath.Dir(name))); err != nil {
		return err
	}
	err := replaceFile(name, rendered.Bytes())
	var failed *fs.PathError
	switch {
	case err == nil:
		return nil
	case errno.Is(err, syscall.ENOSPC), errors.As(err, &failed) && slices.Contains([]string{"write", "sync", "close"}, failed.Op):
		return fmt.Errorf("--%s %s: %w", flag, brief.Value(name), cause(err)) // the disk is at fault, not the name
	}
	return usagef("--%s %s: %v, want %s", flag, brief.Value(name), cause(err), wantsFile)
}

// replaceFile writes a file beside the old one and then renames it, so that a failure leaves the
// old one intact. It writes in place to a device or pipe, and in a directory that takes no new
// files.
func replaceFile(name string, data []byte) error {
	if target, err := filepath.EvalSymlinks(name); err == nil {
		name = target
	}
	old, missing := os.Stat(name)
	if missing == nil && !old.Mode().IsRegular() {
		return os.WriteFile(name, data, 0o644)
	}
	beside := filepath.Join(filepath.Dir(name), ".report-"+rand.Text())
	f, err := os.OpenFile(beside, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrPermission) {
		return os.WriteFile(name, data, 0o644)
	}
	if err != nil {
		return err
	}
	if missing == nil {
		_ = f.Chmod(old.Mode().Perm()) // some file systems have no permissions
	}
	_, err = f.Write(data)
	if err = cmp.Or(err, f.Sync(), f.Close()); err == nil { // some disks report that they are full only at the sync
		err = os.Rename(beside, name)
	}
	if err != nil {
		_ = os.Remove(beside) // the error at hand says more
	}
	return err
}

// portable returns a copy of the sources for a page in a directory. The page is read elsewhere, so
// their names lose the directories that they can do without, and profiles become relative links.
func portable(sources []report.Source, dir string) []report.Source {
	sources = slices.Clone(sources)
	for i, name := range shortNames(sources) {
		s := &sources[i]
		s.Name, s.Results = name, slices.Clone(s.Results)
		for j := range s.Results {
			s.Results[j].ProfileFiles = links(s.Results[j].ProfileFiles, dir)
		}
	}
	return sources
}

// shortNames returns the names of sources with as few directories as keep them distinct.
func shortNames(sources []report.Source) (names []string) {
	var paths [][]string
	distinct := func(join func(path []string) []string) int {
		names = nil
		for _, path := range paths {
			names = append(names, strings.Join(join(path), "/"))
		}
		return len(slices.Compact(slices.Sorted(slices.Values(names))))
	}
	for _, s := range sources {
		paths = append(paths, splitDirectories(s.Name))
	}
	all := distinct(func(path []string) []string { return path })
	for kept := 1; distinct(func(path []string) []string { return path[max(0, len(path)-kept):] }) < all; {
		kept++
	}
	return names
}

// splitDirectories returns the directories in the name of a source, and then the rest. The rest may
// have slashes of its own, as in "all.jsonl (go.etcd.io/raft v3.6.0)".
func splitDirectories(name string) []string {
	parts := strings.Split(filepath.ToSlash(name), "/")
	n := 0
	for ; n+1 < len(parts); n++ {
		if info, err := os.Stat(strings.Join(parts[:n+1], "/") + "/"); err != nil || !info.IsDir() {
			break
		}
	}
	return append(parts[:n:n], strings.Join(parts[n:], "/"))
}

// links returns URLs, relative to a directory, of those files that still exist.
func links(files []string, dir string) (urls []string) {
	dir, _ = filepath.Abs(dir) // if it fails, so does Rel
	for _, file := range files {
		file, _ = filepath.Abs(file)
		relative, err := filepath.Rel(dir, file)
		if info, missing := os.Stat(file); err == nil && missing == nil && info.Mode().IsRegular() {
			urls = append(urls, (&url.URL{Path: filepath.ToSlash(relative)}).String())
		}
	}
	return urls
}
