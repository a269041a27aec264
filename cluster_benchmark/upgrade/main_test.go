package upgrade

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/leaks"
)

func TestMain(m *testing.M) {
	// Importing gnet starts a worker pool that never ends.
	leaks.VerifyTestMain(m,
		goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*poolCommon).purgeStaleWorkers"),
		goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*poolCommon).ticktock"))
}
