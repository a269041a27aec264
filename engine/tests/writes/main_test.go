package writes

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"

	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/testenv"
)

// memoryLimit is twice the largest heap of these tests. Test processes let the heap grow fivefold
// between collections, which would take over 4 GB here, more than a 32-bit process has.
const memoryLimit = 1500 << 20

func TestMain(m *testing.M) {
	flag.Parse()
	if os.Getenv("GOMEMLIMIT") == "" && !testenv.Measuring() {
		debug.SetMemoryLimit(memoryLimit)
	}
	testbed.Main(m)
}
