package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const rustFile = "cluster_benchmark/peers/harness/a.rs"

func TestChecksFollowTheirFiles(t *testing.T) {
	const few = "-planted few"
	for name, c := range map[string]struct {
		file, text string
		want       []string
	}{
		"documentation":         {"wal.md", "text", nil},
		"Rust":                  {rustFile, "", []string{"Rust"}},
		"crates":                {"cluster_benchmark/peers/Cargo.lock", "", []string{"Rust"}},
		"a package":             {"wal/new.go", "package wal", []string{"crash tests", "FuzzRecord"}},
		"test data":             {"codec/testdata/fuzz/FuzzFrame/1", "", []string{"FuzzFrame"}},
		"an import":             {"codec/new.go", "package codec", []string{"crash tests", few, "FuzzFrame", "FuzzRecord"}},
		"an import of tests":    {"wal/vfs/new.go", "package vfs", []string{"crash tests", "FuzzRecord"}},
		"a test of an import":   {"codec/new_test.go", "package codec", []string{"FuzzFrame"}},
		"a new fuzzer":          {"netio/a_test.go", fuzzFile("netio", "FuzzNew"), []string{"netio -run ^$ -fuzz ^FuzzNew$"}},
		"dependencies":          {"go.mod", "module sample\n\ngo 1.25\n", []string{"crash tests", few, "FuzzFrame", "FuzzRecord", "Go peers"}},
		"a new planted bug":     {plantedFolder + "/new.txt", "", []string{few, "-planted new\n"}},
		"a function with a bug": {"engine/simulation/code.go", strings.Replace(simulatorCode, ":= 1", ":= 3", 1), []string{few, "-planted in_vote\n"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSample(t)
			s.write(c.file, c.text)
			s.wantTouched("", c.want...) // before it is committed
		})
	}
}

func TestRarePlantedBugsAreNamed(t *testing.T) {
	t.Parallel()
	s := newSample(t)
	s.write("engine/simulation/code.go", strings.Replace(simulatorCode, "\treturn 2", "\tvote()\n\treturn 2", 1))
	s.wantTouched("", "-planted few", "-planted in_commit\n")
	const rare = "\trare planted bugs in changed code (missed_in_commit rare_in_commit)\t"
	for share, want := range map[int]verdict{5: later, 1: itsTurn} {
		plan := s.plan(share, "")
		if !strings.Contains(plan, string(want)+rare) {
			t.Errorf("share %d: no %q in\n%s", share, string(want)+rare, plan)
		}
	}
}

func TestTouchedPackages(t *testing.T) {
	t.Parallel()
	s := newSample(t)
	s.write("wal/new.go", "package wal")
	s.commit()
	s.write("wal/new_test.go", "package wal")
	s.write("netio/new_test.go", "package netio")
	s.write("codec/notes.md", "text")
	var out strings.Builder
	folders := []string{".", "./codec", "./netio", "./wal", "./wal/vfs"}
	if err := printTouched(s.repository, "", folders, &out); err != nil || out.String() != "./netio\n./wal\n" {
		t.Errorf("%q, %v, want netio and wal", out.String(), err)
	}
	if !(changes{}).touchPackage("./codec") {
		t.Error("a package counts as untouched although there is no base to compare with")
	}
}

func TestFileThatMovesAwayCounts(t *testing.T) {
	t.Parallel()
	s := newSample(t)
	s.mustGit("mv", rustFile, "a.rs")
	s.commit()
	s.wantTouched("", "Rust")
}

// TestBase changes the Rust code in a commit that is not the last one.
func TestBase(t *testing.T) {
	t.Parallel()
	s := newSample(t)
	s.write(rustFile, "")
	rust := s.commit()
	s.commit()

	fresh := s.clone()
	fresh.wantTouched("", "Rust") // origin/main is HEAD, so the release is the base
	fresh.wantTouched(rust)
	fresh.wantTouched(rust+"~", "Rust")

	fresh.write("codec/new_test.go", "package codec")
	fresh.commit()
	fresh.commit()
	fresh.wantTouched("", "FuzzFrame") // the Rust change is part of origin/main

	s.write("wal/new.go", "package wal")
	s.commit()
	fresh.mustGit("fetch")
	fresh.wantTouched("", "FuzzFrame") // later commits of origin/main are not part of the change

	newest := s.commit()
	s.write(releasedList, s.release+"\n"+newest+"\n")
	s.commit()
	s.wantTouched("")

	for line := range strings.Lines(s.clone("--depth=1").plan(5, "")) {
		if !strings.HasPrefix(line, "touched\t") {
			t.Errorf("without history: %q, want every check touched", line)
		}
	}
}

