package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestMillionNamesItsRowsAndWritesThePage(t *testing.T) {
	t.Parallel()
	dir := ""
	code, stdout, stderr := measured(func() (int, string, string) {
		dir = t.TempDir()
		return try("run", "million", "--duration", "200ms", "--warmup", "0s", "--out", dir)
	})
	named := regexp.MustCompile(`(?m)^Report: (.*)$`).FindStringSubmatch(stdout)
	if code != exitOK || named == nil {
		t.Fatalf("exit code %d, want 0 and the name of a page: %s\n%s", code, stderr, stdout)
	}
	page, err := os.ReadFile(named[1])
	if err == nil {
		err = os.Remove(named[1]) // which leaves only the results
	}
	results := saved(t, dir)
	if err != nil || len(results) != 6 {
		t.Fatalf("%d results, want 6; the page: %v", len(results), err)
	}
	for _, r := range results {
		if r.Row == "" || !r.Safety.OK || !strings.Contains(stdout, "\n"+r.Row+"  ") || !strings.Contains(string(page), r.Row) {
			t.Errorf("the row %q is unsafe, or missing from the page or from\n%s", r.Row, stdout)
		}
	}
}
