package release

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// outcomeFile is where [Exit] leaves the outcome, in the working directory of its process.
const outcomeFile = "outcome.json"

// BuildTest builds the tests of a package, or of a list of files, with an [Overlay] and the build tag
// release. It returns the path of the program.
func BuildTest(t *testing.T, checkout, overlay string, targets ...string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "test.exe") // Windows needs the suffix
	args := []string{"test", "-c", "-vet=off", "-tags=release", "-ldflags=-w", "-overlay", overlay, "-o", program}
	Command(t, checkout, nil, "go", append(args, targets...)...)
	return program
}

// Play runs a test program's TestPlay with a flag, and returns its output. It decodes the value
// that the test passes to [Exit] into outcome.
func Play(t *testing.T, program, flag string, outcome any) string {
	t.Helper()
	c := exec.CommandContext(t.Context(), program, "-test.run=^TestPlay$", "-test.v", "-test.timeout=10m", flag)
	// With one processor, runs differ less from each other and from machine to machine.
	c.Dir, c.Env = t.TempDir(), append(os.Environ(), "GOMAXPROCS=1")
	// The process exits without a cleanup. Its files may be in memory, so delete them before the
	// next run.
	c.Env = append(c.Env, "TMPDIR="+c.Dir, "TMP="+c.Dir, "GOTMPDIR="+c.Dir)
	defer os.RemoveAll(c.Dir)
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
	text, err := os.ReadFile(filepath.Join(c.Dir, outcomeFile))
	must(t, err)
	must(t, json.Unmarshal(text, outcome))
	return string(out)
}

// Exit ends a process that [Play] has started, without closing its nodes. A faulty version may
// never finish its backlog, or leave a caller blocked, and its outcome is still needed.
func Exit(t *testing.T, outcome any) {
	if t.Failed() {
		os.Exit(1)
	}
	text, err := json.Marshal(outcome)
	must(t, err)
	must(t, os.WriteFile(outcomeFile, text, 0o600))
	os.Exit(0)
}
