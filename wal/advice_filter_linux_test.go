//go:build root && (amd64 || arm64)

package wal

import (
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"
)

// The filter kills the process for fadvise. It comes before the first hint, or after it.
func TestNoHintsUnderSeccomp(t *testing.T) {
	const variable = "MILLRACE_TEST_FILTER_COMES"
	if when := os.Getenv(variable); when != "" {
		if when == "after" {
			checkHints(t)
		}
		killFor(t, unix.SYS_FADVISE64)
		checkHints(t)
		return
	}
	for _, when := range []string{"before", "after"} {
		child := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), variable+"="+when)
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("a filter %s the first hint: %v: %s", when, err, out)
		}
	}
}
