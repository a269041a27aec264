package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/internal/brief"
)

// verdictFormat is a format in which a comparison's verdicts can be written.
type verdictFormat struct {
	flag, about string
	mark        string // how such a file begins
	write       func(*report.Verdicts, io.Writer) error
}

var verdictFormats = [...]verdictFormat{
	{"verdict-markdown", "write the verdicts as Markdown, for a pull request", report.MarkdownMark, (*report.Verdicts).WriteMarkdown},
	{"verdict-json", "write the verdicts as JSON", report.JSONMark, (*report.Verdicts).WriteJSON},
}

// verdictFiles has the paths that the flags of [verdictFormats] name.
type verdictFiles struct {
	paths  [len(verdictFormats)]string
	stdout io.Writer // for the path "-"
}

func (v *verdictFiles) addFlags(c *cobra.Command) {
	for i, f := range verdictFormats {
		addPath(c, &v.paths[i], f.flag, "FILE", wantsJSON, f.about+"; - for standard output; replaces only earlier verdicts")
	}
}

// open refuses paths that could not be written after a long measurement. If one of them is standard
// output, it sends all other text to standard error. Errors are usage errors.
func (v *verdictFiles) open(out *output) error {
	taken := map[string]string{} // flags by their paths
	for _, f := range formats {
		if path := out.path(f.name); path != "" {
			taken[filepath.Clean(path)] = f.name
		}
	}
	for i, f := range verdictFormats {
		path := v.paths[i]
		if path == "" {
			continue
		}
		if other, ok := taken[filepath.Clean(path)]; ok {
			return usagef("--%s %s: --%s writes there, want another file", f.flag, brief.Value(path), other)
		}
		taken[filepath.Clean(path)] = f.flag
		if path == "-" {
			v.stdout, out.stdout = out.stdout, &checkedWriter{to: out.stderr}
		} else if err := f.prepare(path); err != nil {
			return usagef("--%s %s: %v, want %s", f.flag, brief.Value(path), cause(err), wantsJSON)
		}
	}
	return nil
}

// prepare returns why a file can't take verdicts. It creates missing directories. An existing file
// must be empty, as the summary of a CI job is, or have earlier verdicts. It is emptied, so that
// these can't pass for the verdicts of a command that fails before it has any.
func (f *verdictFormat) prepare(path string) error {
	_, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		file, err := create(path)
		if err != nil {
			return err
		}
		return errors.Join(file.Close(), os.Remove(path))
	case err != nil:
		return err
	case isDevice(path): // a pipe would end if it were opened and closed
		return nil
	}
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	begin, err := io.ReadAll(io.LimitReader(file, int64(len(f.mark))))
	if err != nil {
		return err
	}
	if len(begin) > 0 && string(begin) != f.mark {
		return errors.New("the file has other content and is not overwritten")
	}
	return file.Truncate(0)
}

// write writes the verdicts, and names their files on w.
func (v *verdictFiles) write(w io.Writer, verdicts *report.Verdicts) (failure error) {
	for i, f := range verdictFormats {
		path := v.paths[i]
		if path == "" {
			continue
		}
		var text bytes.Buffer
		err := f.write(verdicts, &text)
		switch {
		case err != nil:
		case path == "-":
			_, err = v.stdout.Write(text.Bytes())
		default:
			if err = os.WriteFile(path, text.Bytes(), 0o644); err == nil {
				fmt.Fprintf(w, "Verdicts: %s\n", brief.Line(path))
			}
		}
		if err != nil {
			failure = errors.Join(failure, fmt.Errorf("--%s %s: %w", f.flag, brief.Value(path), cause(err)))
		}
	}
	return failure
}
