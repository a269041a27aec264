package lint

import (
	"bufio"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestBenchmarksOfBaselinesExist: the benchmarks in saved baselines still exist.
func TestBenchmarksOfBaselinesExist(t *testing.T) {
	files, err := fs.Glob(root, "profiles/baselines/*/micro.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d baselines, %v", len(files), err)
	}
	line := regexp.MustCompile(`^(Benchmark\w*)`)
	for _, name := range files {
		f, err := root.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		sources, missing := "", map[string]bool{}
		found := 0
		for lines := bufio.NewScanner(f); lines.Scan(); {
			if pkg, ok := strings.CutPrefix(lines.Text(), "pkg: github.com/millrace/millrace/"); ok {
				sources = testSources(t, pkg)
			}
			if m := line.FindString(lines.Text()); m != "" {
				found++
				missing[m] = missing[m] || !strings.Contains(sources, "func "+m+"(b *testing.B)")
			}
		}
		if found == 0 {
			t.Errorf("%s contains no benchmark", name)
		}
		for benchmark, gone := range missing {
			if gone {
				t.Errorf("%s: %s no longer exists; record the baseline again", name, benchmark)
			}
		}
	}
}

// TestBaselinesAreComparable: benchstat only compares results with the same "key: value" lines. So
// a baseline may have only those that go test prints.
func TestBaselinesAreComparable(t *testing.T) {
	files, err := fs.Glob(root, "profiles/baselines/*/micro.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d baselines, %v", len(files), err)
	}
	for _, name := range files {
		for _, m := range regexp.MustCompile(`(?m)^([a-z][^\s:]*):`).FindAllStringSubmatch(readText(t, name), -1) {
			if !slices.Contains([]string{"goos", "goarch", "pkg", "cpu"}, m[1]) {
				t.Errorf("%s: the line %q keeps benchstat from comparing it with anything; put \"# \" before it", name, m[0])
			}
		}
	}
}

// testSources returns the text of a folder's tests.
func testSources(t *testing.T, folder string) string {
	t.Helper()
	names, err := fs.Glob(root, folder+"/*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for _, name := range names {
		text, err := fs.ReadFile(root, name)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}
