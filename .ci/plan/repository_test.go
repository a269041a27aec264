package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// sample is a small repository with the layout of this one. It begins with a release, and a commit
// that lists it.
type sample struct {
	repository
	t       *testing.T
	release string
}

func fuzzFile(pkg, target string) string {
	return "package " + pkg + "\n\nimport \"testing\"\n\nfunc " + target + "(*testing.F) {}\n"
}

func newSample(t *testing.T) *sample {
	s := &sample{repository: repository(t.TempDir()), t: t}
	s.mustGit("init", "--initial-branch=main")
	for file, text := range map[string]string{
		"go.mod":                               "module " + modulePath + "\n\ngo 1.27\n",
		"codec/codec.go":                       "package codec\n",
		"codec/fuzz_test.go":                   fuzzFile("codec", "FuzzFrame"),
		"wal/wal.go":                           "package wal\n\nimport _ \"github.com/millrace/millrace/codec\"\n",
		"wal/fuzz_test.go":                     fuzzFile("wal", "FuzzRecord"),
		"wal/wal_test.go":                      "package wal\n\nimport _ \"github.com/millrace/millrace/wal/vfs\"\n",
		"wal/long_test.go":                     "package wal\n\nvar rounds = testenv.Pick(1, 2)\n",
		"wal/root_test.go":                     "//go:build root\n\npackage wal\n\nfunc TestMount(t *testing.T) {}\n",
		"examples/events/go.mod":               "module events\n",
		"examples/events/main.go":              "package main\n\nimport _ \"github.com/millrace/millrace/codec\"\n",
		"wal/vfs/vfs.go":                       "package vfs\n",
		"cluster_benchmark/peers/harness/a.rs": "fn main() {}\n",
	} {
		s.write(file, text)
	}
	s.release = s.commit()
	s.write(releasedFile, "# Releases.\n"+s.release+"\n")
	s.commit()
	return s
}

var identity = []string{"-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"}

func (s *sample) mustGit(args ...string) string {
	s.t.Helper()
	out, err := s.git(append(identity, args...)...)
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

func (s *sample) write(file, text string) {
	s.t.Helper()
	name := filepath.Join(string(s.repository), file)
	err := os.MkdirAll(filepath.Dir(name), 0o700)
	if err == nil {
		err = os.WriteFile(name, []byte(text), 0o600)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// commit commits all files and returns the hash.
func (s *sample) commit() string {
	s.t.Helper()
	s.mustGit("add", "--all")
	s.mustGit("commit", "--allow-empty", "--message=change")
	return s.mustGit("rev-parse", "HEAD")
}

func (s *sample) clone(flags ...string) *sample {
	s.t.Helper()
	dir := s.t.TempDir()
	s.mustGit(append([]string{"clone", "file://" + string(s.repository), dir}, flags...)...)
	return &sample{repository: repository(dir), t: s.t, release: s.release}
}

// plan returns the output of the command.
func (s *sample) plan(o options) string {
	s.t.Helper()
	var out strings.Builder
	err := run(s.repository, o, &out, io.Discard)
	if err != nil {
		s.t.Fatal(err)
	}
	return out.String()
}

// ofEveryRun has the checks that need no change.
var ofEveryRun = []string{"fault injection with lease reads", "one loopback address", "race pipeline", "race wal", "race netio", "race engine/tests/histories"}

// wantChosen checks that the plan has exactly the wanted checks and those of every run.
func (s *sample) wantChosen(base string, want ...string) {
	s.t.Helper()
	var got []string
	for line := range strings.Lines(s.plan(options{base: base})) {
		name, _, _ := strings.Cut(line, "\t")
		got = append(got, name)
	}
	want = slices.Concat(want, ofEveryRun)
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		s.t.Errorf("chosen: %q, want %q", got, want)
	}
}
