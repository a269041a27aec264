package netio

import (
	"flag"
	"testing"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/leaks"
	"github.com/millrace/millrace/internal/testenv"
)

// gnet imports a package with a pool of goroutines that is never used here. That pool and the
// default pool of ants start two goroutines each at import.
func TestMain(m *testing.M) {
	leaks.VerifyTestMain(inAllModes{m},
		goleak.IgnoreTopFunction("github.com/panjf2000/ants/v2.(*poolCommon).purgeStaleWorkers"),
		goleak.IgnoreTopFunction("github.com/panjf2000/ants/v2.(*poolCommon).ticktock"))
}

// Transports of tests use these, unless a test sets them.
var (
	eventLoops int
	secured    bool
)

// repeatsItself reports whether a test that takes all its transports from tlsConfig has already
// run. Such a test ignores secured, so an expensive one returns early.
func repeatsItself() bool { return secured && !testenv.Long() }

// sampleModes is for expensive tests of rules that all modes share. The default form runs them
// twice: with both event loops and TLS, and with neither.
func sampleModes(t *testing.T) {
	t.Helper()
	if secured != (eventLoops > 0) {
		testenv.OnlyFull(t, "repeats the test in another mode")
	}
}

// inAllModes runs all tests with and without event loops, each with and without TLS. Two loops run
// at the same time, and still have to share the connections of a peer.
type inAllModes struct{ m *testing.M }

func (t inAllModes) Run() int {
	code := t.m.Run()
	for _, name := range []string{"test.bench", "test.fuzz", "test.list"} {
		if flag.Lookup(name).Value.String() != "" {
			return code
		}
	}
	eventLoops = 2
	code = max(code, t.m.Run())
	eventLoops, secured = 0, true
	code = max(code, t.m.Run())
	eventLoops = 2
	return max(code, t.m.Run())
}
