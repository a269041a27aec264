package result

import (
	"os"
	"testing"
)

func TestParseSchedstat(t *testing.T) {
	for line, want := range map[string]ThreadWaits{"7 1500000000 3\n": {1.5, 3}, "0 0 0\n": {}, "": {}, "7": {}} {
		if got := parseSchedstat([]byte(line)); got != want {
			t.Errorf("%q: %+v, want %+v", line, got, want)
		}
	}
}

func TestWaitsAreThoseOfAllThreads(t *testing.T) {
	line, _ := os.ReadFile("/proc/self/schedstat")
	first := parseSchedstat(line)
	if first.Count == 0 {
		t.Skip("this kernel counts no waits")
	}
	usage, err := ReadUsage()
	if err != nil || usage.Waits.Count <= first.Count {
		t.Errorf("%+v, %v, want more than the first thread's %+v", usage.Waits, err, first)
	}
	if got := first.Sub(usage.Waits); got != (ThreadWaits{}) {
		t.Errorf("%+v after threads have ended, want none", got)
	}
}
