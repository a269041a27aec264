package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/internal/testenv"
)

// playedPeer is the environment variable that tells the nodes of a played program its name: they
// are not started by its link.
const playedPeer = "MILLRACE_TEST_PLAYED_PEER"

// playPeer acts as the program around another library if name is one: etcd works, hashicorp can't
// keep a log in memory, and etcd-new panics. Otherwise it returns.
func playPeer(name string) {
	open := func(ctx context.Context, s setting.Scenario, site target.Site) (target.Target, error) {
		switch {
		case name == "etcd-new":
			panic("index out of range")
		case name == "hashicorp" && s.Store == setting.StoreMemory:
			return nil, fmt.Errorf("%w: no log in memory", measure.ErrUnsupported)
		case s.Groups > 1:
			return nil, fmt.Errorf("%w: groups", measure.ErrUnsupported)
		}
		return target.Open(ctx, setting.Millrace, s, site)
	}
	if slices.ContainsFunc(setting.Choices("peer"), func(p setting.Choice) bool { return p.Program == name }) {
		_ = os.Setenv(playedPeer, name) // the name is valid
		described := measure.Target{Name: name, Library: "example.org/" + name + " v1", Configuration: "batched", Open: open}
		peers.Main(peers.Library{Target: described, OpenNode: openStandIn})
	}
}

