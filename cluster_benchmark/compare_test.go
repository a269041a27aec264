package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
)

// madeUp returns a result of a target in a round, with latencies derived from its rate of writes.
func madeUp(target string, round int, puts float64) result.Result {
	return result.Result{
		Schema: result.Schema, Profile: "quick", Round: round, Machine: result.Machine{CPU: "cpu", Cores: 2},
		Key:      result.Key{Target: target, Nodes: 3, Groups: 1, Clients: 256, Inflight: 1, Batch: 1, Payload: 128, Store: "wal", Net: "tcp"},
		Duration: 10, Ops: uint64(10 * puts), PutPerS: puts, Latency: result.Latency{P50: 5e7 / puts, P99: 1e8 / puts},
	}
}

func resultFile(t *testing.T, name string, results ...result.Result) string {
	t.Helper()
	var lines bytes.Buffer
	for i := range results {
		if err := result.WriteLine(&lines, &results[i]); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, lines.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// sixRounds returns six rounds with slightly different rates.
func sixRounds(target string, puts float64) []result.Result {
	var list []result.Result
	for i := range 6 {
		list = append(list, madeUp(target, i+1, puts*(1+0.002*float64(i))))
	}
	return list
}

func TestBadComparisons(t *testing.T) {
	t.Parallel()
	one := resultFile(t, "one.jsonl", madeUp("millrace", 1, 1000))
	another := madeUp("etcd", 1, 1000)
	another.Clients++
	other := resultFile(t, "other.jsonl", another)
	empty, noResult := filepath.Join(t.TempDir(), "empty"), filepath.Join(t.TempDir(), "no.jsonl")
	for name, content := range map[string]string{empty: "", noResult: "put/s 100\n"} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ args, want string }{
		{"compare", "compare: want files of results"},
		{"compare " + empty + " " + one, empty + ": no results in it, want " + result.WantsFormat},
		{"compare " + one + "x " + one, one + "x: no such file or directory, want a file of results"},
		{"compare " + noResult + " " + one, noResult + ":1: not a result: \"put/s 100\", want " + result.WantsFormat},
		{"compare " + one, "compare: " + one + " holds no results that differ in one setting alone: nothing to compare, want another file"},
		{"compare --json x a b", `--json: unknown flag of "compare", want one of --fail-above, --limit, --verdict-markdown, --verdict-json, --baseline, --row, --unit, --tag, --csv, --html, --help`},
		{"compare --baseline ../x a", "--baseline ../x: want a name of letters, digits, dots, dashes and underscores, of which the first is a letter or digit"},
		{"compare --fail-above", "--fail-above: no value, want a number from 0 to 1000"},
		{"compare --fail-above x a b", "--fail-above x: want a number from 0 to 1000"},
		{"compare --fail-above=-1 a b", "--fail-above -1: want a number from 0 to 1000"},
		{"compare --limit p99=20ms a b", "--limit p99=20ms: want " + report.WantsLimit()},
		{"compare --fail-above=NaN a b", "--fail-above NaN: want a number from 0 to 1000"},
	} {
		code, stdout, stderr := try(splitArgs(c.args)...)
		if code != exitUsage || stderr != c.want+"\n" || stdout != "" {
			t.Errorf("%s: exit code %d, standard output %q, error\n got %swant %s", c.args, code, stdout, stderr, c.want)
		}
	}
	code, _, stderr := try("compare", one, other)
	if want := "compare: the results differ in more than one setting: compare the same targets, clients, payload and so on\n"; code != exitUsage || stderr != want {
		t.Errorf("nothing in common: exit code %d, %q, want %q", code, stderr, want)
	}
}

func TestCompareCommand(t *testing.T) {
	t.Parallel()
	old, fast := resultFile(t, "old.jsonl", sixRounds("millrace", 1000)...), resultFile(t, "fast.jsonl", sixRounds("millrace", 2000)...)
	code, stdout, stderr := try("compare", old, fast)
	if code != exitOK || stderr != "" || !strings.Contains(stdout, "2.00x  1.99–2.01  better") {
		t.Errorf("exit code %d, %s\n%s", code, stderr, stdout)
	}
	within := resultFile(t, "within.jsonl", append(sixRounds("millrace", 1000), sixRounds("etcd", 500)...)...)
	code, stdout, stderr = try("compare", within)
	if code != exitOK || stderr != "" || !strings.Contains(stdout, "B  etcd\n") ||
		strings.Contains(stdout, "syncs/s") || !strings.Contains(stdout, "0.50x  0.50–0.50  worse") {
		t.Errorf("within a file: exit code %d, %s\n%s", code, stderr, stdout)
	}
}

// TestFailAbove: the exit code tells scripts whether anything got worse, and standard error has one
// line for each regression.
func TestFailAbove(t *testing.T) {
	t.Parallel()
	old, slow := resultFile(t, "old.jsonl", sixRounds("millrace", 1000)...), resultFile(t, "slow.jsonl", sixRounds("millrace", 900)...)
	few := resultFile(t, "few.jsonl", sixRounds("millrace", 500)[:5]...)
	broken := sixRounds("millrace", 1000)
	broken[3].Safety = &result.Safety{Reasons: []string{"node 2: lost"}}
	unsafe := resultFile(t, "unsafe.jsonl", broken...)
	scenario := "millrace, 3 nodes, store wal, net tcp, 256 clients, 1 in flight each, batch 1, payload 128 B"
	tooFew := "too few rounds to tell a difference from noise: 5, want at least 6: " + scenario + "\n"
	lost := "SAFETY CHECK FAILED: " + scenario + ", round 4: node 2: lost\n"
	for _, c := range []struct {
		name, args string
		code       int
		stderr     string
	}{
		{"slower", "--fail-above 5 " + old + " " + slow, exitFailed, "worse than A by more than 5 %, or not to be used:\n" +
			"    B: put/s 904, A 1,005 (-10.0 %, interval -10.5 % to -9.5 %): " + scenario + "\n    B: p99 111 ms, A 99.5 ms (+11.1 %, interval +10.5 % to +11.8 %): " + scenario + "\n"},
		{"within what is allowed", "--fail-above 12 " + old + " " + slow, exitOK, ""},
		{"faster", "--fail-above 0 " + slow + " " + old, exitOK, ""},
		{"the same", "--fail-above 0 " + old + " " + old, exitOK, ""},
		{"too few rounds", "--fail-above 5 " + old + " " + few, exitUsage,
			"--fail-above 5 is undecided:\n    B: put/s: " + tooFew + "    B: p99: " + tooFew},
		{"a failure outweighs too few rounds", "--fail-above 5 --limit put/s>1k " + old + " " + few, exitFailed,
			"beyond a limit:\n    " + few + ": put/s 502, want put/s>1k: " + scenario + "\n" +
				"--fail-above 5 is undecided:\n    B: put/s: " + tooFew + "    B: p99: " + tooFew},
		{"unsafe", "--fail-above 5 " + old + " " + unsafe, exitFailed, "worse than A by more than 5 %, or not to be used:\n    B: " + lost},
		{"without the flag", old + " " + slow, exitOK, ""},
		// p99 is 99.5 ms in old and 111 ms in slow. Limits apply to all files except A.
		{"within a limit", "--limit p99<112ms --limit put/s>900 " + old + " " + slow, exitOK, ""},
		{"only A is beyond it", "--limit p99<101ms " + slow + " " + old, exitOK, ""},
		{"beyond a limit", "--limit p99<100ms --limit put/s>1k " + old + " " + slow, exitFailed,
			"beyond a limit:\n    " + slow + ": p99 111 ms (interval 110 ms to 111 ms), want p99<100ms: " + scenario + "\n    " + slow + ": put/s 904 (interval 901 to 908), want put/s>1k: " + scenario + "\n"},
		{"few rounds do for a limit", "--limit put/s>400 " + old + " " + few, exitOK, ""},
		{"unsafe within a limit", "--limit p99<1s --limit put/s>1 " + old + " " + unsafe, exitFailed, "beyond a limit:\n    " + unsafe + ": " + lost},
		{"nothing to hold to it", "--limit read-p99<1ms " + old + " " + slow, exitUsage,
			"--limit read-p99<1ms is undecided:\n    " + slow + ": no result of millrace has a read p99\n"},
	} {
		code, stdout, stderr := try(append([]string{"compare"}, splitArgs(c.args)...)...)
		if code != c.code || stderr != c.stderr || !strings.Contains(stdout, "put/s") {
			t.Errorf("%s: exit code %d, want %d, error\n got %q\nwant %q", c.name, code, c.code, stderr, c.stderr)
		}
	}
}

// TestCSVOfFiles: saved results give the same CSV lines as their run, and a refused comparison
// leaves no file.
func TestCSVOfFiles(t *testing.T) {
	var want strings.Builder
	results := disturbedCeiling()
	for i := range results {
		results[i].Run = "a run"
	}
	if err := result.WriteCSV(&want, results); err != nil {
		t.Fatal(err)
	}
	file, other := resultFile(t, "old.jsonl", results...), resultFile(t, "other.jsonl", madeUp("etcd", 1, 1000))
	for _, command := range []string{"report", "compare"} {
		if code, stdout, stderr := try(command, file, "--csv", "-"); code != exitOK || stdout != want.String() {
			t.Errorf("%s: exit code %d, %.300s\n got %.2000s\nwant %.2000s", command, code, stderr, stdout, want.String())
		}
	}
	t.Chdir(t.TempDir())
	if code, _, stderr := try("compare", file, other, "--csv", "new.csv"); code != exitUsage {
		t.Errorf("nothing in common: exit code %d, %s", code, stderr)
	}
	if _, err := os.Stat("new.csv"); err == nil {
		t.Error("a comparison that was refused has left a file")
	}
	many := slices.Repeat([]string{other}, 27)
	code, stdout, stderr := try(append([]string{"report", "--csv", "new.csv", "--benchfmt", "new.txt"}, many...)...)
	if code != exitOK || stdout != "Benchmarks: new.txt\nTable: new.csv\n" {
		t.Errorf("many files: exit code %d, %s%s", code, stdout, stderr)
	}
	if text, err := os.ReadFile("new.csv"); err != nil || bytes.Count(text, []byte("\n")) != 1+len(many) {
		t.Errorf("of %d files: %v\n%s", len(many), err, text)
	}
}

// disturbedCeiling returns six rounds of millrace and a ceiling, which millrace exceeds in one
// round.
func disturbedCeiling() (results []result.Result) {
	for i, one := range sixRounds("millrace", 1000) {
		round := []result.Result{one, madeUp("ceiling-handoff", i+1, 4000)}
		if i == 3 {
			round[1] = madeUp("ceiling-handoff", i+1, 500)
		}
		result.SetCeilings(round)
		for _, ceiling := range round[0].Exceeded() {
			round[0].Recheck(ceiling, 0.25)
		}
		results = append(results, round...)
	}
	return results
}

// TestDisturbedCeilingPasses: a ceiling disturbed in one round causes a warning, not a failure.
func TestDisturbedCeilingPasses(t *testing.T) {
	t.Parallel()
	file := resultFile(t, "disturbed.jsonl", disturbedCeiling()...)
	code, stdout, stderr := try("compare", "--fail-above", "50", file, file)
	if want := "    A: millrace, round 4: 2.01 times ceiling-handoff, and 0.25 when"; code != exitOK || stderr != "" || !strings.Contains(stdout, want) {
		t.Errorf("exit code %d, %q, want 0 and %q in\n%s", code, stderr, want, stdout)
	}
}

// twoBuilds returns results like those of "versus --json": interleaved rounds of two commits.
func twoBuilds(rounds int) (results []result.Result) {
	run := result.NewRun()
	for round := 1; round <= rounds; round++ {
		for i, commit := range []string{strings.Repeat("a", 40), strings.Repeat("b", 40)} {
			r := madeUp("millrace", round, float64(1000*(i+1)+round))
			r.Run, r.Commit, r.Started = run, commit, time.Unix(int64(10*round+i), 0)
			results = append(results, r)
		}
	}
	return results
}

// TestTwoBuildsInOneFile: two builds in one file are compared, never merged.
func TestTwoBuildsInOneFile(t *testing.T) {
	t.Parallel()
	file := resultFile(t, "both.jsonl", twoBuilds(6)...)
	code, stdout, stderr := try("compare", file)
	for _, want := range []string{"both.jsonl (aaaaaaaaaaaa)\n", "both.jsonl (bbbbbbbbbbbb)\n", "1.99–2.00  better"} {
		if code != exitOK || stderr != "" || !strings.Contains(stdout, want) {
			t.Errorf("exit code %d, %q\n%s\nwant %q", code, stderr, stdout, want)
		}
	}
	page := filepath.Join(t.TempDir(), "both.html")
	if code, _, stderr := try("report", file, "--html", page); code != exitOK {
		t.Fatalf("exit code %d, %s", code, stderr)
	}
	text, err := os.ReadFile(page)
	if err != nil || !strings.Contains(string(text), "<b>1,000</b>") || !strings.Contains(string(text), "<b>2,000</b>") {
		t.Errorf("%v, want a row of each build", err)
	}
}

// TestTextStaysText: text from a results file can't move the cursor of a terminal.
func TestTextStaysText(t *testing.T) {
	t.Parallel()
	odd := madeUp("mill\x1b[31mrace", 1, 1000)
	odd.Safety = &result.Safety{Reasons: []string{"lost\x1b[2J"}}
	file := resultFile(t, "odd.jsonl", odd)
	code, stdout, stderr := try("compare", file, file, "--fail-above", "5")
	if code != exitFailed || !strings.Contains(stdout, "lost") || strings.Contains(stdout+stderr, "\x1b") {
		t.Errorf("exit code %d, %q, %q", code, stdout, stderr)
	}
	if _, stdout, stderr = try("compare", file, file, "--csv", "-"); !strings.Contains(stderr, "lost") || strings.Contains(stdout+stderr, "\x1b") {
		t.Errorf("with a table on standard output: %q, %q", stdout, stderr)
	}
}

// TestRoundsCountOnce: concatenating a file with a copy of itself adds no rounds.
func TestRoundsCountOnce(t *testing.T) {
	t.Parallel()
	all := twoBuilds(3)
	file := resultFile(t, "twice.jsonl", append(all, all...)...)
	csv := filepath.Join(t.TempDir(), "all.csv")
	code, stdout, stderr := try("compare", file, "--fail-above", "5", "--csv", csv)
	if code != exitUsage || !strings.Contains(stderr, "3, want at least 6") {
		t.Errorf("exit code %d, %q\n%s", code, stderr, stdout)
	}
	if text, err := os.ReadFile(csv); err != nil || strings.Count(string(text), "\n") != 1+len(all) {
		t.Errorf("%v, %s, want %d results", err, text, len(all))
	}
}

// TestComparePage: --html writes the page of "report", also if a gate fails.
func TestComparePage(t *testing.T) {
	t.Parallel()
	file := resultFile(t, "within.jsonl", append(sixRounds("millrace", 1000), sixRounds("etcd", 500)...)...)
	compared, reported := filepath.Join(t.TempDir(), "a.html"), filepath.Join(t.TempDir(), "b.html")
	code, stdout, stderr := try("compare", file, "--fail-above", "5", "--html", compared)
	if code != exitFailed || !strings.Contains(stdout, "Report: "+compared+"\n") {
		t.Fatalf("exit code %d, %s\n%s", code, stderr, stdout)
	}
	try("report", file, "--html", reported)
	got, _ := os.ReadFile(compared)
	if want, err := os.ReadFile(reported); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the pages differ: %d and %d bytes, %v", len(got), len(want), err)
	}
}

