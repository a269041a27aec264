package main

import (
	"fmt"
	"go/importer"
	"go/token"
	"io"
	"os"
	"os/exec"
	"strings"
)

const enginePath = "github.com/millrace/millrace/engine"

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "surface:", err)
		os.Exit(1)
	}
}

func run(patterns []string) error {
	list := exec.Command("go", append([]string{"list", "-export", "-deps", "-f", "{{.ImportPath}} {{.DepOnly}} {{.Export}}"}, patterns...)...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("go list %s: %w", strings.Join(patterns, " "), err)
	}
	var wanted []string
	exports := map[string]string{}
	for line := range strings.Lines(string(out)) {
		columns := strings.SplitN(strings.TrimSuffix(line, "\n"), " ", 3)
		exports[columns[0]] = columns[2]
		if columns[1] == "false" {
			wanted = append(wanted, columns[0])
		}
	}
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})
	engine, err := compiled.Import(enginePath)
	if err != nil {
		return err
	}
	for _, path := range wanted {
		pkg, err := compiled.Import(path)
		if err != nil {
			return err
		}
		fmt.Println(strings.Join(newLister(engine).list(pkg), "\n"))
	}
	return nil
}
