package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/testenv"
)

// briefly returns the arguments of a short run of a ceiling that needs no disk.
func briefly(more ...string) []string {
	return append(strings.Fields("run quick --target ceiling-handoff --clients 4 --duration 100ms --warmup 0s"), more...)
}

// full returns a file that can be opened but not written to.
func full(t *testing.T) string {
	t.Helper()
	const path = "/dev/full"
	if _, err := os.Stat(path); err != nil {
		t.Skipf("no %s here: %v", path, err)
	}
	return path
}

// TestUnwritableFileKeepsTheTable: if a file can't be written after the measurement, the table and
// the results are still there.
func TestUnwritableFileKeepsTheTable(t *testing.T) {
	t.Parallel()
	path := full(t)
	for _, flag := range []string{"--json", "--hgrm", "--hlog", "--benchfmt"} {
		dir := ""
		code, stdout, stderr := measured(func() (int, string, string) {
			dir = t.TempDir()
			return try(briefly(flag, path, "--out", dir)...)
		})
		if code != exitFailed || !strings.Contains(stdout, "ceiling-handoff") || !strings.Contains(stdout, "Results: "+dir) {
			t.Errorf("%s: exit code %d, standard output\n%s", flag, code, stdout)
		}
		if !strings.Contains(stderr, flag+" "+path+": ") || !strings.Contains(stderr, "no space left on device") {
			t.Errorf("%s: standard error %q", flag, stderr)
		}
		if results := saved(t, dir); len(results) != 1 || results[0].Ops == 0 {
			t.Errorf("%s: saved %+v", flag, results)
		}
	}
}

// TestHistogramsAreTriedFirst: an unusable path is reported before the measurement, and nothing is
// created or changed.
func TestHistogramsAreTriedFirst(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	second := filepath.Join(dir, "x.ceiling-handoff-3n-8c-1i-1b-128B-r1.hgrm")
	if err := os.Mkdir(second, 0o700); err != nil {
		t.Fatal(err)
	}
	for refused, args := range map[string][]string{
		dir:    briefly("--hgrm", dir),
		second: briefly("--hgrm", filepath.Join(dir, "x.hgrm"), "--clients", "4,8"),
	} {
		code, stdout, stderr := try(append(args, "--out", filepath.Join(dir, "out"), "--json", filepath.Join(dir, "j"))...)
		want := "--hgrm " + brief.Value(refused) + ": is a directory, want a file that can be written\n"
		if code != exitUsage || stdout != "" || stderr != want {
			t.Errorf("%v: exit code %d, %q, %q", args, code, stdout, stderr)
		}
	}
	left, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil || len(left) != 1 || left[0] != second {
		t.Errorf("left are %v, %v, want %s", left, err, second)
	}
}

