package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/internal/brief"
)

// format is a kind of result file, which has its own flag.
type format struct {
	name, wants, about string
	title              string // precedes the path in the list of written files
	single             bool   // each file holds one result, else all
	// writer returns the function that adds results to w. planned stands for all that will come.
	writer func(w io.Writer, planned []result.Result) writeFunc
}

type writeFunc = func([]result.Result) error

// baselineFlag is the flag that saves a baseline. Its value is a name, from which the run makes the
// path of the file.
const baselineFlag = "save-baseline"

var formats = []format{
	{
		name: "json", wants: wantsJSON, title: "Results: ", writer: each(result.WriteLine),
		about: "also write the results, as they are measured, to this new file, or to standard output (-), which then has nothing else",
	}, {
		name: "hgrm", wants: wantsFile, title: "Histogram: ", single: true, writer: each(result.WriteHGRM),
		about: "new file for the latency histogram; several results get a file each, with the scenario in its name",
	}, {
		name: "hlog", wants: wantsFile, title: "Histogram log: ", single: true, writer: each(result.WriteHLog),
		about: "new file for an HdrHistogram log with a histogram per interval; several results as with --hgrm",
	}, {
		name: "benchfmt", wants: wantsFile, title: "Benchmarks: ",
		about:  "new file for the results in the format of Go benchmarks, for benchstat",
		writer: func(w io.Writer, _ []result.Result) writeFunc { return result.NewBenchmarkWriter(w).Write },
	}, {
		name: baselineFlag, wants: wantsFile, title: "Baseline: ", writer: each(result.WriteLine),
	}, {
		name: "csv", wants: wantsJSON, title: "Table: ",
		about: "new file for the results as CSV with units in the header, or - for standard output",
		writer: func(w io.Writer, planned []result.Result) writeFunc {
			table := result.NewCSVWriter(w, nil)
			table.Expect(planned)
			return table.Write
		},
	},
}

// each returns the writer of a format in which results do not depend on each other.
func each(write func(io.Writer, *result.Result) error) func(io.Writer, []result.Result) writeFunc {
	return func(w io.Writer, _ []result.Result) writeFunc {
		return func(results []result.Result) error {
			for i := range results {
				if err := write(w, &results[i]); err != nil {
					return err
				}
			}
			return nil
		}
	}
}

// addFiles adds the flags of some formats.
func addFiles(c *cobra.Command, out *output, names ...string) {
	out.files = map[string]*string{}
	for _, f := range formats {
		out.files[f.name] = new(string)
		if slices.Contains(names, f.name) {
			addPath(c, out.files[f.name], f.name, "FILE", f.wants, f.about)
		}
	}
}

// path returns the file that a flag names, "" without.
func (o *output) path(flag string) string {
	if path := o.files[flag]; path != nil {
		return *path
	}
	return ""
}

// checkFiles refuses files that could not be written later, and leaves none behind: a job that is
// killed early can then be repeated. planned is nil for a command that measures nothing. Errors are
// usage errors.
func (o *output) checkFiles(planned *plannedResults) (err error) {
	var made []string
	defer func() {
		for _, name := range made {
			err = errors.Join(err, os.Remove(name))
		}
	}()
	for _, f := range formats {
		path := o.path(f.name)
		names := []string{path}
		switch {
		case path == "", path == "-" && (f.name == "json" || o.path("json") != "-"):
			continue
		case path == "-":
			return usagef("--%s -: want a file, since standard output is that of --json", f.name)
		case f.single:
			names = planned.names(path)
		}
		for _, name := range names {
			if isDevice(name) { // a pipe would end if it were opened and closed
				continue
			}
			file, err := create(name)
			if err == nil {
				made, err = append(made, name), file.Close()
			}
			if errors.Is(err, fs.ErrExist) {
				return usagef("--%s %s: the file exists or is named twice, and is not overwritten, want another name, or remove it", f.name, brief.Value(name))
			}
			if err != nil {
				return usagef("--%s %s: %v, want %s", f.name, brief.Value(name), cause(err), f.wants)
			}
		}
	}
	return nil
}

// isDevice reports whether a path is that of a device or a pipe.
func isDevice(name string) bool {
	info, err := os.Stat(name)
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}

// create creates a file, and fails if it exists.
func create(name string) (*os.File, error) {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		return nil, syscall.EISDIR
	}
	return os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
}

