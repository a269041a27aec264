package testbed

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/leaks"
)

// Main runs the tests of a package, many at a time, and fails if they leave goroutines behind. Call
// it from TestMain.
func Main(m *testing.M) {
	// gnet's import starts a worker pool of the process, which it never ends. Releasing the pool
	// would break programs that use gnet themselves, so engine/doc.go shows these options.
	gnetPool := []goleak.Option{
		goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*poolCommon).purgeStaleWorkers"),
		goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*poolCommon).ticktock"),
	}
	leaks.VerifyTestMain(m, gnetPool...)
}
