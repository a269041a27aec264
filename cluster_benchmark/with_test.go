package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/workload"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/testenv"
)

// playedWorkload names the variable that makes the test binary, and all its children, act as a
// build with a workload. Its value is the variant and the version.
const playedWorkload = "MILLRACE_TEST_WORKLOAD"

// orderLines have a mean size of 40 bytes.
var orderLines = []string{"a", strings.Repeat("b", 16), strings.Repeat("c", 103)}

func init() {
	if own.Version = os.Getenv(playedWorkload); own.Version == "" {
		return
	}
	w := workload.Workload{Name: "orders", New: openOrders, Commands: workload.Lines([]byte(strings.Join(orderLines, "\r\n\n")))}
	switch own.Version {
	case "unregistered":
		return
	case "twice":
		workload.Register(w)
	case "unnamed":
		w.Name = ""
	case "renamed":
		w.Name = "others"
	case "without New":
		w.New = nil
	case "without Commands":
		w.Commands = nil
	case "short":
		w.Commands = workload.Lines([]byte(orderLines[0]))
	case "empty":
		w.Commands = workload.Lines([]byte("\n"))
	}
	workload.Register(w)
}

func openOrders(dir string) (engine.StateMachine, error) {
	fmt.Println("opening", dir)
	o, err := &orders{}, os.Mkdir(filepath.Join(dir, "taken"), 0o700) // fails unless dir is this one's alone
	switch own.Version {
	case "nil":
		return nil, nil
	case "bare":
		return struct{ engine.StateMachine }{o}, err
	case "ticker":
		return tickingOrders{o}, err
	case "disk":
		return ordersOnDisk{o}, err
	}
	return o, err
}

// orders fails on any bytes but those of its commands.
type orders struct{ last codec.LogID }

func (o *orders) Apply(entries []engine.Entry, results []engine.Result) error {
	if own.Version == "panics" {
		panic("out of stock")
	}
	for i, e := range entries {
		if !slices.Contains(orderLines, string(e.Data)) {
			return fmt.Errorf("unknown command %q", e.Data)
		}
		o.last, results[i].Data = e.ID, bytes.Clone(e.Data)
	}
	return nil
}

func (o *orders) Snapshot() (engine.SnapshotSource, error) {
	last := o.last
	return engine.SnapshotFunc(func(w io.Writer) error { return json.NewEncoder(w).Encode(last) }), nil
}

func (o *orders) Restore(r io.Reader) error {
	text, err := io.ReadAll(r)
	return errors.Join(err, json.Unmarshal(text, &o.last))
}

func (o *orders) Close() error {
	if own.Version == "fails to close" && !o.last.IsZero() {
		return errors.New("stuck")
	}
	return nil
}

type tickingOrders struct{ *orders }

func (tickingOrders) Tick(engine.Entry) error { return nil }

type ordersOnDisk struct{ *orders }

func (o ordersOnDisk) Applied() (codec.LogID, error) { return o.last, nil }
func (o ordersOnDisk) Sync() (codec.LogID, error)    { return o.last, nil }

// runWith runs the program with a variant of the workload.
func runWith(t *testing.T, variant, args string) (code int, stdout, stderr string) {
	t.Helper()
	return runBinary(t, "env", append([]string{playedWorkload + "=" + variant, theProgram(t)}, splitArgs(args)...)...)
}

const briefRun = "run quick --clients 4 --inflight 1 --rounds 1 --warmup 0s --duration 200ms "

// measureWith returns the result lines of a run that must succeed.
func measureWith(t *testing.T, variant, flags string) string {
	t.Helper()
	code, lines, table := measured(func() (int, string, string) { return runWith(t, variant, briefRun+"--json - "+flags) })
	if code != exitOK || lines == "" || !strings.Contains(table, "(mean 40 B)") || strings.Contains(table, "only counts") || strings.Contains(table, "random payload") {
		t.Fatalf("exit code %d: %s", code, table)
	}
	for line := range strings.Lines(lines) {
		var r result.Result
		if err := json.Unmarshal([]byte(line), &r); err != nil || r.WorkloadBytes != 40 || r.WorkloadVersion != variant || !r.Safety.OK {
			t.Errorf("%v: %s", err, line)
		}
	}
	return lines
}

