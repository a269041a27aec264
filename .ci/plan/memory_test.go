package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// machine is a sample repository with a memory, and with a folder of programs in PATH.
type machine struct {
	*sample
	options options
	bin     string
}

func newMachine(t *testing.T) *machine {
	m := &machine{sample: newSample(t), bin: t.TempDir()}
	m.options = options{base: "HEAD", memory: t.TempDir(), start: filepath.Join(t.TempDir(), "start")}
	t.Setenv("PATH", m.bin+string(filepath.ListSeparator)+os.Getenv("PATH"))
	t.Setenv("GOWORK", "off")
	m.install("strace", "version 1")
	m.write("codec/embed.go", "package codec\n\nimport _ \"embed\"\n\n//go:embed assets\nvar assets string\n")
	m.write("wal/docs_test.go", "package wal\n\nconst page = \"../docs/logs.md\"\n")
	m.write("wal/vfs/vfs.go", "package vfs\n\nimport _ \""+modulePath+"/internal/errno\"\n")
	m.write("internal/errno/errno.go", "package errno\n")
	m.write("netio/netio.go", "package netio\n")
	m.write("netio/netio_test.go", "package netio\n\nvar _ = exec.Command(\"go\", \"build\", program)\n")
	m.write("pipeline/pipeline_test.go", "package pipeline\n\nconst source = \"../engine/a.go\"\n")
	m.commit()
	return m
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) install(program, text string) {
	m.must(os.WriteFile(filepath.Join(m.bin, program), []byte(text), 0o700))
}

func (m *machine) pathOf(file string) string { return filepath.Join(string(m.repository), file) }

// passed reports a check of the last plan as passed.
func (m *machine) passed(name string) error {
	o := m.options
	o.passed = name
	return run(m.repository, o, io.Discard, io.Discard)
}

func (m *machine) pass(name string) {
	m.t.Helper()
	m.plan(m.options)
	m.must(m.passed(name))
}

func (m *machine) wantRemembered(name string, want bool) {
	m.t.Helper()
	for line := range strings.Lines(m.plan(m.options)) {
		if strings.HasPrefix(line, name+"\t") {
			if got := strings.HasSuffix(line, "\tremembered\n"); got != want {
				m.t.Errorf("%s is remembered: %v, want %v", name, got, want)
			}
			return
		}
	}
	m.t.Errorf("the plan lacks %s", name)
}

func writing(file, text string) func(*machine) { return func(m *machine) { m.write(file, text) } }

func setting(name, value string) func(*machine) { return func(m *machine) { m.t.Setenv(name, value) } }

const chaos = "fault injection with lease reads"

// TestEachInputRunsACheckAgain makes its changes one after the other, each after the check has
// passed again.
func TestEachInputRunsACheckAgain(t *testing.T) {
	m := newMachine(t)
	for _, c := range []struct {
		input, check string
		change       func(*machine)
	}{
		{"its code", "race wal", writing("wal/new.go", "package wal")},
		{"its contents", "race wal", writing("wal/new.go", "package wal // changed")},
		{"its tests", "race wal", writing("wal/new_test.go", "package wal")},
		{"test data", "race wal", writing("wal/testdata/a.md", "")},
		{"an import", "race wal", writing("codec/new.go", "package codec")},
		{"an import of an import of a test", "race wal", writing("internal/errno/new.go", "package errno")},
		{"code for another system", "race wal", writing("codec/a_windows.go", "//go:build root\n\npackage codec")},
		{"assembly", "race wal", writing("internal/errno/a.s", "")},
		{"an embedded file", "race wal", writing("codec/assets/a.md", "")},
		{"a page that a test reads", "race wal", writing("docs/logs.md", "")},
		{"a program that a test builds", "race netio", writing("engine/millrace/main.go", "package main")},
		{"a file that a test reads", "race pipeline", writing("engine/a.go", "package engine")},
		{"a deleted file", "race wal", func(m *machine) { m.must(os.Remove(m.pathOf("wal/fuzz_test.go"))) }},
		{"a renamed file", "race wal", func(m *machine) { m.mustGit("mv", "codec/codec.go", "codec/codec2.go") }},
		{"a mode", "race wal", func(m *machine) { m.must(os.Chmod(m.pathOf("wal/wal.go"), 0o400)) }},
		{"a file that the user ignores", "race wal", func(m *machine) {
			m.write(".git/info/exclude", "mine.go")
			m.write("wal/mine.go", "package wal")
		}},
		{"go.mod", "race wal", writing("go.mod", "module "+modulePath+"\n\ngo 1.27.0\n")},
		{"go.sum", "race wal", writing("go.sum", "")},
		{"a script", "race wal", writing(".ci/lib/checks.sh", "")},
		{"the plan", "race wal", writing(".ci/plan/checks.go", "package main")},
		{"the release", "race wal", func(m *machine) { m.write(releasedFile, m.mustGit("rev-parse", "HEAD")) }},
		{"the seed", chaos, func(m *machine) { m.commit() }},
		{"any code", chaos, writing("bench.sh", "")},
		{"a variable of the tests", "race wal", setting("MILLRACE_TOKEN", "a")},
		{"a variable of the runtime", "race wal", setting("GOGC", "77")},
		{"the flags of go", "race wal", setting("GOFLAGS", "-tags=other")},
		{"the settings of go", "race wal", setting("GOENV", filepath.Join(m.bin, "settings"))},
		{"their file", "race wal", func(m *machine) { m.install("settings", "GOFIPS140=latest\n") }},
		{"the version of a program", "race wal", func(m *machine) { m.install("strace", "version 1.1") }},
		{"a missing program", "race wal", func(m *machine) { m.must(os.Remove(filepath.Join(m.bin, "strace"))) }},
	} {
		t.Log(c.input)
		m.pass(c.check)
		m.wantRemembered(c.check, true)
		c.change(m)
		m.wantRemembered(c.check, false)
	}
}

