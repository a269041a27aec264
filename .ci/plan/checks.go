package main

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// check is a test that is too expensive to run for every commit.
type check struct {
	name string
	// test is a folder and the arguments for go test there. It is empty if .ci/run has a step for
	// the check.
	test string
	// seconds is a rough estimate of the CPU time, including builds.
	seconds int
	// paths lists the prefixes of the files that the check watches.
	paths []string
	// files reports whether the check watches a file besides those. It may be nil.
	files func(file string) bool
}

// watches reports whether a change of the file requires the check.
func (c check) watches(file string) bool {
	listed := slices.ContainsFunc(c.paths, func(prefix string) bool { return strings.HasPrefix(file, prefix) })
	return listed || (c.files != nil && c.files(file))
}

// checks lists all checks in the order in which .ci/run starts them.
func (r repository) checks(changed changes, now turn) ([]check, error) {
	wal, err := r.sourcesOf("wal")
	if err != nil {
		return nil, err
	}
	planted, err := r.plantedChecks(changed)
	if err != nil {
		return nil, err
	}
	fuzzers, err := r.fuzzers()
	if err != nil {
		return nil, err
	}
	crashes := check{
		name:    "crash tests",
		test:    fmt.Sprintf("wal -run Crash|Fault|Damage|Sync -thorough -parts %d -part %d", now.share, now.part()),
		seconds: 200,
		files:   wal,
	}
	return slices.Concat([]check{crashes}, planted, fuzzers, suiteChecks), nil
}

// suiteChecks test the benchmark suite. All of its packages import the engine, so they watch lists of
// paths instead of their imports. The API check and go test ./... cover the suite's use of the engine.
var suiteChecks = []check{
	{
		name:    "Rust",
		seconds: 300,
		paths: expand("cluster_benchmark/peers/{Cargo.,rustfmt.toml,programs_,harness/,openraft/,raft-rs/}",
			"cluster_benchmark/{measure,member,node,relay,result,safety,setting}/", "codec/frame.go", ".ci/rust"),
	},
	{
		name:    "Go peers",
		seconds: 200,
		paths: expand("go.mod", "go.sum", "cluster_benchmark/peers/{cluster.go,futures.go,program.go,standalone.go,dragonboat/,etcd/,events/,hashicorp/}",
			"cluster_benchmark/{child,cleanup,load,measure,member,node,pause,result,safety,setting,target}/", "internal/loopback/",
			"examples/events/{go.mod,eventlog/,pebblestate/}"),
	},
	{
		name:    "browser",
		seconds: 60,
		paths:   expand("cluster_benchmark/{report,result}/"),
	},
	{
		name:    "suite builds",
		seconds: 60,
		paths:   expand("bench.sh", "cluster_benchmark/{main.go,binary_test.go,versus,result/}"),
	},
	{
		name:    "broken builds",
		test:    "cluster_benchmark -builds -run BrokenBuild",
		seconds: 60,
		paths:   expand("cluster_benchmark/{binary_test.go,safety/,measure/}", "pipeline/{pace,apply}.go"),
	},
}

// expand expands one list of alternatives in braces in each pattern, as a shell does.
func expand(patterns ...string) (paths []string) {
	for _, pattern := range patterns {
		before, rest, _ := strings.Cut(pattern, "{")
		alternatives, after, _ := strings.Cut(rest, "}")
		for alternative := range strings.SplitSeq(alternatives, ",") {
			paths = append(paths, before+alternative+after)
		}
	}
	return paths
}

var fuzzTarget = regexp.MustCompile(`(?m)^func (Fuzz\w*)\(`)

// fuzzers returns a check for each fuzz target, including those in nested modules.
func (r repository) fuzzers() (checks []check, err error) {
	root := os.DirFS(string(r))
	sources := map[string]func(string) bool{} // by folder
	err = fs.WalkDir(root, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := file != "." && strings.HasPrefix(entry.Name(), ".")
		if entry.IsDir() && (hidden || entry.Name() == "testdata") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(file, "_test.go") {
			return nil
		}
		text, err := fs.ReadFile(root, file)
		if err != nil {
			return err
		}
		folder := path.Dir(file)
		for _, target := range fuzzTarget.FindAllSubmatch(text, -1) {
			if sources[folder] == nil {
				sources[folder], err = r.sourcesOf(folder)
				if err != nil {
					return err
				}
			}
			checks = append(checks, check{
				name:    "fuzzers",
				test:    fmt.Sprintf("%s -run ^$ -fuzz ^%s$ -fuzztime 2000x -fuzzminimizetime 100x", folder, target[1]),
				seconds: 4,
				files:   sources[folder],
			})
		}
		return nil
	})
	return checks, err
}

// sourcesOf returns a function that reports whether a file can affect the tests of the package in a
// folder: its own files and test data, and the code and go.mod of every package that it imports,
// directly or not.
func (r repository) sourcesOf(folder string) (func(string) bool, error) {
	const format = "{{with .Module}}{{$.Dir}}\n{{.GoMod}}{{end}}"
	listed, err := r.command("go", "list", "-C", folder, "-deps", "-test", "-f", format, ".")
	if err != nil {
		return nil, err
	}
	root, err := r.command("go", "list", "-m", "-f", "{{.Dir}}")
	if err != nil {
		return nil, err
	}
	imported := map[string]bool{} // folders and go.mod files
	for name := range strings.SplitSeq(listed, "\n") {
		relative, err := filepath.Rel(resolved(root), resolved(name))
		if err == nil {
			imported[filepath.ToSlash(relative)] = true
		}
	}
	return func(file string) bool {
		own := path.Dir(file) == folder || strings.HasPrefix(file, folder+"/testdata/")
		code := strings.HasSuffix(file, ".go") && !strings.HasSuffix(file, "_test.go")
		return own || imported[file] || (code && imported[path.Dir(file)])
	}, nil
}

// resolved returns a path without symbolic links, which go list follows only with -C. A path that
// does not exist is returned as it is.
func resolved(name string) string {
	if target, err := filepath.EvalSymlinks(name); err == nil {
		return target
	}
	return name
}
