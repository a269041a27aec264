//go:build unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestChaosWantsARecentBuild lets scripts stand for builds. It isn't parallel, since a script can't
// run while the child of another test has inherited its open file.
func TestChaosWantsARecentBuild(t *testing.T) {
	probe := filepath.Join(t.TempDir(), "probe.jsonl")
	script := func(text string) string {
		name := filepath.Join(t.TempDir(), "build")
		if err := os.WriteFile(name, []byte("#!/bin/sh\n"+text+"\nexit 2\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		return name
	}
	old := script(fmt.Sprintf(`cp "$2" %q; echo "compare: nothing to compare" >&2`, probe))
	if code, _, stderr := try("chaos", "--from", old); code != exitUsage || !strings.Contains(stderr, "0.19 or later") {
		t.Errorf("exit code %d, %q, want a refusal that names the oldest release", code, stderr)
	}
	_, _, answer := try("compare", probe)
	if _, err := checkOlderBuild(t.Context(), script("cat >&2 <<'end'\n"+answer+"end")); err != nil {
		t.Errorf("this build's own answer %q is refused: %v", answer, err)
	}
}