func TestBadArguments(t *testing.T) {
	t.Parallel()
	s := newSample(t)
	for want, err := range map[string]error{
		`base "nonsense": want a commit`: run(s.repository, 5, "nonsense", io.Discard, io.Discard),
		"-share 0: want 1 or more":       run(s.repository, 0, "", io.Discard, io.Discard),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestReleasesOnlyGrow(t *testing.T) {
	t.Parallel()
	s := newSample(t)
	first, second, third := s.release, s.commit(), s.commit()
	s.write(releasedList, first+"\n"+second+"\n")
	fourth := s.commit()
	for name, c := range map[string]struct {
		list []string
		want string // in the error
	}{
		"the same":       {[]string{first, second}, ""},
		"one more":       {[]string{first, second, third}, ""},
		"first removed":  {[]string{second}, "release 1 was " + first},
		"last removed":   {[]string{first}, "release 2 was " + second},
		"last moved":     {[]string{first, third}, "release 2 was " + second},
		"empty":          {nil, "lists no commit"},
		"abbreviated":    {[]string{first, second, third[:8]}, "want a commit hash of 40 digits"},
		"unknown commit": {[]string{first, second, strings.Repeat("1", 40)}, "is not an ancestor"},
		"out of order":   {[]string{first, second, fourth, third}, "is not an ancestor"},
	} {
		s.write(releasedList, strings.Join(c.list, "\n"))
		_, err := s.released()
		accepted := c.want == "" && err == nil
		refused := c.want != "" && err != nil && strings.Contains(err.Error(), c.want)
		if !accepted && !refused {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}

	s.write(releasedList, first+"\n")
	s.commit()
	s.commit()
	err := run(s.repository, 5, "HEAD", io.Discard, io.Discard)
	if err == nil {
		t.Error("a release that an earlier commit removed went unnoticed")
	}
}

func TestTurnsAndBudget(t *testing.T) {
	checks := []check{
		{seconds: budgetSeconds + 1, paths: expand("a")},
		{seconds: budgetSeconds, paths: expand("b")},
		{seconds: 1, paths: expand("c")},
		{seconds: 1, paths: expand("d")},
	}
	for name, c := range map[string]struct {
		files []string
		now   turn
		want  []verdict
	}{
		"a turn":                   {nil, turn{3, 5}, []verdict{later, later, itsTurn, later}},
		"the next turn":            {nil, turn{3, 6}, []verdict{later, later, later, itsTurn}},
		"turns share the budget":   {nil, turn{2, 1}, []verdict{later, itsTurn, later, later}},
		"touched checks go first":  {[]string{"c"}, turn{2, 1}, []verdict{later, later, touched, itsTurn}},
		"touched ones always run":  {[]string{"a", "b"}, turn{3, 5}, []verdict{touched, touched, later, later}},
		"a share of 1 runs it all": {[]string{"a"}, turn{1, 5}, []verdict{touched, itsTurn, itsTurn, itsTurn}},
	} {
		got := choose(checks, changes{base: "base", files: c.files}, c.now)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestEachPartHasATurn(t *testing.T) {
	parts := map[int]bool{}
	for commit := range 25 {
		now := turn{share: 5, commit: commit}
		if now.includes(0) {
			parts[now.part()] = true
		}
	}
	if len(parts) != 5 {
		t.Errorf("the turns of one check run the parts %v, want all five", parts)
	}
}

// TestWatchedPathsExist fails when a folder is renamed, which would leave its check blind.
func TestWatchedPathsExist(t *testing.T) {
	for _, c := range suiteChecks {
		for _, prefix := range c.paths {
			found, _ := filepath.Glob("../../" + strings.TrimSuffix(prefix, "/") + "*")
			if len(found) == 0 {
				t.Errorf("%s watches %s, which does not exist", c.name, prefix)
			}
		}
	}
}

// TestEachCheckHasAStep compares the checks that are not Go tests with the steps of .ci/run.
func TestEachCheckHasAStep(t *testing.T) {
	script, err := os.ReadFile("../run")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range suiteChecks {
		if c.test == "" && !strings.Contains(string(script), `if chosen "`+c.name+`"`) {
			t.Errorf(".ci/run has no step for %q", c.name)
		}
	}
}