func TestWorkloadIsMeasured(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	for _, c := range [][2]string{
		{"v1", "--store memory --processes=false,true --groups 2 --batch 5 --compression s2"},
		{"v1", "--store memory --processes --connections 0 --write-at any --sessions"},
		{"v1", "--store memory --callbacks"},
		{"v1", "--store memory --rate 100 --deadline 1m"},
		{"bare", "--inflight 4"},
		{"disk", "--processes"},
	} {
		t.Run(c[0]+c[1], func(t *testing.T) { measureWith(t, c[0], c[1]) })
	}
}

func TestWorkloadIsRefused(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"unregistered", "run quick", "registers 0 workloads"},
		{"twice", "run quick", "registers 2 workloads"},
		{"unnamed", "run quick", `name ""`},
		{"without New", "run quick", "New is nil"},
		{"without Commands", "run quick", "Commands is nil"},
		{"empty", "max-rate", "the source is empty"},
		{"nil", "run quick", "New: returned nil"},
		{"ticker", "run quick", "is a Ticker"},
		{"bare", "run snapshot-under-load", "not a Snapshotter"},
		{"disk", "run leader-kill", "an OnDisk state machine"},
		{"v1", "peers", "peers: want run"},
		{"v1", "latency", "latency: want run"},
		{"v1", "chaos", "chaos: want run"},
		{"v1", "node", "node: want run"},
		{"v1", "max-rate --peer etcd", "--peer etcd"},
		{"v1", "run quick --target ceiling-disk", "--target ceiling-disk"},
		{"v1", "run quick --payload 64", "--payload 64"},
		{"v1", "run quick --content json", "--content json"},
		{"v1", "run quick --keys 5", "--keys 5"},
	} {
		if code, _, stderr := runWith(t, c[0], c[1]); code != exitUsage || !strings.Contains(stderr, c[2]) {
			t.Errorf("%q: exit code %d: %s", c, code, stderr)
		}
	}
	if code, programs, stderr := runWith(t, "v1", "max-rate --programs"); code != exitOK || programs != "" {
		t.Errorf("max-rate needs the programs %q, want none; exit code %d: %s", programs, code, stderr)
	}
}

func TestWorkloadFailureIsNamed(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	const panicked, stuck = "workload orders: panic in Apply at with_test.go:", "workload orders: Close: stuck"
	for _, c := range [][3]string{
		{"panics", "", panicked}, {"panics", "--processes", panicked},
		{"fails to close", "", stuck}, {"fails to close", "--processes", stuck}, {"fails to close", "--groups 2", stuck},
	} {
		code, _, stderr := runWith(t, c[0], briefRun+"--store memory --nodes 1 --duration 1s --quiet "+c[1])
		if code != exitFailed || !strings.Contains(stderr, c[2]) {
			t.Errorf("%q: exit code %d: %s", c, code, stderr)
		}
	}
}

// TestWorkloadsAreNotMerged, even if their results are in one file.
func TestWorkloadsAreNotMerged(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	first := measureWith(t, "v1", "--store memory")
	for variant, want := range map[string]string{"v2": "workload version v2", "renamed": "workload others (mean 40 B)"} {
		file := filepath.Join(t.TempDir(), "both.jsonl")
		if err := os.WriteFile(file, []byte(first+measureWith(t, variant, "--store memory")), 0o600); err != nil {
			t.Fatal(err)
		}
		code, stdout, stderr := runBinary(t, theProgram(t), "compare", file, "--html", file+".html")
		if code != exitOK || !strings.Contains(stdout, "B / A") || !strings.Contains(stdout, want) {
			t.Errorf("%s: exit code %d: %s%s", variant, code, stdout, stderr)
		}
		if page, err := os.ReadFile(file + ".html"); !bytes.Contains(page, []byte("orders (mean 40 B)")) {
			t.Errorf("%s: the page doesn't name the workload: %v", variant, err)
		}
	}
}