// stream is a file that a flag names, while results are added to it.
type stream struct {
	format
	path    string
	file    *os.File // nil for standard output
	created bool     // the file is neither a device nor a pipe
	size    int64    // of the created file's complete results
	write   writeFunc
	failed  bool
}

// openStream creates the file of a format.
func (o *output) openStream(f format, path string, planned []result.Result) (*stream, error) {
	s := &stream{format: f, path: path}
	if path == "-" {
		s.write = f.writer(o.stdout, planned)
		return s, nil
	}
	var err error
	if s.created = !isDevice(path); s.created {
		s.file, err = create(path)
	} else {
		s.file, err = os.OpenFile(path, os.O_WRONLY, 0)
	}
	if err != nil {
		return nil, s.named(err)
	}
	s.write = f.writer(s.file, planned)
	return s, nil
}

// named adds the flag and the path to an error.
func (s *stream) named(err error) error {
	return fmt.Errorf("--%s %s: %w", s.name, brief.Value(s.path), cause(err))
}

// add writes results. After an error, as on a full disk, the file keeps the results that it had.
func (s *stream) add(results []result.Result) error {
	err := s.write(results)
	if err == nil && s.created {
		s.size, err = s.file.Seek(0, io.SeekCurrent)
	}
	if err == nil {
		return nil
	}
	s.failed = true
	if s.created {
		_ = s.file.Truncate(s.size) // the first error says more
	}
	return s.named(err)
}

// closeStream closes a file, and lists it if it is complete. It removes a file without results.
func (o *output) closeStream(s *stream) error {
	if s.file == nil {
		return nil
	}
	err := s.file.Close()
	if s.created && s.size == 0 {
		err = errors.Join(err, os.Remove(s.path))
	}
	if err != nil {
		return s.named(err)
	}
	if !s.failed {
		o.said = append(o.said, s.title+brief.Line(s.path))
	}
	return nil
}

// writeFile writes a complete file.
func (o *output) writeFile(f format, path string, results []result.Result) error {
	s, err := o.openStream(f, path, results)
	if err != nil {
		return err
	}
	return errors.Join(s.add(results), o.closeStream(s))
}

// writeAll writes the files that hold all results, for a command that measures nothing.
func (o *output) writeAll(results []result.Result) (failure error) {
	for _, f := range formats {
		if path := o.path(f.name); path != "" && !f.single && len(results) > 0 {
			failure = errors.Join(failure, o.writeFile(f, path, results))
		}
	}
	return failure
}

// writeSingle writes the files that hold one result. Its scenario has the plan's name for its
// target.
func (o *output) writeSingle(s result.Key, r *result.Result) (failure error) {
	for _, f := range formats {
		if path := o.path(f.name); path != "" && f.single {
			failure = errors.Join(failure, o.writeFile(f, o.planned.name(path, s, r.Round), []result.Result{*r}))
		}
	}
	return failure
}

// writeMore adds a run's latest results to the files that hold all results, so that a job that is
// killed has them. The baseline is left out: only a complete run may become one.
func (o *output) writeMore(results []result.Result) (failure error) {
	for _, f := range formats {
		path := o.path(f.name)
		if path == "" || f.single || f.name == baselineFlag || len(results) == 0 {
			continue
		}
		i := slices.IndexFunc(o.streams, func(s *stream) bool { return s.name == f.name })
		if i < 0 {
			s, err := o.openStream(f, path, o.planned.outlines())
			if err != nil {
				failure = errors.Join(failure, err)
				continue
			}
			i, o.streams = len(o.streams), append(o.streams, s)
		}
		failure = errors.Join(failure, o.streams[i].add(results))
	}
	return failure
}

// writeBaseline saves the results of a complete run as its baseline.
func (o *output) writeBaseline(results []result.Result) error {
	f := formats[slices.IndexFunc(formats, func(f format) bool { return f.name == baselineFlag })]
	if err := o.writeFile(f, o.path(baselineFlag), results); err != nil {
		return err
	}
	o.said = append(o.said, "          In a git checkout, commit it: until then, builds count as modified.")
	return nil
}

// listFiles prints the paths of the files that flags name.
func (o *output) listFiles(w io.Writer) {
	for _, line := range o.said {
		fmt.Fprintln(w, line)
	}
	o.listProfiles(w)
}
