package main

import (
	"os"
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

func TestOutputFitsWithoutATerminal(t *testing.T) {
	const file = "testdata/released/results.jsonl"
	for variable, columns := range map[string]int{"": 100, "wide": 100, "72": 72} {
		t.Setenv("COLUMNS", variable)
		code, stdout, stderr := try("compare", file, file)
		widest := 0
		for line := range strings.SplitSeq(stdout, "\n") {
			widest = max(widest, utf8.RuneCountInString(line))
		}
		if code != exitOK || widest > columns || widest < columns-10 {
			t.Errorf("COLUMNS=%s: exit %d, %d columns, want %d\n%s%s", variable, code, widest, columns, stdout, stderr)
		}
	}
}