// withPeers sets up the suite in its own directory, with programs around some libraries, and
// returns its path.
func withPeers(t *testing.T, programs ...string) string {
	t.Helper()
	binary := theProgram(t)
	dir := filepath.Join(filepath.Dir(binary), "peers")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range programs {
		if err := os.Symlink(self, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "openraft.why"), []byte("cargo, which builds it,\nis not on PATH\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return binary
}

// TestProgramsOfPeers: --programs lists the programs to build, after all other arguments are
// validated, and leaves no files.
func TestProgramsOfPeers(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("mine", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"": "etcd\netcd-new\nhashicorp\ndragonboat\nopenraft\nraft-rs\n", "durable --peer dragonboat-pebble,etcd --json new": "etcd\ndragonboat\n",
		"durable --peer millrace-pebble": "events\n", "durable --peer dragonboat-pebble-state,hashicorp-pebble-state": "dragonboat\nhashicorp\n",
	} {
		if code, stdout, stderr := try(splitArgs("peers --programs " + args)...); code != exitOK || stdout != want || stderr != "" {
			t.Errorf("%q: exit code %d, %q, %q, want %q", args, code, stdout, stderr, want)
		}
	}
	for args, want := range map[string]string{"slow": "unknown profile", "--clients 0": "--clients 0: want", "--json mine": "--json mine: the file exists"} {
		if code, stdout, stderr := try(splitArgs("peers --programs " + args)...); code != exitUsage || stdout != "" || !strings.HasPrefix(stderr, want) {
			t.Errorf("%q: exit code %d, %q, %q, want %q", args, code, stdout, stderr, want)
		}
	}
	if left, _ := filepath.Glob("*"); strings.Join(left, " ") != "mine results" {
		t.Errorf("left are %v", left)
	}
	code, stdout, _ := try("peers", "--programs", "--help")
	for _, p := range setting.Choices("peer") {
		if code != exitOK || strings.Contains("\n"+stdout+"\n", "\n"+p.Program+"\n") {
			t.Errorf("help has a line that is the name of a program, %s: exit code %d\n%s", p.Program, code, stdout)
		}
	}
}

// TestLatency: the latency command needs no arguments, compares libraries with one write in flight
// per client, and writes an HTML page.
func TestLatency(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	binary, out := withPeers(t, "etcd"), ""
	code, stdout, stderr := measured(func() (int, string, string) {
		out = t.TempDir()
		return runBinary(t, binary, append(splitArgs("latency --rounds 1 --duration 500ms --warmup 0s --out "+out),
			cheaper("--clients 64 --duration 300ms --wal-backend tidwall")...)...)
	})
	page, _ := filepath.Glob(filepath.Join(out, "*.html"))
	if code != exitOK || stderr != "" || len(page) != 1 || !strings.Contains(stdout, "Report: "+page[0]+"\n") {
		t.Fatalf("exit code %d, %q, %v\n%s", code, stderr, page, stdout)
	}
	if err := os.Remove(page[0]); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, r := range saved(t, out) {
		got = append(got, fmt.Sprint(r.Target, r.Clients))
		if r.Store != setting.StoreWAL || r.Inflight != 1 {
			t.Errorf("result is %+v", r.Key)
		}
	}
	want := testenv.Pick("millrace64 etcd64 millrace64 etcd64",
		"millrace1 etcd1 millrace1 etcd1 millrace64 etcd64 millrace64 etcd64 millrace256 etcd256 millrace256 etcd256")
	if !slices.Equal(got, strings.Fields(want)) {
		t.Errorf("results are %v, want %v", got, want)
	}
	if plan, err := loadProfile(latencyProfile); err != nil || !slices.Equal(plan.Clients, []int{1, 64, 256}) {
		t.Errorf("without --clients there are %v, %v", plan.Clients, err)
	}
	if code, stdout, _ := try("latency", "--programs"); code != exitOK || stdout != "etcd\nhashicorp\ndragonboat\nraft-rs\n" {
		t.Errorf("programs: exit code %d, %q", code, stdout)
	}
}

// TestPeers covers programs that work, don't support the scenario, crash, or are missing.
func TestPeers(t *testing.T) {
	t.Parallel()
	// The program prints its own folder, and only some systems resolve the links in that path.
	binary, err := filepath.EvalSymlinks(withPeers(t, "etcd", "etcd-new", "hashicorp"))
	if err != nil {
		t.Fatal(err)
	}
	out := ""
	code, stdout, stderr := measured(func() (int, string, string) {
		out = t.TempDir()
		return runBinary(t, binary, splitArgs("peers --stages --clients 8 --rounds 3 --duration 200ms --warmup 0s --out "+out)...)
	})
	// On a disturbed machine a target may exceed the ceiling; an extra line before this one then
	// says so.
	if code != exitFailed || strings.Count(stderr, "\n") > 2 ||
		!strings.Contains("\n"+stderr, "\n2 measurements failed, the first: etcd-new, 8 clients, round 1: panic: index out of range; results: "+out) {
		t.Errorf("exit code %d, %q", code, stderr)
	}
	results := saved(t, out)
	var got []string
	for _, r := range results {
		got = append(got, fmt.Sprintf("%s%d", r.Target, r.Round))
		if r.Ops == 0 || r.Histogram == "" || r.GOGC != 400 || r.Store != "memory" || r.Net != "inproc" || r.Payload != 0 || r.Profile != "minimized" ||
			(r.Library == "example.org/etcd v1") != (r.Target == "etcd") {
			t.Errorf("result is %+v", r)
		}
	}
	if want := strings.Fields("millrace1 etcd1 ceiling-handoff1 etcd2 ceiling-handoff2 millrace2 ceiling-handoff3 millrace3 etcd3"); !slices.Equal(got, want) {
		t.Errorf("results are %v, want %v", got, want)
	}
	programs := filepath.Join(filepath.Dir(binary), "peers")
	for _, want := range []string{
		"minimized: millrace, etcd, ceiling-handoff, 3 nodes, store memory, net inproc, 8 clients",
		"put/s", "cpu/put",
		"etcd: example.org/etcd v1; batched\n",
		"\nNot measured:\n",
		"    dragonboat-tan: no program at " + programs + "/dragonboat: ./bench.sh peers builds it\n",
		"    dragonboat-pebble: no program at ",
		": cargo, which builds it, is not on PATH\n",
		"    raft-rs: no program at ",
		"    hashicorp, 8 clients, round 1: hashicorp: not supported: no log in memory\n",
		"    etcd-new, 8 clients, round 1: panic: index out of range\n", "    etcd-new, 8 clients, round 2: panic: index out of range\n",
		"Medians over 3 rounds; ",
		"Results: " + out + "/",
	} {
		if !strings.Contains(stdout, want) {
			t.Errorf("no %q in\n%s", want, stdout)
		}
	}
	if !tellsCeiling(stdout, "ceiling-handoff") {
		t.Errorf("no part of ceiling-handoff in\n%s", stdout)
	}
	if name, _ := filepath.Glob(out + "/*-peers-minimized.jsonl"); len(name) != 1 {
		t.Errorf("the file is called %v", name)
	}
}

// TestPeersWithGroups: libraries with one Raft group are left out of a scenario with several.
func TestPeersWithGroups(t *testing.T) {
	t.Parallel()
	binary, out := withPeers(t, "etcd"), t.TempDir()
	_, stdout, stderr := runBinary(t, binary, splitArgs("peers --groups 1,2 --target millrace --clients 8 --duration 200ms --warmup 0s --out "+out)...)
	var got []string
	for _, r := range saved(t, out) {
		got = append(got, fmt.Sprint(r.Target, r.Groups))
	}
	if want := strings.Fields("millrace1 etcd1 millrace2"); !slices.Equal(got, want) || !strings.Contains(stdout, "etcd, 8 clients, round 1: etcd: not supported: groups") {
		t.Errorf("results are %v, want %v; %s\n%s", got, want, stderr, stdout)
	}
}

// tellsCeiling reports whether a table has a ceiling's column.
func tellsCeiling(stdout, ceiling string) bool {
	return strings.Contains(stdout, "vs "+strings.TrimPrefix(ceiling, "ceiling-")) || strings.Contains(stdout, " times "+ceiling)
}

// TestPeersChosen: --peer selects the libraries, store wal adds the disk ceiling, and our engine in
// its own process reports the same data as in this one.
func TestPeersChosen(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	binary := withPeers(t, "etcd", "hashicorp")
	out := ""
	code, stdout, stderr := measured(func() (int, string, string) {
		out = t.TempDir()
		return runBinary(t, binary, splitArgs("peers durable --stages --peer hashicorp --clients 8 --duration 200ms --warmup 0s --out "+out)...)
	})
	results := saved(t, out)
	var got []string
	// On a disturbed machine a target may exceed a ceiling measured this briefly; the result must
	// then say so.
	invalid := false
	for _, r := range results {
		got = append(got, r.Target)
		invalid = invalid || r.Invalid != ""
	}
	if want := []string{"millrace", "hashicorp", "ceiling-handoff", "ceiling-disk"}; !slices.Equal(got, want) || (code == exitFailed) != invalid || code != exitOK && code != exitFailed {
		t.Errorf("exit code %d, %q, results of %v, want %v", code, stderr, got, want)
	}
	if strings.Contains(stdout, "Not measured:") || !tellsCeiling(stdout, "ceiling-disk") {
		t.Errorf("the table is\n%s", stdout)
	}
	if r := results[0]; r.WALBackend != "direct" || r.WALSyncs == 0 && counted(&r) || r.Safety == nil || !r.Safety.OK || r.Library != "" ||
		r.Ratios["ceiling-disk"] == 0 && len(r.AboveCeiling) == 0 {
		t.Errorf("our own result is %+v", r)
	}
	code, stdout, stderr = measured(func() (int, string, string) {
		return runBinary(t, binary, splitArgs("peers quick --target ceiling-handoff --peer dragonboat-tan --clients 8 --duration 200ms --warmup 0s --json -")...)
	})
	if code != exitOK || strings.Count(stdout, "\n") != 1 || !strings.Contains(stderr, "Not measured:\n    dragonboat-tan: no program at ") {
		t.Errorf("exit code %d, %q, %q, want a result on standard output and the table beside it", code, stdout, stderr)
	}
}

// TestPeersInterrupted: ctrl-C, which the measuring process receives too, ends the current
// measurement and saves the results so far.
func TestPeersInterrupted(t *testing.T) {
	binary := withPeers(t, "etcd")
	run := exec.Command(binary, strings.Fields("peers --peer etcd --clients 8 --duration 1h --warmup 0s")...)
	run.Dir = t.TempDir()
	var stdout, stderr strings.Builder
	run.Stdout, run.Stderr = &stdout, &stderr
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	stop := time.AfterFunc(patience, func() { _ = run.Process.Kill() })
	defer stop.Stop()
	awaitData(t, run.Dir)
	if err := run.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	_ = run.Wait() // the exit code is checked below
	if code := run.ProcessState.ExitCode(); code != exitInterrupted || strings.Count(stderr.String(), "\n") != 1 || !strings.HasPrefix(stderr.String(), "This takes about ") {
		t.Errorf("exit code %d, %q\n%s", code, stderr.String(), stdout.String())
	}
	if left, _ := filepath.Glob(filepath.Join(run.Dir, "results", "data-*")); len(left) > 0 {
		t.Errorf("left are %v", left)
	}
}

func TestFindProgram(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{"there": "", "absent.why": "no\n cargo\n", "silent.why": " \n", "built": "", "built.why": "an old reason"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(filepath.Join(dir, "folder"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"there": "", "built": "",
		"absent": "no program at " + dir + "/absent: no cargo",
		"silent": "no program at " + dir + "/silent: ./bench.sh peers builds it",
		"none":   "no program at " + dir + "/none: ./bench.sh peers builds it",
		"folder": "no program at " + dir + "/folder: ./bench.sh peers builds it",
	} {
		path, err := findProgram(dir, name)
		if want == "" {
			if err != nil || path != filepath.Join(dir, name) {
				t.Errorf("%s: %q, %v", name, path, err)
			}
			continue
		}
		if !errors.Is(err, errNoProgram) || err.Error() != want {
			t.Errorf("%s: %v, want %s", name, err, want)
		}
	}
}

// TestFailingTargetIsTriedAgain: a failed target is retried once, in the next round of the same
// scenario, and gets a new chance in the next scenario. The others are measured in every round, in
// the planned order.
func TestFailingTargetIsTriedAgain(t *testing.T) {
	t.Parallel()
	plan := setting.Defaults()
	plan.Profile, plan.Targets, plan.Clients, plan.Rounds = "quick", []string{"a", "b", "c"}, []int{8, 16}, 4
	dir := t.TempDir()
	r := newRunner(plan, &output{dir: dir, quiet: true})
	r.goesOn = true
	var calls []string
	r.make = func(_ context.Context, q measure.Request) (*result.Result, error) {
		name, s, round := q.Scenario.Target, q.Scenario, q.Round
		calls = append(calls, fmt.Sprintf("%s%d/%d", name, s.Clients, round))
		switch {
		case name == "b" && (s.Clients == 8 || round == 2):
			return nil, errors.New("broken")
		case name == "c" && s.Clients == 8:
			return nil, fmt.Errorf("c: %w", measure.ErrUnsupported)
		}
		return &result.Result{Schema: 1, Key: result.Key{Target: name, Clients: s.Clients}, Round: round}, nil
	}
	err := r.run(t.Context())
	if err == nil || !strings.HasPrefix(err.Error(), "3 measurements failed, the first: ") || len(r.absent) != 4 {
		t.Errorf("%v, %d are absent, want 3 of 4 failed", err, len(r.absent))
	}
	want := strings.Fields(`a8/1 b8/1 c8/1 a16/1 b16/1 c16/1 b16/2 c16/2 a16/2 b8/2 a8/2 a8/3 c16/3 a16/3 b16/3 a16/4 b16/4 c16/4 a8/4`)
	if !slices.Equal(calls, want) {
		t.Errorf("measured %v\nwant     %v", calls, want)
	}
	if results := saved(t, dir); len(results) != 4+4+3+4 {
		t.Errorf("%d results, want 15", len(results))
	}
}

// TestLatencyTakesConnections: the command measures with a process per node without being told to.
func TestLatencyTakesConnections(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]int{"--connections 4": exitOK, "--groups 2": exitOK, "--connections 4 --processes=false": exitUsage} {
		if code, _, stderr := try(splitArgs("latency --programs --out " + t.TempDir() + " " + flags)...); code != want {
			t.Errorf("%s: exit code %d, want %d: %s", flags, code, want, stderr)
		}
	}
}
