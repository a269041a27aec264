package main

import (
	"io"
	"slices"
	"strings"
	"testing"
)

const rustFile = "cluster_benchmark/peers/harness/a.rs"

func TestChecksFollowTheirFiles(t *testing.T) {
	for name, c := range map[string]struct {
		file, text string
		want       []string
	}{
		"documentation":       {"examples/events/README.md", "text", nil},
		"Rust":                {rustFile, "", []string{"Rust"}},
		"crates":              {"cluster_benchmark/peers/Cargo.lock", "", []string{"Rust"}},
		"a package":           {"wal/new.go", "package wal", []string{"root wal", "scenes"}},
		"code for Windows":    {"wal/vfs/new_windows.go", "package vfs", []string{"root wal", "scenes", "tests under Wine"}},
		"test data":           {"codec/testdata/fuzz/FuzzFrame/1", "", []string{"scenes", "tests as 386"}},
		"an import":           {"codec/new.go", "package codec", []string{"scenes", "tests as 386", "module examples/events"}},
		"a test of an import": {"codec/new_test.go", "package codec", []string{"scenes", "tests as 386"}},
		"a nested module":     {"examples/events/go.sum", "", []string{"module examples/events"}},
		"a workflow":          {".github/workflows/new.yml", "", []string{"GitHub workflows"}},
		"dependencies":        {"go.mod", "", []string{"scenes", "upgrades", "sites against releases", "fault injection with groups", "module examples/events"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSample(t)
			s.write(c.file, c.text)
			s.wantChosen("HEAD", c.want...) // before it is committed
		})
	}
}

// TestFullFormsAlwaysRun: a test that takes a sample runs in full without any change, and no other
// does.
func TestFullFormsAlwaysRun(t *testing.T) {
	const others = "\nfunc TestOther(t *testing.T) { testenv.Pick(1, 2); x.seeds() }\n"
	for name, c := range map[string]struct{ helper, tests, want string }{
		"directly": {"", "func TestA(t *testing.T) { testenv.Sample[int](1, 2) }\nfunc TestB(t *testing.T) { testenv.Full() }", "^(TestA|TestB)$"},
		"functions": {"func seeds() int { return testenv.Sample(1, 2) }\nfunc sweep() { seeds(); sweep() }",
			"func TestA(t *testing.T) { run(sweep) }", "^(TestA)$"},
		"a skip":     {"", "func TestA(t *testing.T) { testenv.OnlyFull(t, reason) }", "^(TestA)$"},
		"a method":   {"func (c counts) chosen() bool { return testenv.Full() }", "func TestA(t *testing.T) { plain.chosen() }", "^(TestA)$"},
		"a table":    {"var table = []func() bool{testenv.Full}", "func TestA(t *testing.T) { table[0]() }", "^(TestA)$"},
		"TestMain":   {"func TestMain(m *testing.M) { testenv.Full() }", "func TestA(t *testing.T) { testenv.Full() }", "."},
		"no mention": {"func (c counts) String() string { return testenv.Sample(a, b) }", "", "."},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSample(t)
			s.write("new/helper_test.go", "package new\n"+c.helper)
			s.write("new/new_test.go", "package new\n"+c.tests+others)
			s.commit()
			s.wantChosen("HEAD", "full new")
			if got, want := s.plan(options{base: "HEAD"}), "\tfull new "+c.want+"\n"; !strings.Contains(got, want) {
				t.Errorf("the plan lacks %q:\n%s", want, got)
			}
		})
	}
}

func TestLongSearchReplacesTheFullOne(t *testing.T) {
	t.Parallel()
	s := newSample(t)
	s.write(searchFolder+"/a_test.go", "package search\nfunc TestA(t *testing.T) { testenv.Full(); testenv.Long() }")
	s.wantChosen("HEAD", "long "+searchFolder, "scenes")
	s.commit()
	s.wantChosen("HEAD", "full "+searchFolder)
}

func TestSampleOutsideTestFilesIsRefused(t *testing.T) {
	t.Parallel()
	s := newSample(t)
	s.write("new/new.go", "package new\nimport \""+modulePath+"/internal/testenv\"\nfunc F() bool { return testenv.Full() }")
	if _, err := s.readTree(); err == nil || !strings.Contains(err.Error(), "new/new.go asks for the full form") {
		t.Errorf("got %v, want an error that names the file", err)
	}
}

func checksOfThisRepository(t *testing.T) []check {
	t.Helper()
	tree, err := repository("../..").readTree()
	if err != nil {
		t.Fatal(err)
	}
	return tree.checks()
}

