package testbed

import (
	"fmt"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"
)

// virtualTimeMax passes in seconds. A test that needs more calls synctest.Test itself.
const virtualTimeMax = time.Hour

// RunVirtually runs a subtest as [Virtually] does.
func RunVirtually(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { Virtually(t, test) })
}

// Virtually runs a test beside others in virtual time, where no timeout ends because the machine is
// busy. It can't use real sockets.
func Virtually(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	Watched(t, test)
}

// Watched is [synctest.Test], but panics if the test or its cleanup hangs. Heartbeats keep virtual
// time going, so synctest sees no deadlock, and the test would spin until go test times out.
func Watched(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// Goroutine: ends the process; the cleanup stops its timer.
		watchdog := time.AfterFunc(virtualTimeMax, func() {
			debug.SetTraceback("all")
			panic(fmt.Sprintf("BUG: %s still runs after %v of virtual time", t.Name(), virtualTimeMax))
		})
		t.Cleanup(func() { watchdog.Stop() })
		test(t)
	})
}
