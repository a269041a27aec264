package testbed

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

func TestHangInVirtualTimeFails(t *testing.T) {
	if os.Getenv("TESTBED_HANGS") != "" {
		Virtually(t, func(*testing.T) {
			for range time.Tick(time.Second) {
			}
		})
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=1m")
	child.Env = append(os.Environ(), "TESTBED_HANGS=1")
	if out, err := child.CombinedOutput(); !strings.Contains(string(out), t.Name()+" still runs after") {
		t.Errorf("want the watchdog's panic, got %v:\n%s", err, out)
	}
}