// TestCompareHistograms: histogram files are compared with each other and with each scenario of
// results, but pass no gate.
func TestCompareHistograms(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	measured := func(clients int, micros int64) result.Result {
		h := hdrhistogram.New(1, 1e9, 3)
		_ = h.RecordValues(1000*micros, 2000)
		r := madeUp("millrace", 1, 1000)
		r.Clients, r.Latency, r.Histogram = clients, result.NewLatency(h), result.Encode(h)
		return r
	}
	hgrm := func(name string, r result.Result) string {
		var text bytes.Buffer
		if err := errors.Join(result.WriteHGRM(&text, &r), os.WriteFile(filepath.Join(dir, name), text.Bytes(), 0o600)); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	a, b := hgrm("a.hgrm", measured(1, 100)), hgrm("b.hgrm", measured(1, 200))
	results := resultFile(t, "c.jsonl", measured(1, 300), measured(64, 400))
	for _, c := range []struct {
		args []string
		code int
		want []string
	}{
		{[]string{a, b}, exitOK, []string{"2,000 values", " 99 % 100 µs 200 µs 2.00x ", "┤BBB", "No verdict: a histogram file has no rounds"}},
		{[]string{a, results}, exitOK, []string{" put/s – 1,000 ", " 99 % 100 µs 300 µs 3.00x ", " 99 % 100 µs 400 µs 4.00x "}},
		{[]string{b, a, "--fail-above", "5"}, exitUsage, []string{"--fail-above 5 is undecided: B: p99: a histogram file"}},
		{[]string{results, a, "--fail-above", "5"}, exitUsage, []string{"B: put/s: only one side has this figure"}},
		{[]string{results, a, "--csv", "-"}, exitUsage, []string{"a.hgrm is a histogram, want files of results"}},
		{[]string{a, "--baseline", "x"}, exitUsage, []string{"a.hgrm is a histogram and names no machine"}},
	} {
		code, stdout, stderr := try(append([]string{"compare"}, c.args...)...)
		for _, want := range c.want {
			if text := strings.Join(strings.Fields(stdout+stderr), " "); code != c.code || !strings.Contains(text, want) || strings.Contains(text, "differs") {
				t.Errorf("%q: exit code %d, want %d and %q in\n%s%s", c.args, code, c.code, want, stdout, stderr)
			}
		}
	}
}
