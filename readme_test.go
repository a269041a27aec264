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

// TestReadmeShowsTheExample: the README shows the program that its own test runs.
func TestReadmeShowsTheExample(t *testing.T) {
	program := readText(t, embedProgram)
	_, rest, ok := strings.Cut(readText(t, "README.md"), "```go\n")
	shown, _, closed := strings.Cut(rest, "```")
	if !ok || !closed || shown != program {
		t.Errorf("the Go program in README.md differs from %s; copy it there", embedProgram)
	}
}