// TestNoFileIsOverwritten: no flag overwrites an existing file, and two flags can't name the same
// file.
func TestNoFileIsOverwritten(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("mine", []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("nowhere", "link"); err != nil {
		t.Fatal(err)
	}
	for _, flag := range []string{"--json", "--hgrm", "--hlog", "--benchfmt"} {
		other := map[bool]string{true: "--json", false: "--benchfmt"}[flag != "--json"]
		for _, c := range []struct{ args, want string }{
			{flag + " mine", flag + " mine: the file exists or is named twice, and is not overwritten, want another name, or remove it"},
			{flag + " link", flag + " link: the file exists or is named twice, and is not overwritten, want another name, or remove it"},
			{flag + " new " + other + " ./new", "new: the file exists or is named twice, "},
			{flag + " new --clients 0", "--clients 0: want "},
			{flag + " new --save-baseline ../up", "--save-baseline ../up: want "},
		} {
			code, stdout, stderr := try(briefly(splitArgs(c.args)...)...)
			if code != exitUsage || stdout != "" || !strings.Contains(stderr, c.want) || strings.Count(stderr, "\n") != 1 {
				t.Errorf("%s: exit code %d, %q, %q, want %q", c.args, code, stdout, stderr, c.want)
			}
		}
		if flag != "--json" {
			if code, _, stderr := try(briefly(flag, "-")...); code != exitUsage || stderr != flag+" -: want a file that can be written\n" {
				t.Errorf("%s -: exit code %d, %q", flag, code, stderr)
			}
		}
	}
	if text, err := os.ReadFile("mine"); err != nil || string(text) != "mine" {
		t.Errorf("the file holds %q, %v", text, err)
	}
	if left, _ := filepath.Glob("*"); strings.Join(left, " ") != "link mine" {
		t.Errorf("left are %v", left)
	}
}

// TestInterruptedBeforeAnything: empty output files are removed.
func TestInterruptedBeforeAnything(t *testing.T) {
	t.Chdir(t.TempDir())
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out bytes.Buffer
	c := rootCommand(&out, &out)
	c.SetArgs(briefly("--json", "a", "--hgrm", "b", "--hlog", "c", "--benchfmt", "d"))
	if err := c.ExecuteContext(ctx); !errors.Is(err, errInterrupted) {
		t.Errorf("%v, want %v\n%s", err, errInterrupted, out.String())
	}
	if left, _ := filepath.Glob("*"); strings.Join(left, " ") != "results" {
		t.Errorf("left are %v", left)
	}
}

// TestNamesOfSweeps: each result has its own file name, whichever setting a run sweeps.
func TestNamesOfSweeps(t *testing.T) {
	plan := setting.Defaults()
	for want, s := range map[string]setting.Scenario{
		"storememory": {Store: "memory"}, "rate1000000": {Rate: 1e6}, "readratio0.00001": {ReadRatio: 1e-5},
		"delay1ms":      {Delay: setting.Seconds(time.Millisecond)},
		"deadline500us": {Deadline: setting.Seconds(500 * time.Microsecond)},
	} {
		p := newPlannedResults(&plan, []setting.Scenario{{}, s})
		s.Target = "t"
		if got := p.name("x.hgrm", s, 1); got != "x.t-0n-0c-0i-0b-0B-"+want+"-r1.hgrm" {
			t.Errorf("the file is %s, want %s in its name", got, want)
		}
	}
}

func TestNamesOfConnections(t *testing.T) {
	plan := setting.Defaults()
	plan.Processes, plan.Connections = []bool{true}, []int{0, 1, 8}
	scenarios, err := plan.Scenarios()
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range newPlannedResults(&plan, scenarios).names("x") {
		if want := fmt.Sprintf("B-connections%d-r", plan.Connections[i]); !strings.Contains(name, want) {
			t.Errorf("the file is %s, want %s in its name", name, want)
		}
	}
}

// TestFilesInNewDirectories: in a fresh checkout, flags can name files in the directories that the
// run creates.
func TestFilesInNewDirectories(t *testing.T) {
	names := []string{"results/new.jsonl", "results/new.hgrm", "cpu/new.csv"}
	code, _, stderr := measured(func() (int, string, string) {
		t.Chdir(t.TempDir())
		return try(briefly("--json", names[0], "--hgrm", names[1], "--csv", names[2], "--cpuprofile", "cpu")...)
	})
	for _, name := range names {
		if info, err := os.Stat(name); code != exitOK || err != nil || info.Size() == 0 {
			t.Errorf("%s: exit code %d, %v, %s", name, code, err, stderr)
		}
	}
}

// TestLogsAndBenchmarks: the files for other tools exist, are listed in the output, and match the
// results.
func TestLogsAndBenchmarks(t *testing.T) {
	t.Parallel()
	var dir, hlog, bench string
	code, stdout, stderr := measured(func() (int, string, string) {
		dir = t.TempDir()
		hlog, bench = filepath.Join(dir, "x.hlog"), filepath.Join(dir, "x.txt")
		return try(briefly("--hlog", hlog, "--benchfmt", bench, "--out", filepath.Join(dir, "out"), "--duration", "300ms")...)
	})
	if code != exitOK || !strings.Contains(stdout, "Histogram log: "+hlog+"\n") || !strings.Contains(stdout, "Benchmarks: "+bench+"\n") {
		t.Fatalf("exit code %d, %s\n%s", code, stderr, stdout)
	}
	one := saved(t, filepath.Join(dir, "out"))[0]
	f, err := os.Open(hlog)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	reader, puts, intervals := hdrhistogram.NewHistogramLogReader(f), uint64(0), 0
	for h, err := reader.NextIntervalHistogram(); h != nil || err != nil; h, err = reader.NextIntervalHistogram() {
		if err != nil {
			t.Fatal(err)
		}
		puts += uint64(h.TotalCount())
		intervals++
	}
	if after := uint64(result.Decode(one.Histogram).TotalCount()) - one.Ops; puts != one.Ops+after || intervals != 3+int(min(after, 1)) {
		t.Errorf("the log holds %d puts in %d intervals, want the %d answered in 3 and %d answered later in one more", puts, intervals, one.Ops, after)
	}
	text, err := os.ReadFile(bench)
	if want := fmt.Sprintf("-%d %d ", one.GOMAXPROCS, one.Ops); err != nil || !strings.Contains(string(text), want) {
		t.Errorf("no %q in %v\n%s", want, err, text)
	}
	for _, p := range one.Series {
		if p.Histogram != "" {
			t.Errorf("the results hold the histograms of intervals")
		}
	}
}

// TestHistogramsAgree: the interval log, the percentile distribution and the result contain the
// same writes for every kind of load, including those outstanding at the end.
func TestHistogramsAgree(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	for _, way := range []string{"--inflight 4", "--batch 4", "--rate 20000 --inflight 4", "--rate 5000000 --batch 4"} {
		dir := t.TempDir()
		if code, _, stderr := try(briefly(append(splitArgs(way), "--rounds", "2", "--out", dir+"/out", "--hlog", dir+"/x.hlog", "--hgrm", dir+"/x.hgrm")...)...); code == exitUsage {
			t.Fatalf("%s: %s", way, stderr)
		}
		for _, one := range saved(t, dir+"/out") {
			log, err := os.Open(await(t, fmt.Sprintf("%s/x.*-r%d.hlog", dir, one.Round), func(string) bool { return true }))
			if err != nil {
				t.Fatal(err)
			}
			defer log.Close()
			all := hdrhistogram.New(1, int64(time.Hour), 3)
			reader := hdrhistogram.NewHistogramLogReader(log)
			for h, err := reader.NextIntervalHistogram(); h != nil || err != nil; h, err = reader.NextIntervalHistogram() {
				if err != nil {
					t.Fatal(err)
				}
				all.Merge(h)
			}
			text, err := os.ReadFile(strings.TrimSuffix(log.Name(), ".hlog") + ".hgrm")
			if err != nil {
				t.Fatal(err)
			}
			count := regexp.MustCompile(`Total count *= *(\d+)`).FindSubmatch(text)
			if !all.Equals(result.Decode(one.Histogram)) || count == nil || string(count[1]) != fmt.Sprint(all.TotalCount()) || one.Latency != result.NewLatency(all) {
				t.Errorf("%s, round %d: %d puts in the log, %d in the result, %s in the distribution", way, one.Round, all.TotalCount(), result.Decode(one.Histogram).TotalCount(), count)
			}
		}
	}
}

// TestStandardOutputThatFails: truncated output must not look complete, so the command fails.
func TestStandardOutputThatFails(t *testing.T) {
	t.Parallel()
	f, err := os.OpenFile(full(t), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, args := range [][]string{{"list"}, {"--help"}, {"--version"}, briefly("--out", t.TempDir()), briefly("--out", t.TempDir(), "--json", "-")} {
		var stderr strings.Builder
		if code := execute(args, f, &stderr); code != exitFailed || !strings.Contains(stderr.String(), "no space left on device") {
			t.Errorf("%v: exit code %d, %q, want %d and why", args, code, stderr.String(), exitFailed)
		}
	}
}

// TestRefusedRunLeavesNothing: a bad value for any flag leaves no file or directory, and the error
// quotes only enough of the value to recognize it.
func TestRefusedRunLeavesNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	long := strings.Repeat("x", 1<<20)
	tested := map[string]bool{"quiet": true, "details": true, "help": true, "stages": true} // flags without a value
	for _, args := range [][]string{
		{"--target", long}, {"--nodes", "0"}, {"--clients", "-1"}, {"--inflight", "x"}, {"--batch", "0"}, {"--payload", long}, {"--rate", "-1"},
		{"--sync-time", "1s"}, {"--arrivals", "never"}, {"--read-ratio", "2"}, {"--read", "x"}, {"--event", "rain"}, {"--duration", "1ns"}, {"--warmup", "-1s"},
		{"--store", "x"}, {"--wal-backend", "x"}, {"--net", "x"}, {"--processes", "--net", "inproc"}, {"--gomaxprocs", "-1"}, {"--groups", "0"}, {"--rounds", "0"}, {"--connect", "x"}, {"--identity", long},
		{"--out", "a/b/" + long}, {"--json", "none/x"}, {"--hgrm", "none/" + long}, {"--hlog", "none/x", "--out", "a/b/c"}, {"--benchfmt", "."}, {"--csv", "none/x"}, {"--limit", "p99"},
		{"--save-baseline", "../x"}, {"--save-baseline", "x", "--csv", "none/x"}, {"--capacity", "-1"}, {"--deadline", "x"}, {"--attempts", "0"},
		{"--delay", "1"}, {"--connections", "-1"}, {"--callbacks", "--batch", "2"}, {"--front-end", "x"}, {"--wal-writes", "x"}, {"--write-at", "x"},
		{"--compute", "50"}, {"--awake=x"}, {"--content", "x"}, {"--compression", "x"}, {"--sessions=x"}, {"--gogc", "0"}, {"--calls-max", "-1"}, {"--keys", "-1"},
		{"--cpuprofile", "a/b/" + long}, {"--trace", os.DevNull, "--cpuprofile", "a/b", "--out", "c"},
		{"--hosts=-x"}, {"--data-dir", "x"}, {"--insecure"},
	} {
		name, _, _ := strings.Cut(strings.TrimPrefix(args[0], "--"), "=")
		tested[name] = true
		code, stdout, stderr := try(append([]string{"run", "quick"}, args...)...)
		if code != exitUsage || stdout != "" || len(stderr) > 1200 {
			t.Errorf("%.50q: exit code %d, %.100s%.1500s", args, code, stdout, stderr)
		}
		err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
			if err == nil && path != "." {
				err = errors.New(path)
			}
			return err
		})
		if err != nil {
			t.Fatalf("%.50q left %v", args, err)
		}
	}
	command, _, err := rootCommand(io.Discard, io.Discard).Find([]string{"run"})
	if err != nil {
		t.Fatal(err)
	}
	command.Flags().VisitAll(func(f *pflag.Flag) {
		if !tested[f.Name] {
			t.Errorf("--%s has no bad value here", f.Name)
		}
	})
}