// TestDoorLinksAWorkload from another module, for one run only.
func TestDoorLinksAWorkload(t *testing.T) {
	testenv.OnlyFull(t, "builds programs")
	t.Parallel()
	d := newDoor(t)
	d.addLinker()
	d.write(d.root, "cluster_benchmark/own/own.go", "package own\nvar Version, Name string\n")
	const header = `; import "example.org/suite/cluster_benchmark/own"; `
	d.write(d.root, "cluster_benchmark/main.go", "package main"+header+`import "os"; func main() { os.Stdout.WriteString(own.Name + os.Args[1] + own.Version) }`)
	module := filepath.Join(t.TempDir(), "my service")
	d.write(module, "go.mod", "module example.org/mine\n\ngo 1.26\n")
	d.write(module, "state.go", "package mine")
	d.write(module, "bench/bench.go", "package bench"+header+`import _ "example.org/mine"; func init() { own.Name = "mine " }`)
	folder := filepath.Join(module, "bench")

	first := d.open("--with", folder, "list")
	d.write(module, "state.go", "package mine // changed")
	if second := d.open("list", "--with="+folder); !strings.HasPrefix(first, "mine list") || !strings.HasPrefix(second, "mine list") || first == second {
		t.Errorf("the builds say %q and %q, want two versions of the workload", first, second)
	}
	if got := d.open("list"); got != "list" {
		t.Errorf("without the flag, the suite says %q", got)
	}
	if files, err := os.ReadDir(module); len(files) != 3 {
		t.Errorf("the module has the files %v, %v, want no new ones", files, err)
	}
	d.write(module, "state.go", "package mine; var _ = missing")
	for with, want := range map[string]string{folder: "undefined: missing", folder + "x": "no such folder"} {
		c := exec.Command(filepath.Join(d.root, "bench.sh"), "--with", with, "list")
		if out, _ := c.CombinedOutput(); c.ProcessState.ExitCode() != exitUsage || !strings.Contains(string(out), want) {
			t.Errorf("%v: %s, want %q", c.ProcessState, out, want)
		}
	}
}

// TestTwoWorkloadsAreInterleaved, even if their commands differ in size.
func TestTwoWorkloadsAreInterleaved(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	dir := t.TempDir()
	before, file := filepath.Join(dir, "before"), filepath.Join(dir, "both.jsonl")
	if err := writeProgram(before, fmt.Appendf(nil, "#!/bin/sh\n%s=short exec '%s' \"$@\"\n", playedWorkload, theProgram(t))); err != nil {
		t.Fatal(err)
	}
	both := func(args string, more ...string) (int, string, string) {
		env := []string{playedWorkload + "=v2", beforeProgramVariable + "=" + before, beforeVariable + "=old/bench", afterVariable + "=new/bench", theProgram(t)}
		return runBinary(t, "env", slices.Concat(env, splitArgs(args), more)...)
	}
	code, stdout, stderr := measured(func() (int, string, string) {
		_ = os.Remove(file) // of an earlier attempt
		return both(briefRun+"--store memory --rounds 2 --json", file)
	})
	for _, want := range []string{"old/bench", "new/bench", "B / A", "Report: "} {
		if code != exitOK || !strings.Contains(stdout, want) {
			t.Fatalf("exit code %d, want %q: %s%s", code, want, stdout, stderr)
		}
	}
	results, err := result.ReadFile(file)
	order := ""
	for _, r := range results {
		order += fmt.Sprintf("%d %s %d B, ", r.Round, r.WorkloadVersion, r.WorkloadBytes)
	}
	if order != "1 short 1 B, 1 v2 40 B, 2 v2 40 B, 2 short 1 B, " {
		t.Errorf("measured %s%v", order, err)
	}
	if code, stdout, stderr := try("compare", file); code != exitOK || !strings.Contains(stdout, "(old/bench)") || !strings.Contains(stdout, "(new/bench)") {
		t.Errorf("exit code %d, want the saved results compared by their folders: %s%s", code, stdout, stderr)
	}
	for _, args := range []string{"max-rate", "versus main", "run quick --hosts a"} {
		if code, _, stderr := both(args); code != exitUsage || !strings.Contains(stderr, "two --with") {
			t.Errorf("%s: exit code %d: %s", args, code, stderr)
		}
	}
}
