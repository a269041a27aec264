package portable

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/wal"
)

func TestWithWine(t *testing.T) {
	runner := os.Getenv("MILLRACE_WINE")
	if runner == "" {
		t.Skip("SKIPPED: MILLRACE_WINE does not name a program that runs Wine")
	}
	program := filepath.Join(t.TempDir(), "host.exe")
	build := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-w", "-o", program)
	build.Env = append(os.Environ(), "GOOS=windows", "GOARCH=amd64")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	wine := []string{runner, program}
	t.Run("directories move between the systems", func(t *testing.T) {
		eachBackend(t, func(t *testing.T, backend wal.Backend) { testMoves(t, wine, backend) })
	})
	t.Run("directories are flushed", func(t *testing.T) { testFlushes(t, wine) })
}

// onDrive returns the path under which Wine shows a file.
func onDrive(path string) string { return "Z:" + strings.ReplaceAll(path, "/", `\`) }

// testMoves lets each system begin a directory, and continue one that the other has closed or was
// killed in.
func testMoves(t *testing.T, wine []string, backend wal.Backend) {
	for first, end := range []func(*process){(*process).kill, (*process).close} {
		dir := filepath.Join(t.TempDir(), awkward)
		var h history
		for turn := range 3 {
			cmd := hostCommand(t, os.Args[:1], dir, backend)
			if (first+turn)%2 == 1 {
				cmd = hostCommand(t, wine, onDrive(dir), backend)
			}
			end(h.start(t, cmd))
			checkNames(t, dir)
		}
	}
}

// testFlushes watches the calls that Wine makes to Linux. A flush that does nothing would pass all
// other tests, and lose the writes to a renamed spare in a power failure.
func testFlushes(t *testing.T, wine []string) {
	if out, err := exec.Command("strace", "-f", "-o", os.DevNull, "true").CombinedOutput(); err != nil {
		t.Skipf("SKIPPED: strace does not work here: %v %s", err, out)
	}
	// While this one runs, the next starts none of Wine's services, for whose end strace would
	// wait.
	defer new(history).start(t, hostCommand(t, wine, onDrive(t.TempDir()), wal.BackendDirect)).close()

	dir, trace := t.TempDir(), filepath.Join(t.TempDir(), "trace")
	traced := append([]string{"strace", "-f", "--seccomp-bpf", "-y", "-o", trace, "-e", "trace=fsync,fdatasync"}, wine...)
	new(history).start(t, hostCommand(t, traced, onDrive(dir), wal.BackendDirect)).close()
	calls, err := os.ReadFile(trace)
	check(t, err)
	flushes := map[string]int{}
	segments := 0
	for _, call := range regexp.MustCompile(`sync\(\d+<`+regexp.QuoteMeta(dir)+`([^>]*)>`).FindAllStringSubmatch(string(calls), -1) {
		name := call[1]
		flushes[name]++
		// By the third flush of a segment, a write to it has been acknowledged.
		if strings.HasPrefix(name, "/wal/0") && flushes[name] == 3 {
			if segments++; flushes["/wal"] < segments {
				t.Errorf("%s is in use before its name is flushed", name)
			}
		}
	}
	if segments < 3 || flushes[""] == 0 || flushes["/snapshot"] == 0 || flushes["/snapshot/1"] == 0 {
		t.Errorf("flushes are missing: %v", flushes)
	}
}
