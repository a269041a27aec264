package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testenv"
)

// TestProfiles: each round and target has its own files, with --processes each node too.
func TestProfiles(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	dir := ""
	code, stdout, stderr := measured(func() (int, string, string) {
		dir = t.TempDir()
		return try(splitArgs(fmt.Sprintf("run quick --processes --target millrace,ceiling-handoff --rounds 2 --clients 8 --duration 300ms --warmup 0s --store memory --out %s/out --cpuprofile %[1]s/p --trace %[1]s/p", dir))...)
	})
	if code != exitOK || !strings.Contains(stdout, "profiling cpu+trace") || !strings.Contains(stdout, "CPU profiles: ") {
		t.Fatalf("exit code %d: %s\n%s", code, stderr, stdout)
	}
	var told []string
	for _, r := range saved(t, filepath.Join(dir, "out")) {
		if r.Profiling != "cpu+trace" || len(r.ProfileFiles) != map[string]int{"millrace": 8, "ceiling-handoff": 2}[r.Target] {
			t.Errorf("%s, round %d: profiling %s, %q", r.Target, r.Round, r.Profiling, r.ProfileFiles)
		}
		for _, name := range r.ProfileFiles {
			told = append(told, strings.TrimPrefix(name, "../p/"))
			if !strings.Contains(name, fmt.Sprintf(".%s-3n-8c-1i-1b-128B-r%d", r.Target, r.Round)) {
				t.Errorf("%s, round %d has %s", r.Target, r.Round, name)
			}
		}
	}
	var files []string
	entries, err := os.ReadDir(filepath.Join(dir, "p"))
	for _, e := range entries {
		files = append(files, e.Name())
		if info, err := e.Info(); err != nil || info.Size() == 0 {
			t.Errorf("%s is empty, %v", e.Name(), err)
		}
	}
	if slices.Sort(told); err != nil || !slices.Equal(files, told) {
		t.Errorf("the files are %q, %v, and the results name %q", files, err, told)
	}
}
