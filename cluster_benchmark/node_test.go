package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/testenv"
)

// TestRunProcesses: a run with nodes in separate processes says so, includes their resource usage,
// and is compared only with runs of the same kind.
func TestRunProcesses(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	for _, store := range []string{"memory", "wal"} {
		dir := ""
		code, stdout, stderr := measured(func() (int, string, string) {
			dir = t.TempDir()
			return try(splitArgs("run quick --processes --target millrace,ceiling-handoff --clients 8 --inflight 4 --duration 600ms --warmup 100ms --store " +
				store + " --out " + dir)...)
		})
		if code != exitOK || !strings.Contains(stdout, "a process per node") || strings.Contains(stdout, " in one ") {
			t.Fatalf("exit code %d: %s\n%s", code, stderr, stdout)
		}
		results := saved(t, dir)
		r := &results[0]
		if len(results) != 2 || r.Target != "millrace" || !r.Processes || r.Connect || !r.OK() || len(r.Safety.Applied) != 3 || troubled(r.Errors, r.FirstError) || len(r.Places) != 0 {
			t.Fatalf("results are %+v", results)
		}
		if counted(r) && (r.Frames == 0 || r.CPU <= 0 && r.Ops > 10_000 || r.AllocPerOp <= 0 || (r.WALSyncs > 0) != (store == "wal") || r.Stages["quorum"].P50 <= 0 || r.LoopRounds == 0 || r.LoopWakes == 0) {
			t.Errorf("usage is %+v, %+v", *r, r.Stages)
		}
		other := *r
		other.Processes = false
		if groups := result.Groups([]result.Result{*r, other}); len(groups) != 2 {
			t.Errorf("results of nodes in processes and in one are taken together: %+v", groups)
		}
	}
	own := t.TempDir() + "/own.yaml"
	if err := os.WriteFile(own, []byte("processes: true\nclients: 2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if plan, err := loadProfile(own); err != nil || !slices.Equal(plan.Processes, []bool{true}) {
		t.Errorf("a profile of one's own: %+v, %v", plan, err)
	}
}

// started is a running process of the suite whose output a test reads.
type started struct {
	t       *testing.T
	process *exec.Cmd
	mu      sync.Mutex
	said    bytes.Buffer // guarded by mu
	ended   chan struct{}
}

// Write collects the process's output.
func (s *started) Write(data []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.said.Write(data)
}

func (s *started) words() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.said.String()
}

// start starts a command in a directory. It is killed at the end of the test if it is still
// running.
func start(t *testing.T, dir string, args ...string) *started {
	t.Helper()
	s := &started{t: t, process: exec.Command(args[0], args[1:]...), ended: make(chan struct{})}
	s.process.Dir, s.process.Stdout, s.process.Stderr = dir, s, s
	if err := s.process.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = s.process.Wait() // end returns the exit code
		close(s.ended)
	}()
	t.Cleanup(func() {
		_ = s.process.Process.Kill() // it has usually ended already
		<-s.ended
	})
	return s
}

// says waits until the process has printed the words.
func (s *started) says(words string) {
	s.t.Helper()
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	timeout := time.After(patience)
	for !strings.Contains(s.words(), words) {
		select {
		case <-ticker.C:
		case <-s.ended:
			if !strings.Contains(s.words(), words) {
				s.t.Fatalf("ended without %q: %s", words, s.words())
			}
		case <-timeout:
			s.t.Fatalf("no %q within %v: %s", words, patience, s.words())
		}
	}
}

// end signals the process and returns its exit code.
func (s *started) end(signal os.Signal) int {
	s.t.Helper()
	if err := s.process.Process.Signal(signal); err != nil {
		s.t.Fatal(err)
	}
	select {
	case <-s.ended:
	case <-time.After(patience):
		s.t.Fatalf("%v does not end it: %s", signal, s.words())
	}
	return s.process.ProcessState.ExitCode()
}