// TestLimitAndCSV: a run that exceeds a limit fails, and --csv - writes to standard output.
func TestLimitAndCSV(t *testing.T) {
	t.Parallel()
	dir := ""
	code, stdout, stderr := measured(func() (int, string, string) {
		dir = t.TempDir()
		engine := splitArgs("run quick --target millrace --clients 4 --duration 100ms --warmup 0s --store memory --net inproc --rounds 2 --out " + dir)
		return try(append(engine, "--csv", "-", "--limit", "put/s>1", "--limit", "p99<1ns")...)
	})
	if code != exitFailed || !strings.Contains(stderr, "\nbeyond a limit:\n    p99 ") || strings.Count(stderr, "want p99<1ns: millrace, 3 nodes, ") != 1 || strings.Contains(stderr, "want put/s") {
		t.Errorf("exit code %d, %s", code, stderr)
	}
	if lines := strings.Split(stdout, "\n"); len(lines) != 4 || !strings.HasPrefix(lines[0], "run,profile,target,round,") || !strings.Contains(lines[2], ",quick,millrace,2,") {
		t.Errorf("standard output is\n%s", stdout)
	}
	code, _, stderr = try(append(briefly("--limit", "p99<1s"), "--out", dir)...)
	if want := "--limit p99<1s: want millrace among the targets, which it is for\n"; code != exitUsage || stderr != want {
		t.Errorf("a ceiling alone: exit code %d, %q, want %q", code, stderr, want)
	}
	code, _, stderr = try(append(briefly("--csv", "-", "--json", "-"), "--out", dir)...)
	if want := "--csv -: want a file, since standard output is that of --json\n"; code != exitUsage || stderr != want {
		t.Errorf("two for standard output: exit code %d, %q, want %q", code, stderr, want)
	}
}

func TestTimelinesOfOneSecondAreAllKept(t *testing.T) {
	t.Parallel()
	stem, pages := filepath.Join(t.TempDir(), "chaos"), map[string]string{}
	for _, page := range []string{"first", "second"} {
		name, err := writeTimeline(stem, func(w io.Writer) error {
			_, err := io.WriteString(w, page)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		pages[page] = name
	}
	for want, name := range pages {
		if got, err := os.ReadFile(name); string(got) != want {
			t.Errorf("%s has %q (%v), want %q", name, got, err, want)
		}
	}
}
