package testenv

import (
	"flag"
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestForms(t *testing.T) {
	for _, c := range []struct{ full, long, want string }{
		{"", "", "sample"}, {"0", "0", "sample"}, {"1", "", "full"}, {"", "1", "long"}, {"1", "1", "long"},
	} {
		t.Setenv(fullVariable, c.full)
		t.Setenv(longVariable, c.long)
		if got := Pick(Sample("sample", "full"), "long"); got != c.want {
			t.Errorf("%+v: picks %s", c, got)
		}
		if got := Full(); got != (c.want != "sample") {
			t.Errorf("%+v: Full is %t", c, got)
		}
	}
	for _, variable := range []string{longVariable, fullVariable} {
		t.Setenv(variable, "yes")
		if err := prepare(); err == nil || !strings.Contains(err.Error(), variable+"=yes: want 1") {
			t.Errorf("got %v, want an error that names the value of %s", err, variable)
		}
	}
}

func TestChosenDirectoryIsKept(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	if err := keepFilesInMemory(); err != nil || os.Getenv("TMPDIR") != dir {
		t.Errorf("TMPDIR is %s, want %s: %v", os.Getenv("TMPDIR"), dir, err)
	}
}

func TestOnlyFilesOfDiskTestsStayOutOfMemory(t *testing.T) {
	if !isUsable(memoryDir) {
		t.Skip(memoryDir, "is missing, too small, or can't run programs")
	}
	t.Setenv("TMPDIR", "")
	if err := keepFilesInMemory(); err != nil || os.TempDir() != memoryDir {
		t.Fatalf("temporary files are in %s, want %s: %v", os.TempDir(), memoryDir, err)
	}
	if dir := DiskDir(t); strings.HasPrefix(dir, memoryDir) {
		t.Errorf("DiskDir is %s", dir)
	}
}

var _ = MeasuringFlag("testenv.rounds", "set by TestMeasurementsKeepDiskAndCollector")

func TestMeasurementsKeepDiskAndCollector(t *testing.T) {
	const usualPercent = 100
	for _, c := range []struct {
		name, bench, rounds string
		percent             int
		inMemory            bool
	}{
		{"tests", "", "0", gcPercent, isUsable(memoryDir)},
		{"benchmarks", ".", "0", usualPercent, false},
		{"a test that measures", "", "6", usualPercent, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv("TMPDIR", "")
			t.Setenv("GOGC", "")
			setFlag(t, "test.bench", c.bench)
			setFlag(t, "testenv.rounds", c.rounds)
			before := debug.SetGCPercent(usualPercent)
			if err := prepare(); err != nil {
				t.Error(err)
			}
			if got := debug.SetGCPercent(before); got != c.percent {
				t.Errorf("GOGC is %d, want %d", got, c.percent)
			}
			if got := os.TempDir() == memoryDir; got != c.inMemory {
				t.Errorf("temporary files are in memory: %t, want %t", got, c.inMemory)
			}
		})
	}
}

// setFlag changes a flag until the test ends.
func setFlag(t *testing.T, name, value string) {
	t.Helper()
	set := func(to string) {
		if err := flag.Set(name, to); err != nil {
			t.Fatal(err)
		}
	}
	before := flag.Lookup(name).Value.String()
	set(value)
	t.Cleanup(func() { set(before) })
}
