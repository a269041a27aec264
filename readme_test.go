package millrace

import (
	"bufio"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/loopback"
)

const embedProgram = "examples/embed/main.go"

func readText(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// TestReadmeShowsTheExample: the README shows the program that is built and run.
func TestReadmeShowsTheExample(t *testing.T) {
	program := readText(t, embedProgram)
	_, rest, ok := strings.Cut(readText(t, "README.md"), "```go\n")
	shown, _, closed := strings.Cut(rest, "```")
	if !ok || !closed || shown != program {
		t.Errorf("the Go program in README.md differs from %s; copy it there", embedProgram)
	}
}

// TestExampleRuns runs the program's three nodes as the README says, stops them, and starts them again, one of them without
// its data.
func TestExampleRuns(t *testing.T) {
	t.Parallel()
	goTool, err := exec.LookPath("go")
	if err != nil {
		t.Skipf("no go tool to build the example with: %v", err)
	}
	dir := t.TempDir()
	binary := filepath.Join(dir, "embed")
	if out, err := exec.Command(goTool, "build", "-ldflags=-s -w", "-o", binary, "./"+filepath.Dir(embedProgram)).CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	port := loopback.Ports(t, 3)
	for _, signal := range []os.Signal{os.Interrupt, syscall.SIGTERM} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var nodes []*exec.Cmd
		var said []*bufio.Reader
		for id := 1; id <= 3; id++ {
			node := exec.CommandContext(ctx, binary, "-id", strconv.Itoa(id), "-port", strconv.Itoa(port-1))
			node.Dir = dir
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
