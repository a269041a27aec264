package main

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"
)

// Other tests look for whole sentences, whose line breaks would depend on the measured figures.
func init() {
	if err := os.Setenv("COLUMNS", "10000"); err != nil {
		panic(err)
	}
}

func TestOutputFitsTheColumnsThatAreAskedFor(t *testing.T) {
	const file, columns = "testdata/released/results.jsonl", 72
	t.Setenv("COLUMNS", strconv.Itoa(columns))
	code, stdout, stderr := try("compare", file, file)
	widest := 0
	for line := range strings.SplitSeq(stdout, "\n") {
		widest = max(widest, utf8.RuneCountInString(line))
	}
	if code != exitOK || widest > columns || widest < columns-10 {
		t.Errorf("exit %d, %d columns, want %d\n%s%s", code, widest, columns, stdout, stderr)
	}
}

func TestNothingIsWrappedWithoutATerminal(t *testing.T) {
	const file = "testdata/released/results.jsonl"
	_, want, _ := try("compare", file, file)
	for _, variable := range []string{"", "wide"} {
		t.Setenv("COLUMNS", variable)
		if code, got, _ := try("compare", file, file); code != exitOK || got != want {
			t.Errorf("COLUMNS=%s: exit %d\n%s\nwant\n%s", variable, code, got, want)
		}
	}
}

func TestListInAPipeHasALineForEachName(t *testing.T) {
	t.Setenv("COLUMNS", "72")
	_, stdout, _ := try("list")
	for line := range strings.Lines(stdout) {
		if strings.HasPrefix(line, "   ") {
			t.Errorf("a line begins with no name: %q", line)
		}
	}
}
