package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/brief"
)

// output has the output files of a run. The fields of the first group are flags.
type output struct {
	dir               string
	files             map[string]*string // by the flags that name them
	cpuprofile, trace string             // directories
	limits            []report.Limit
	baseline          string
	quiet             bool
	namedPeers        bool // --peer was given
	all               bool // tables, also those of stages and the machine
	oneScreen         bool // since a page has the rest
	stdout, stderr    io.Writer
	prefix            string // comes before the profile in the name of the result file

	planned  *plannedResults
	stem     string                 // of the file of results
	data     *cleanup.Dir           // of the run
	file     *os.File               // of results, from the first one on
	settled  int64                  // its bytes that will not be written again
	streams  []*stream              // the open files that flags name
	optional cleanup.NewDirectories // for profiles and baselines; removed if they stay empty
	profiled bool                   // profiles were written
	said     []string               // lines about files, for the end
}

// open creates the directories, and checks the files that flags name. After an error nothing is
// left.
func (o *output) open(planned *plannedResults) (err error) {
	var made cleanup.NewDirectories
	defer func() {
		if err != nil {
			slices.Concat(made, o.optional).RemoveEmpty()
		}
	}()
	if err := o.createDirectories(&made); err != nil {
		return err
	}
	if err := o.checkFiles(planned); err != nil {
		return err
	}
	if o.data, err = cleanup.MakeDir(o.dir); err != nil {
		return usagef("--out %s: %v, want %s", brief.Value(o.dir), cause(err), wantsDirectory)
	}
	o.planned, o.stem = planned, time.Now().UTC().Format("20060102T150405Z")+"-"+o.prefix+planned.plan.Profile
	return nil
}

// results returns the name of the file of results, "none" before there are any.
func (o *output) results() string {
	if o.file == nil {
		return "none"
	}
	return o.file.Name()
}

// sweep removes the leftovers of killed runs in a directory.
func (o *output) sweep(dir string) {
	removed, err := cleanup.Sweep(dir)
	if len(removed) > 0 && !o.quiet {
		fmt.Fprintf(o.stderr, "Removed the files of a killed run: %s\n", strings.Join(removed, ", "))
	}
	if err != nil {
		fmt.Fprintf(o.stderr, "Could not remove the files of a killed run: %v\n", brief.Error(err))
	}
}

// save writes the results that one scenario has in a round, over those that it had before. Once
// they are final, it also adds them to the files that flags name, which can't be changed later.
func (o *output) save(results []result.Result, final bool) error {
	var lines bytes.Buffer
	for i := range results {
		if err := result.WriteLine(&lines, &results[i]); err != nil {
			return err
		}
	}
	err := o.rewrite(lines.Bytes())
	if err != nil {
		err = fmt.Errorf("--out %s: %w", brief.Value(o.dir), err)
	} else if final {
		o.settled += int64(lines.Len())
	}
	if final {
		err = errors.Join(err, o.writeMore(results))
	}
	return err
}

// rewrite replaces the lines at the end of the results file that are not settled. If the disk is
// full, the file ends with its last complete line.
func (o *output) rewrite(lines []byte) (err error) {
	if len(lines) == 0 {
		return nil
	}
	if o.file == nil {
		if o.file, err = result.Create(filepath.Join(o.dir, o.stem)); err != nil {
			return err
		}
	}
	if _, err := o.file.Seek(o.settled, io.SeekStart); err != nil {
		return err
	}
	n, err := o.file.Write(lines) // WriteAt does not count the bytes of a partial write
	complete := bytes.LastIndexByte(lines[:n], '\n') + 1
	return errors.Join(err, o.file.Truncate(o.settled+int64(complete)))
}

// told returns the stream for messages, which is not that of results.
func (o *output) told() io.Writer {
	switch {
	case o.quiet:
		return io.Discard
	case o.path("json") == "-" || o.path("csv") == "-":
		return &checkedWriter{to: o.stderr}
	}
	return o.stdout
}

// finish prints the table and the paths of the files.
func (o *output) finish(results []result.Result) {
	w := o.told()
	if o.oneScreen {
		report.PrintBrief(w, results)
		fmt.Fprintln(w, "The report has the loads, limits and warnings of all rows; --details also prints them.")
	} else {
		report.Print(w, results, o.all)
	}
	fmt.Fprintf(w, "Results: %s\n", brief.Line(o.results()))
	o.listFiles(w)
}

// close closes the files and removes the data.
func (o *output) close() error {
	err := o.data.Remove()
	if o.file != nil {
		err = errors.Join(err, o.file.Close())
	}
	for _, s := range o.streams {
		err = errors.Join(err, o.closeStream(s))
	}
	o.optional.RemoveEmpty()
	return err
}

// progress returns the live line, if there is a terminal that supports it.
func (o *output) progress() *measure.Progress {
	f, ok := fileOf(o.stderr)
	if !ok || o.quiet || isDumb() || !term.IsTerminal(int(f.Fd())) {
		return &measure.Progress{}
	}
	return measure.NewProgress(f, func() int {
		columns, _, _ := term.GetSize(int(f.Fd()))
		return columns
	})
}

// isDumb reports whether the terminal supports no control codes. Only on Windows does a capable one
// leave TERM unset.
func isDumb() bool {
	kind := os.Getenv("TERM")
	return kind == "dumb" || (kind == "" && runtime.GOOS != "windows")
}

// checkedWriter keeps the first error, so that callers need not check each write. Control codes, as
// in a results file of somebody else, don't reach the terminal.
type checkedWriter struct {
	to  io.Writer
	err error
}

// Write does nothing after an error.
func (w *checkedWriter) Write(data []byte) (int, error) {
	if w.err != nil {
		return 0, w.err
	}
	if _, w.err = w.to.Write(bytes.Map(setting.PlainRune, data)); w.err != nil {
		return 0, w.err
	}
	return len(data), nil
}

const (
	// columnsDefault is the width of a terminal that doesn't know its own.
	columnsDefault = 100
	// columnsUnlimited is the width of a pipe or file, where scripts expect one record on each
	// line.
	columnsUnlimited = math.MaxInt32
)

// Columns implements [report.Screen]. As in POSIX, the variable COLUMNS overrides the terminal.
func (w *checkedWriter) Columns() int {
	if columns, err := strconv.Atoi(os.Getenv("COLUMNS")); err == nil && columns > 0 {
		return columns
	}
	if !w.isTerminal() {
		return columnsUnlimited
	}
	f, _ := fileOf(w.to)
	if columns, _, err := term.GetSize(int(f.Fd())); err == nil && columns > 0 {
		return columns
	}
	return columnsDefault
}

func (w *checkedWriter) isTerminal() bool {
	f, ok := fileOf(w.to)
	return ok && term.IsTerminal(int(f.Fd()))
}

// plainWriter keeps control codes from standard error. Unlike a [checkedWriter] it has no state, so
// goroutines may share it.
type plainWriter struct{ to io.Writer }

// Write implements [io.Writer].
func (w plainWriter) Write(data []byte) (int, error) {
	if _, err := w.to.Write(bytes.Map(setting.PlainRune, data)); err != nil {
		return 0, err
	}
	return len(data), nil
}

// fileOf returns the file that a stream writes to.
func fileOf(w io.Writer) (*os.File, bool) {
	if plain, ok := w.(plainWriter); ok {
		w = plain.to
	}
	f, ok := w.(*os.File)
	return f, ok
}