func TestWatchesOfThisRepository(t *testing.T) {
	checks := map[string]check{}
	for _, c := range checksOfThisRepository(t) {
		checks[c.name] = c
	}
	for name, c := range map[string]struct{ started, notStarted string }{
		"scenes": {"{engine,engine/internal/replica,pipeline,netio,wal,codec,internal/share,internal/scenes,internal/release}/a.go",
			"{netio/README.md,examples/kv/a.go}"},
		"sites against releases": {"{engine/sessionpool,engine/internal/replica/reads,pipeline/a,wal/a,internal/site/a,internal/release/a,engine/tests/sites/a_test}.go",
			"{engine/a_test,examples/kv/a}.go"},
		"many sites": {"{engine/internal/admission/a,engine/internal/replica/relay,engine/consensus/window,pipeline/admit,wal/gather,internal/site/a,engine/tests/sites/a_test}.go",
			"{engine/internal/replica/reads,engine/consensus/election,pipeline/intake_test,wal/a}.go"},
		"planted bugs compile": {"{engine/internal/replica/a.go,pipeline/a.go,codec/a.go,engine/internal/simulation/testdata/planted/a.txt}",
			"{pipeline/a_test,cluster_benchmark/report/a}.go"},
		"upgrades":                {"{engine/a.go,.ci/released}", "engine/a_test.go"},
		"root wal":                {"wal/{,vfs/,snapshot/,internal/new/}a.go", "netio/a.go"},
		"root engine/tests/crash": {"wal/{,vfs/,snapshot/,internal/new/}a.go", "netio/a.go"},
		"long " + searchFolder:    {"{engine/consensus,engine/internal/peers,engine/internal/simulation/search,internal/origin}/a.go", "engine/internal/{host/a,peers/a_test}.go"},
	} {
		for _, file := range expand(c.started, c.notStarted) {
			want := slices.Contains(expand(c.started), file)
			if got := checks[name].runsFor(changes{base: "base", files: []string{file}}); got != want {
				t.Errorf("%s starts %q: %v, want %v", file, name, got, want)
			}
		}
	}
}

// TestWidestPlans: without history all watching checks run, but the others still need -all.
func TestWidestPlans(t *testing.T) {
	t.Parallel()
	s := newSample(t)
	shallow := s.clone("--depth=1").plan(options{})
	all := s.plan(options{base: "HEAD", all: true})
	for command, wantInShallow := range map[string]int{
		"rust":                          1,
		"race wal":                      1,
		"module examples/events/go.mod": 1,
		"root_tests wal ^(TestMount)$":  1,
		"fuzz codec FuzzFrame":          0,
		"long wal":                      0,
		"many_histories":                0,
		"libraries_on_hosts\talone":     0,
	} {
		field := "\t" + command + "\n"
		if got := strings.Count(shallow, field); got != wantInShallow {
			t.Errorf("without history, %q runs %d times, want %d", command, got, wantInShallow)
		}
		if got := strings.Count(all, field); got != 1 {
			t.Errorf("with -all, %q runs %d times, want once", command, got)
		}
	}
}

func TestFileThatMovesAwayCounts(t *testing.T) {
	t.Parallel()
	s := newSample(t)
	s.mustGit("mv", rustFile, "a.rs")
	s.commit()
	s.wantChosen("HEAD~", "Rust")
}

// TestBase changes the Rust code in a commit that is not the last one.
func TestBase(t *testing.T) {
	t.Parallel()
	s := newSample(t)
	s.write(rustFile, "")
	rust := s.commit()
	s.commit()

	// origin/main is HEAD, so the release is the base. The list of releases has changed since then,
	// which starts the comparisons with releases.
	fresh := s.clone()
	fresh.wantChosen("", "Rust", "scenes", "upgrades", "sites against releases")
	fresh.wantChosen(rust)
	fresh.wantChosen(rust+"~", "Rust")

	fresh.write("bench.sh", "")
	fresh.commit()
	fresh.commit()
	fresh.wantChosen("", "suite builds") // the Rust change is part of origin/main

	s.write("wal/new.go", "package wal")
	s.commit()
	fresh.mustGit("fetch")
	fresh.wantChosen("", "suite builds") // later commits of origin/main are not part of the change

	newest := s.commit()
	s.write(releasedFile, newest+"\n")
	s.commit()
	s.wantChosen("", "scenes", "upgrades", "sites against releases")
}

func TestUnknownBase(t *testing.T) {
	t.Parallel()
	const want = `base "nonsense": want a commit`
	err := run(newSample(t).repository, options{base: "nonsense"}, io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
}

func TestReleased(t *testing.T) {
	t.Parallel()
	s := newSample(t)
	if got, err := s.released(); got != s.release || err != nil {
		t.Errorf("%s, %v, want %s", got, err, s.release)
	}
	for text, want := range map[string]string{
		s.release[:8]:                 "has 0 commit hashes",
		s.release + "\n" + s.commit(): "has 2 commit hashes",
		strings.Repeat("1", 40):       "is not an ancestor",
	} {
		s.write(releasedFile, text)
		if _, err := s.released(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
