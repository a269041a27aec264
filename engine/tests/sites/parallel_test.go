package sites

import (
	"runtime"
	"testing"

	"github.com/millrace/millrace/engine/internal/testbed"
)

// processors has a token for each site that runs. The default of -parallel suits tests that wait.
// These only compute, and need much memory.
var processors = make(chan struct{}, runtime.GOMAXPROCS(0))

// simulate runs a site in virtual time, once a processor is free.
func simulate(t *testing.T, test func(*testing.T)) {
	t.Helper()
	processors <- struct{}{}
	defer func() { <-processors }()
	testbed.Watched(t, test)
}

// runParallel starts a parallel subtest.
func runParallel(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		test(t)
	})
}
