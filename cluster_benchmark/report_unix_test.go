//go:build unix

package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestFullDiskLeavesTheReportIntact limits the size of files in a child process, which then runs
// the test's second half.
func TestFullDiskLeavesTheReportIntact(t *testing.T) {
	const inChild = "REPORT_TEST_FULL_DISK"
	if os.Getenv(inChild) != "" {
		if err := writeReport(&output{}, []string{"old.jsonl"}, "old.html"); err == nil || !strings.Contains(err.Error(), "too large") {
			t.Fatalf("%v, want a file that is too large", err)
		}
		return
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := reported(t, "old.jsonl"); err != nil {
		t.Fatal(err)
	}
	before, _ := os.ReadFile("old.html")
	child := exec.CommandContext(t.Context(), "/bin/sh", "-c", `ulimit -f 8 && exec "$0" -test.run "^$1$"`, self, t.Name())
	child.Env = append(os.Environ(), inChild+"=1")
	if out, err := child.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	after, _ := os.ReadFile("old.html")
	if files, _ := os.ReadDir("."); len(before) == 0 || string(after) != string(before) || len(files) != 3 {
		t.Errorf("the report has %d of its %d bytes, beside %v", len(after), len(before), files)
	}
}
