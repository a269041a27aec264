package result

import (
	"runtime"
	"strings"
	"testing"
)

// allocatedBy returns the bytes that a function allocates.
func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestPatternsSkipLinesWithoutTheirWords(t *testing.T) {
	// The expression matches any line, so a result shows that it ran.
	p := newLinePattern(`(?i).`, "errors", "failed")
	for line, want := range map[string]bool{
		"INFO elected: term=3, node=2": false, "3 Errors": true, "FAILED": true,
		strings.Repeat(" ", searchedBytesMax) + "errors": false,
	} {
		if got := p.matches(line); got != want {
			t.Errorf("%.40q: searched is %v, want %v", line, got, want)
		}
	}
}

// TestOnlyTheStartOfALineIsSearched: each statement would change the result if it were found.
func TestOnlyTheStartOfALineIsSearched(t *testing.T) {
	for _, statement := range []string{
		"# unit: us", "# units: us", "# values per request: 64", "# fault: at 1 s for 1 s: kill", "# fault: soon",
		"total errors: 5", "Requests/sec: 5", "Non-2xx or 3xx responses: 5", "Value Percentile TotalCount", "0.250,1.000",
	} {
		line := "done" + strings.Repeat(" ", searchedBytesMax) + statement + "\n"
		for _, text := range []string{plainLog, plainTable} {
			r, want := firstImported(t, text+line), firstImported(t, text)
			if r.Configuration != want.Configuration || r.ImportedPerS != want.ImportedPerS || r.Errors > 0 || len(r.Ignored)+len(r.Events) > 0 {
				t.Errorf("%q was found: %s, %g op/s, %d errors, %q", statement, r.Configuration, r.ImportedPerS, r.Errors, r.Ignored)
			}
		}
	}
}

func TestIntervalsAfterALongPrefix(t *testing.T) {
	prefix := strings.Repeat("x ", searchedBytesMax)
	if got, want := imported(t, logHead+prefix+logLine("", 0, 1)), imported(t, logLine("", 0, 1)); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if got := imported(t, plainLog+prefix+logLine("", 2, 1)[6:]); !strings.Contains(got, "is a damaged interval") {
		t.Errorf("%s, want a damaged interval", got)
	}
}

func TestLongCommentIsNotSplitIntoWords(t *testing.T) {
	text := plainTable + strings.Repeat("# ", 1<<20)
	if used := allocatedBy(func() { firstImported(t, text) }); used > uint64(8*len(text)) {
		t.Errorf("%d bytes allocated for a file of %d", used, len(text))
	}
}
