package main

import (
	"bufio"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/testenv"
)

// asProgram is the variable that makes the test binary run as the program, which saves a build.
const asProgram = "EMBED_TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	testenv.Prepare()
	m.Run()
}

// TestExampleRuns runs the program's three nodes as the guide says, stops them, and starts them
// again, one of them without its data.
func TestExampleRuns(t *testing.T) {
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	port := loopback.Ports(t, 3)
	for _, signal := range []os.Signal{os.Interrupt, syscall.SIGTERM} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var nodes []*exec.Cmd
		var said []*bufio.Reader
		for id := 1; id <= 3; id++ {
			node := exec.CommandContext(ctx, binary, "-id", strconv.Itoa(id), "-port", strconv.Itoa(port-1))
			node.Dir = dir
			node.Env = append(os.Environ(), asProgram+"=1")
			node.Stderr = os.Stderr
			node.Cancel = func() error { return node.Process.Signal(syscall.SIGQUIT) } // prints the stacks if it hangs
			out, err := node.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := node.Start(); err != nil {
				t.Fatal(err)
			}
			nodes, said = append(nodes, node), append(said, bufio.NewReader(out))
		}
		want := regexp.MustCompile(`^last = "node [123]"; press Ctrl-C to stop\n$`)
		for i := range said {
			if line, err := said[i].ReadString('\n'); !want.MatchString(line) {
				t.Errorf("node %d prints %q (%v), want %v", i+1, line, err, want)
			}
		}
		for i, node := range nodes {
			if err := errors.Join(node.Process.Signal(signal), node.Wait()); err != nil {
				t.Errorf("node %d ends with %v", i+1, err)
			}
		}
		if err := os.RemoveAll(filepath.Join(dir, "embed-data", "2")); err != nil {
			t.Fatal(err)
		}
	}
}
