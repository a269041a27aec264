package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/internal/testenv"
)

// programName makes the test binary run as the program itself.
const programName = "cluster_benchmark"

// theProgram returns the path of the test binary under the name that makes it run as this command.
func theProgram(t *testing.T) string {
	t.Helper()
	if testing.Short() {
		t.Skip("starts the program")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	// The test binary is on the disk, and a link saves a copy of it.
	path := filepath.Join(testenv.DiskDir(t), programName)
	if err := os.Link(self, path); err == nil {
		return path
	}
	data, err := os.ReadFile(self) // os.Link fails across filesystems
	if err == nil {
		err = writeProgram(path, data)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// writeProgram writes a file that will be run. No process may start meanwhile: it would inherit the
// open file for a moment, and Linux refuses to run a file that is open for writing.
func writeProgram(path string, data []byte) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, data, 0o700)
}

// cheaper returns flags that save CPU time, except in the long form. Most of that time goes to
// closed loops, which take all there is.
func cheaper(flags string) []string { return strings.Fields(testenv.Pick(flags, "")) }

var builds = flag.Bool("builds", false, "run the tests that build the suite, each with other flags or from another commit")

func skipWithoutBuilds(t *testing.T) {
	t.Helper()
	if !*builds {
		t.Skip("builds the suite: -builds")
	}
}

func goBuild(t *testing.T, flags ...string) string {
	t.Helper()
	skipWithoutBuilds(t)
	binary := filepath.Join(t.TempDir(), programName)
	build := exec.Command("go", append(append([]string{"build", "-buildvcs=false", "-o", binary}, flags...), ".")...)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", build.Args, err, out)
	}
	return binary
}

// runBinary runs a binary in an empty directory and returns its exit code and output.
func runBinary(t *testing.T, binary string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	c := exec.Command(binary, args...)
	c.Dir = t.TempDir()
	var out, err bytes.Buffer
	c.Stdout, c.Stderr = &out, &err
	runErr := c.Run()
	if c.ProcessState == nil {
		t.Fatal(runErr)
	}
	return c.ProcessState.ExitCode(), out.String(), err.String()
}

// mistakes are deliberate bugs, each a one-line change to the engine.
var mistakes = []struct {
	name, file, line, instead string
	reason                    string // expected from the safety check
}{
	{
		"the applier leaves out an entry and answers it all the same", "../pipeline/pace.go",
		"a.sm.Apply(entries[:n:n], results[:n:n])", "a.sm.Apply(entries[1:n:n], results[1:n:n])",
		"was acknowledged and is not applied",
	}, {
		"the applier gives a batch to the state machine twice", "../pipeline/pace.go",
		"return a.sm.Apply(entries[:n:n], results[:n:n])",
		"_ = a.sm.Apply(entries[:n:n], results[:n:n]); return a.sm.Apply(entries[:n:n], results[:n:n])",
		"applied after index",
	}, {
		"answers name the log id of a neighbour", "../pipeline/apply.go",
		"results[i].LogID = entries[i].ID", "results[i].LogID = entries[len(entries)-1-i].ID",
		"the log ids of the",
	},
}

// TestBrokenBuildIsCaught: the safety check finds each deliberate bug in a short run.
func TestBrokenBuildIsCaught(t *testing.T) {
	t.Parallel()
	for _, m := range mistakes {
		t.Run(m.name, func(t *testing.T) {
			binary := goBuild(t, "-overlay", overlay(t, m.file, m.line, m.instead))
			code, stdout, stderr := runBinary(t, binary, "run", "quick", "--target", "millrace", "--clients", "32", "--inflight", "4",
				"--store", "memory", "--net", "inproc", "--duration", "1s", "--warmup", "0s", "--json", "-")
			var r result.Result
			if err := json.Unmarshal([]byte(stdout), &r); err != nil {
				t.Fatalf("exit code %d, %v in %q\n%s", code, err, stdout, stderr)
			}
			if code != exitFailed || r.Safety.OK || !strings.Contains(strings.Join(r.Safety.Reasons, "\n"), m.reason) {
				t.Errorf("exit code %d, safety %+v, want %d, not ok, and %q", code, r.Safety, exitFailed, m.reason)
			}
			if strings.Count(stderr, "SAFETY CHECK FAILED: millrace") != 2 { // below the table and on the last line
				t.Errorf("the table says nothing of it:\n%s", stderr)
			}
			code, stdout, stderr = runBinary(t, binary, "run", "quick", "--target", "millrace", "--clients", "32", "--inflight", "4",
				"--store", "memory", "--net", "inproc", "--duration", "300ms", "--warmup", "0s", "--quiet")
			if code != exitFailed || stdout != "" || strings.Count(stderr, "\n") != 1 || !strings.Contains(stderr, "SAFETY CHECK FAILED: millrace") ||
				!strings.Contains(stderr, ": node 1: ") || !strings.Contains(stderr, "results: results/") {
				t.Errorf("--quiet: exit code %d, %q, %q, want one line with the first reason and the file", code, stdout, stderr)
			}
		})
	}
}