// nodeConfig writes a node's configuration file and returns its path.
func nodeConfig(t *testing.T, dir string, node int, peers []string, clients, store string) string {
	t.Helper()
	text := fmt.Sprintf("cluster: test\nnode: %d\npeers: %s\nclients: %s\nstore: %s\nmembers:\n", node, peers[node-1], clients, store)
	for i, a := range peers {
		text += fmt.Sprintf("  %d: %s\n", i+1, a)
	}
	if store == "wal" {
		text += fmt.Sprintf("dir: %s/data-%d\n", dir, node)
	}
	file := filepath.Join(dir, fmt.Sprintf("node-%d.yaml", node))
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// oneResult parses standard output as a single result.
func oneResult(t *testing.T, stdout string) result.Result {
	t.Helper()
	var r result.Result
	if err := json.Unmarshal([]byte(stdout), &r); err != nil {
		t.Fatalf("%v: %s", err, stdout)
	}
	return r
}

// TestNodesByHand starts three nodes by hand and tests consecutive runs on them, ctrl-C during a
// run, a node restart, and the nodes' shutdown.
func TestNodesByHand(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	binary := theProgram(t)
	dir := t.TempDir()
	peers, clients := loopback.Addresses(t, 3), loopback.Addresses(t, 3)
	var nodes []*started
	for i := range peers {
		nodes = append(nodes, start(t, dir, binary, "node", "--config", nodeConfig(t, dir, i+1, peers, clients[i], "wal")))
	}
	for i, n := range nodes {
		n.says(fmt.Sprintf("node %d of 3 of cluster test is ready: peers %s, clients %s, log in %s/data-%d\n", i+1, peers[i], clients[i], dir, i+1))
		n.says(" leads\n")
	}
	connect := []string{"--connect", strings.Join(clients, ","), "--clients", "8", "--warmup", "0s"}
	for _, profile := range []string{"quick", "minimized"} {
		code, stdout, stderr := measured(func() (int, string, string) {
			return runBinary(t, binary, append([]string{"run", profile, "--duration", testenv.Pick("200ms", "500ms"), "--json", "-"}, connect...)...)
		})
		if code != exitOK {
			t.Fatalf("%s: exit code %d, %s", profile, code, stderr)
		}
		r := oneResult(t, stdout)
		if !r.Connect || r.Processes || r.Target != "millrace" || r.Nodes != 3 || r.Store != "wal" || r.Net != "tcp" || r.WALBackend != "direct" ||
			!r.OK() || r.Ops == 0 || r.WALSyncs == 0 && counted(&r) || len(r.Places) != 3 || !strings.Contains(r.Places[1], "node 2 at "+clients[1]) {
			t.Errorf("%s: %+v", profile, r)
		}
		if !strings.Contains(stderr, "connected nodes") {
			t.Errorf("%s: the table says nothing of where the nodes are:\n%s", profile, stderr)
		}
		if profile == "quick" && !strings.Contains(stderr, "Not measured:\n") {
			t.Errorf("%s: nothing is said of the ceilings:\n%s", profile, stderr)
		}
	}

	out := t.TempDir()
	long := slices.Concat([]string{binary, "run", "quick", "--duration", "1h", "--save-baseline", "early"}, connect, cheaper("--rate 200"))
	interrupted := start(t, out, long...)
	awaitData(t, out)
	// Other runs are refused while the first is in progress, so a refusal shows that it has begun.
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for refused := false; !refused; <-ticker.C {
		select {
		case <-interrupted.ended: // the other run came first, and this one was refused
			interrupted = start(t, out, long...)
		default:
		}
		_, _, stderr := runBinary(t, binary, append([]string{"run", "quick", "--duration", "100ms"}, connect...)...)
		refused = strings.Contains(stderr, "is in use by another run")
	}
	if code := interrupted.end(os.Interrupt); code != exitInterrupted || !strings.Contains(interrupted.words(), "No baseline was saved") {
		t.Errorf("ctrl-C: exit code %d, %s", code, interrupted.words())
	}

	if code := nodes[2].end(syscall.SIGTERM); code != exitOK || !strings.Contains(nodes[2].words(), "node 3 is closing\n") || !strings.HasSuffix(nodes[2].words(), "node 3 is closed\n") {
		t.Errorf("SIGTERM: exit code %d, %s", code, nodes[2].words())
	}
	nodes[2] = start(t, dir, binary, "node", "--config", dir+"/node-3.yaml")
	nodes[2].says(" leads\n")
	code, _, stderr := measured(func() (int, string, string) {
		return runBinary(t, binary, append([]string{"run", "quick", "--duration", "300ms"}, connect...)...)
	})
	if code != exitOK {
		t.Errorf("after a restart: exit code %d, %s", code, stderr)
	}
	for _, n := range nodes {
		if code := n.end(os.Interrupt); code != exitOK {
			t.Errorf("ctrl-C: exit code %d, %s", code, n.words())
		}
	}
	if code, _, stderr := runBinary(t, binary, append([]string{"run", "quick"}, connect...)...); code != exitFailed || !strings.Contains(stderr, "connection refused") || strings.Count(stderr, "\n") != 1 {
		t.Errorf("without nodes: exit code %d, %s", code, stderr)
	}
}

// TestNodeRefused: configuration errors that only the engine can detect are reported like those in
// the file itself.
func TestNodeRefused(t *testing.T) {
	t.Parallel()
	binary, dir := theProgram(t), t.TempDir()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for name, c := range map[string]struct{ peers, clients, members, want string }{
		"two members at one address": {"127.0.0.1:0", "127.0.0.1:0", "{1: 'localhost:7001', 2: '127.0.0.1:7001'}", "nodes 1 and 2 both have address "},
		"the peers' address taken":   {taken.Addr().String(), "127.0.0.1:0", "{1: 'localhost:7001'}", "address already in use"},
		"the clients' address taken": {"127.0.0.1:0", taken.Addr().String(), "{1: 'localhost:7001'}", "address already in use"},
	} {
		file := filepath.Join(dir, "node.yaml")
		text := fmt.Sprintf("cluster: test\nnode: 1\nstore: memory\npeers: %s\nclients: %s\nmembers: %s\n", c.peers, c.clients, c.members)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if code, _, stderr := runBinary(t, binary, "node", "--config", file); code != exitUsage || !strings.Contains(stderr, c.want) || strings.Count(stderr, "\n") != 1 {
			t.Errorf("%s: exit code %d, %s", name, code, stderr)
		}
	}
}

// isNode tells the process of a node from the other processes of a run.
func isNode(pid int) bool {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return slices.Contains(strings.Split(string(line), "\x00"), nodeName)
}

// childrenOf returns the IDs of a process's children.
func childrenOf(pid int) []int {
	var all []int
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		data, _ := os.ReadFile(list)
		for field := range strings.FieldsSeq(string(data)) {
			if child, err := strconv.Atoi(field); err == nil {
				all = append(all, child)
			}
		}
	}
	return all
}