func TestOtherChangesLeaveACheckRemembered(t *testing.T) {
	m := newMachine(t)
	m.pass("race wal")
	m.wantRemembered("race netio", false)

	m.write("engine/a.go", "package engine")
	m.write("internal/errno/a_test.go", "package errno")
	m.write("docs/guide.md", "")
	m.write("wal/README.md", "")
	m.write(".ci/README.md", "")
	m.commit()
	m.install("a-program-that-no-machine-has", "")
	t.Setenv("OLDPWD", "elsewhere")
	m.wantRemembered("race wal", true)

	m.sample = m.clone()
	m.pass("race netio")
	m.sample = m.clone()
	m.wantRemembered("race netio", true)
}

func TestChangeDuringARunIsNotRemembered(t *testing.T) {
	m := newMachine(t)
	m.plan(m.options)
	// The file has been changed, and changed back.
	m.must(os.Chtimes(m.pathOf("wal/wal.go"), time.Time{}, time.Now().Add(time.Hour)))
	if err := m.passed("race wal"); err == nil || !strings.Contains(err.Error(), "changed during the run") {
		t.Errorf("got %v, want an error about changed files", err)
	}
	m.wantRemembered("race wal", false)

	m.install("strace", "version 1.1")
	m.must(m.passed("race wal"))
	m.wantRemembered("race wal", false)
}

func TestMemoryIsNotTrusted(t *testing.T) {
	for name, change := range map[string]func(*machine){
		"with -all": func(m *machine) { m.options.all = true },
		"with an overlay": func(m *machine) {
			m.t.Setenv("GOFLAGS", "-overlay=a.json")
			m.plan(m.options)
			_ = m.passed("race wal")
		},
		"if it is damaged": func(m *machine) {
			m.eachRecord(func(name string) error { return os.Truncate(name, 0) })
		},
		"if it is old": func(m *machine) {
			m.eachRecord(func(name string) error { return os.Chtimes(name, time.Time{}, time.Now().Add(-2*keptFor)) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.pass("race wal")
			change(m)
			m.wantRemembered("race wal", false)
		})
	}
}

func (m *machine) eachRecord(change func(name string) error) {
	entries, err := os.ReadDir(m.options.memory)
	m.must(err)
	for _, entry := range entries {
		m.must(change(filepath.Join(m.options.memory, entry.Name())))
	}
}

func TestInputsOfThisRepository(t *testing.T) {
	tree, err := repository("../..").readTree()
	if err != nil {
		t.Fatal(err)
	}
	checks := map[string]check{}
	for _, c := range tree.checks() {
		checks[c.name] = c
		for _, folder := range c.tests {
			if tree.packages[folder] == nil {
				t.Errorf("%s tests %s, which is no package", c.name, folder)
			}
		}
	}
	const engine = "{engine/a.go,engine/consensus/a.go,engine/internal/replica/a.go,README.md}"
	for name, c := range map[string]struct{ inputs, others string }{
		"Rust":                        {"{.ci/rust,engine/errors.go,cluster_benchmark/peers/Cargo.lock,cluster_benchmark/measure/a.go," + rustFile + "}", engine},
		"browser":                     {"cluster_benchmark/{report/assets/page.js,result/a.go}", engine},
		"race wal":                    {"{wal/vfs,codec}/a.go", engine},
		"root wal":                    {"internal/loopdisk/a.go", engine},
		"race netio":                  {"internal/trust/a.go", engine},
		"one loopback address":        {"{netio/a.go,.ci/one-loopback}", engine},
		"race engine/tests/histories": {"{engine/internal/replica,wal,engine/internal/testbed}/a.go", "{README.md,examples/kv/a.go,engine/a_test.go}"},
		"module examples/kubernetes":  {"{examples/kv/a.go,engine/millrace/a.go,examples/kubernetes/kv.yaml}", "CHANGELOG.md"},
		"upgrades":                    {"{cluster_benchmark/upgrade/member/a.go,engine/a.go,.ci/released}", "README.md"},
		"planted bugs compile":        {"{pipeline/a.go,engine/internal/simulation/testdata/planted/a.txt}", "README.md"},
	} {
		if checks[name].name == "" {
			t.Errorf("there is no check %q", name)
		}
		isInput := tree.inputsOf(checks[name])
		for _, file := range expand(c.inputs, c.others) {
			if got, want := isInput(file), slices.Contains(expand(c.inputs), file); got != want {
				t.Errorf("%s is an input of %q: %v, want %v", file, name, got, want)
			}
		}
	}
}