// overlay returns a file for go build -overlay that replaces one piece of text in one source file.
func overlay(t *testing.T, file, line, instead string) string {
	t.Helper()
	path, err := filepath.Abs(file)
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(source), line); n != 1 {
		t.Fatalf("%s has %d times %q, want it once: change this test with it", file, n, line)
	}
	dir := t.TempDir()
	broken := filepath.Join(dir, filepath.Base(file))
	if err := os.WriteFile(broken, []byte(strings.Replace(string(source), line, instead, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	description, err := json.Marshal(map[string]map[string]string{"Replace": {path: broken}})
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(name, description, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// TestBinary runs a real build outside the repository: profiles are embedded, --version shows the
// linker's values, and ctrl-C ends a run and saves its measurements.
func TestBinary(t *testing.T) {
	t.Parallel()
	const stamped = "github.com/millrace/millrace/cluster_benchmark/result"
	binary := goBuild(t, "-ldflags", "-X "+stamped+".version=v9.8.7 -X "+stamped+".commit=abcdef")
	if code, stdout, _ := runBinary(t, binary, "--version"); code != exitOK || !strings.Contains(stdout, "v9.8.7, commit abcdef") {
		t.Errorf("--version: exit code %d, %s", code, stdout)
	}
	if code, _, stderr := runBinary(t, binary, "run", "quick", "--clients", "0"); code != exitUsage || strings.Count(stderr, "\n") != 1 {
		t.Errorf("bad flag: exit code %d, %q", code, stderr)
	}
	run := exec.Command(binary, "run", "minimized", "--clients", "8", "--warmup", "0s", "--duration", "1h")
	run.Dir = t.TempDir()
	var stdout, stderr bytes.Buffer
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
	if code := run.ProcessState.ExitCode(); code != exitInterrupted {
		t.Errorf("ctrl-C: exit code %d, want %d\n%s%s", code, exitInterrupted, stdout.String(), stderr.String())
	}
	if left, _ := filepath.Glob(filepath.Join(run.Dir, "results", "data-*")); len(left) > 0 {
		t.Errorf("ctrl-C left %v", left)
	}
	if strings.Contains(stderr.String(), "put/s") {
		t.Errorf("a progress line although it is no terminal: %q", stderr.String())
	}
}

// TestTerminated: SIGTERM and SIGHUP act like ctrl-C, and each target's result is saved before the
// next target starts.
func TestTerminated(t *testing.T) {
	t.Parallel()
	binary := theProgram(t)
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGHUP} {
		t.Run(s.String(), func(t *testing.T) {
			if signal.Ignored(s) { // children inherit this, for example from nohup
				t.Skip("whoever started this test ignores the signal")
			}
			terminate(t, binary, s)
		})
	}
}

func terminate(t *testing.T, binary string, by os.Signal) {
	run := exec.Command(binary, "run", "own.yaml", "--quiet")
	run.Dir = t.TempDir()
	profile := "target: [ceiling-handoff, millrace]\nclients: 8\nstore: memory\nnet: inproc\nwarmup: 0s\nduration: 1h\nceiling_duration: 100ms\n"
	if err := os.WriteFile(filepath.Join(run.Dir, "own.yaml"), []byte(profile), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	stop := time.AfterFunc(patience, func() { _ = run.Process.Kill() })
	defer stop.Stop()
	file := await(t, filepath.Join(run.Dir, "results", "*.jsonl"), func(file string) bool {
		text, err := os.ReadFile(file)
		return err == nil && bytes.HasSuffix(text, []byte("\n")) // the line may be incomplete
	})
	first, err := result.ReadFile(file)
	if err != nil || len(first) != 1 || first[0].Target != "ceiling-handoff" {
		t.Errorf("saved while the second target runs: %+v, %v, want the first one", first, err)
	}
	if err := run.Process.Signal(by); err != nil {
		t.Fatal(err)
	}
	_ = run.Wait() // the exit code is checked below
	want := exitInterrupted
	if len(first) > 0 && idle(first[0].Invalid) { // the ceiling got no CPU time on a busy machine; that failure outranks the interruption
		want = exitFailed
	}
	if code := run.ProcessState.ExitCode(); code != want {
		t.Errorf("exit code %d, want %d", code, want)
	}
	if left, _ := filepath.Glob(filepath.Join(run.Dir, "results", "*")); len(left) != 1 {
		t.Errorf("%v is left, want the results alone", left)
	}
	results, err := result.ReadFile(file)
	if err != nil || len(results) == 0 || results[0].Interrupted || !slices.ContainsFunc(results, func(r result.Result) bool { return r.Target == "ceiling-handoff" }) {
		t.Errorf("results are %+v, %v, want the ceiling among them", results, err)
	}
}

// awaitData waits until a run in another process has begun its first measurement.
func awaitData(t *testing.T, dir string) {
	t.Helper()
	await(t, filepath.Join(dir, "results", "data-*"), func(string) bool { return true })
}

// patience is the time limit for another process, generous enough for slow machines.
const patience = 3 * time.Minute

// await waits until another process has created a matching file, and returns its path.
func await(t *testing.T, pattern string, fits func(file string) bool) string {
	t.Helper()
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	timeout := time.After(patience)
	for {
		select {
		case <-ticker.C:
			found, _ := filepath.Glob(pattern)
			if i := slices.IndexFunc(found, fits); i >= 0 {
				return found[i]
			}
		case <-timeout:
			t.Fatalf("no %s that fits within %v", pattern, patience)
		}
	}
}
