package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// TestRecoverAfterAllWereKilled kills all processes and uses only one of the three disks.
func TestRecoverAfterAllWereKilled(t *testing.T) {
	t.Parallel()
	c := build(t)
	members := fmt.Sprintf("1=%s,2=%s,3=%s", c.peers[1], c.peers[2], c.peers[3])
	c.start(2)
	c.start(3)
	c.start(1, "-init", members)
	all := []int{1, 2, 3}
	for n := range 30 { // each adds three entries, so there are snapshots
		if out, err := c.kv("put", all, fmt.Sprint("key", n), fmt.Sprint(n)); err != nil {
			t.Fatalf("put: %v, %s", err, out)
		}
	}
	for _, id := range all {
		_ = c.end(id, syscall.SIGKILL) // reports the kill
	}

	tool := buildTool(t)
	run := func(args ...string) string {
		t.Helper()
		// A command that takes over a second also shows its progress, which is no part of its
		// result.
		var progress strings.Builder
		command := exec.Command(tool, args...)
		command.Stderr = &progress
		out, err := command.Output()
		if err != nil {
			t.Fatalf("%q: %v, %s%s", args, err, out, &progress)
		}
		return string(out)
	}
	out := run("examine", c.data(1), c.data(2), c.data(3))
	if strings.Count(out, " of cluster kv\n") != 3 || strings.Contains(out, "can't be recovered") {
		t.Fatalf("examine prints\n%s", out)
	}
	best, _, _ := strings.Cut(out, "\n")
	c.dir = filepath.Join(c.dir, "new")
	run("recover", best, c.data(1), "--id", "1", "--cluster", "kv2", "--address", c.peers[1])

	c.start(1, "-cluster", "kv2")
	c.start(4, "-cluster", "kv2")
	c.operate([]int{1}, "add", "4="+c.peers[4])
	for n := range 30 {
		if out, err := c.kv("get", []int{4}, fmt.Sprint("key", n)); err != nil || out != fmt.Sprint(n) {
			t.Fatalf("key%d is %q, %v", n, out, err)
		}
	}
}

// toolDir is the directory for command millrace. TestMain creates and removes it.
var toolDir string

// buildToolOnce builds the command for all tests, since linking it takes longer than most of them.
var buildToolOnce = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "build", "-ldflags=-s -w", "-o", toolDir, "../../engine/millrace").CombinedOutput()
})

// buildTool returns the path of the command that operates on nodes.
func buildTool(t *testing.T) string {
	t.Helper()
	if out, err := buildToolOnce(); err != nil {
		t.Fatalf("building millrace: %v, %s", err, out)
	}
	return filepath.Join(toolDir, "millrace")
}

// TestErrorsNameFlags: the engine names fields of its Config, and operators know the flags.
func TestErrorsNameFlags(t *testing.T) {
	t.Parallel()
	c := build(t)
	c.start(1, "-init", "1="+c.peers[1])
	if err := c.end(1, syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	for want, args := range map[string][]string{
		`belongs to cluster "kv", want cluster "kv2"; check -dir and -cluster: `: {"serve", "-id", "1", "-cluster", "kv2", "-dir", c.data(1), "-listen", c.peers[1]},
		"belongs to node 1, want node 2; check -dir and -id: ":                   {"serve", "-id", "2", "-dir", c.data(1), "-listen", c.peers[1]},
	} {
		if out, _ := exec.Command(c.binary, args...).CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("kv %q prints %s, want %s", args, out, want)
		}
	}
}

// A node without a cluster lets one read wait, and refuses the other.
func TestCallsMaxAnswersAtOnce(t *testing.T) {
	t.Parallel()
	c := build(t)
	c.start(1, "-calls-max", "1")
	answers := make(chan string, 2)
	for range cap(answers) {
		go func() {
			code, body, err := request{method: "GET", path: "/kv?key=a"}.send(t.Context(), c.nodes[1])
			answers <- fmt.Sprintln(code, body, err)
		}()
	}
	if got := <-answers; !strings.HasPrefix(got, "503") || !strings.Contains(got, "-calls-max is 1") {
		t.Errorf("got %s, want status 503 and the flag's name", got)
	}
}
