package millrace

import (
	"os"
	"strings"
	"testing"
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

// TestReadmeShowsTheExample: apart from its comments, each line of the README's code is part of a
// program that its own test runs, in the same order.
func TestReadmeShowsTheExample(t *testing.T) {
	program := readText(t, embedProgram)
	_, rest, _ := strings.Cut(readText(t, "README.md"), "```go\n")
	shown, _, found := strings.Cut(rest, "```")
	if !found {
		t.Fatal("README.md has no Go code")
	}
	for line := range strings.Lines(shown) {
		code, _, _ := strings.Cut(line, "//")
		if _, program, found = strings.Cut(program, strings.TrimSpace(code)); !found {
			t.Fatalf("README.md has %q, but %s does not at that point", line, embedProgram)
		}
	}
}
