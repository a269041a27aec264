package engine_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestUnusedMethodsAreDropped: one lookup of a method by index or by a variable name, here or in a
// dependency, makes the linker keep all exported methods in a user's program.
func TestUnusedMethodsAreDropped(t *testing.T) {
	t.Parallel()
	goTool, err := exec.LookPath("go")
	if err != nil {
		t.Skipf("no go tool to build the program with: %v", err)
	}
	dir := t.TempDir()
	binary := filepath.Join(dir, "linked.exe") // Windows needs the extension
	if out, err := exec.Command(goTool, "build", "-ldflags=-s -w", "-o", binary, "./testdata/linked").CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	linked, err := os.ReadFile(binary)
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(linked, []byte("the body of an unused method")) {
		t.Error("the linker kept an unused method; find the cause with\n" +
			"go build -o /dev/null -ldflags=-dumpdep ./engine/testdata/linked 2>&1 | grep ReflectMethod")
	}

	// The engine must still see the methods that it checks, although nothing calls them.
	program := exec.Command(binary)
	program.Dir = dir
	out, err := program.CombinedOutput()
	for _, want := range []string{"Applied has a pointer receiver", "Sync does not have the signature"} {
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("the program printed %q (error: %v), want %q", out, err, want)
		}
	}
}