// TestNodeKilledDuringARun: the run continues, saves its measurements and reports what it could not
// check. Ctrl-C still ends it with results, and leaves no process.
func TestNodeKilledDuringARun(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	if _, err := os.Stat(fmt.Sprintf("/proc/%d/task/%d/children", os.Getpid(), os.Getpid())); err != nil {
		t.Skip("no list of a process's children under /proc: ", err)
	}
	binary := theProgram(t)
	dir := t.TempDir()
	// The test waits for the logs to begin another file. Small writes need minutes for that on a
	// slow disk.
	run := start(t, dir, binary, "run", "quick", "--target", "millrace", "--processes", "--clients", "8", "--payload", "8192",
		"--warmup", "0s", "--duration", "1h")
	var nodes []int
	await(t, filepath.Join(dir, "results", "data-*", "data", "node-3"), func(string) bool {
		nodes = slices.DeleteFunc(childrenOf(run.process.Process.Pid), func(pid int) bool { return !isNode(pid) })
		return len(nodes) == 3
	})
	// Writes begin once node 1 has written part of its log.
	await(t, filepath.Join(dir, "results", "data-*", "data", "node-1", "*", "*"), func(string) bool { return true })
	slices.Sort(nodes)
	written := awaitPuts(t, dir, 0)
	if err := sendSignal(nodes[1], os.Kill); err != nil {
		t.Fatal(err)
	}
	awaitPuts(t, dir, written)
	if code := run.end(os.Interrupt); code != exitFailed {
		t.Errorf("exit code %d, want %d: %s", code, exitFailed, run.words())
	}
	for _, want := range []string{"SAFETY NOT PROVEN", fmt.Sprintf("process %d, ended with signal: killed", nodes[1]), "could not be looked at", "interrupted after"} {
		if !strings.Contains(run.words(), want) {
			t.Errorf("nothing is said of %q:\n%s", want, run.words())
		}
	}
	results := saved(t, filepath.Join(dir, "results"))
	if r := &results[0]; !r.Interrupted || r.Ops == 0 || len(r.Safety.Reasons) > 0 || len(r.Safety.Applied) != 3 {
		t.Errorf("result is %+v", r)
	}
	for _, pid := range nodes {
		if sendSignal(pid, syscall.Signal(0)) == nil {
			t.Errorf("process %d is left", pid)
		}
	}
}

func sendSignal(pid int, s os.Signal) error {
	process, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	return process.Signal(s)
}

// awaitPuts waits until writes have reached more than a number of a run's log files, and returns
// their number.
func awaitPuts(t *testing.T, dir string, before int) (files int) {
	t.Helper()
	const far = 64 << 10 // logs are filled with zeros in advance
	grown := func() (files int) {
		for _, pattern := range []string{"*", "*/*"} {
			names, _ := filepath.Glob(filepath.Join(dir, "results", "data-*", "data", "node-*", pattern))
			for _, name := range names {
				if base := filepath.Base(name); strings.HasPrefix(base, "reserve") || strings.HasPrefix(base, "opening") { // these are full from the start
					continue
				}
				if f, err := os.Open(name); err == nil {
					var there [512]byte
					if n, _ := f.ReadAt(there[:], far); !bytes.Equal(there[:n], make([]byte, n)) {
						files++
					}
					f.Close()
				}
			}
		}
		return files
	}
	await(t, filepath.Join(dir, "results", "data-*"), func(string) bool { files = grown(); return files > before })
	return files
}
