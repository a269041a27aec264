package moving

import (
	"flag"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/leaks"
	"github.com/millrace/millrace/internal/testenv"
)

var (
	mibFlag      = testenv.MeasuringFlag("moving.mib", "size in MiB of the state that moves; 0: a small one, without a check of the speed")
	secondsFlag  = flag.Int("moving.seconds", 150, "how long the load runs alone before and after the move of a state of -moving.mib; use the duration of the move, so that the nodes take as many snapshots")
	clientsFlag  = flag.Int("moving.clients", 256, "clients of the load")
	inflightFlag = flag.Int("moving.inflight", 16, "puts that each client keeps in flight")
	rateFlag     = flag.Int("moving.rate", 0, "SnapshotBytesPerSecond; 0: the default")
	restoreFlag  = flag.Int("moving.restore", 32<<20, "SnapshotReadBytesPerSecond of the learner, which shares the CPUs here but would have its own elsewhere")
	niceFlag     = flag.Int("moving.nice", 0, "niceness of the learner's process, which shares the CPUs here but would have its own elsewhere")
	learnerFlag  = flag.String("moving.learner", "", "directory for the learner's data on another disk; default: next to the other nodes' data")
	filesFlag    = flag.Bool("moving.files", false, "keep the large part of the state out of memory: in a file for the learner, and computed by the other nodes")
	profileFlag  = flag.String("moving.profile", "", "directory for a CPU profile of each node in each phase")
	directoryArg = flag.String("moving.dir", "", "directory for the nodes' data; default: the test's own directory")
)

// childFlag, as the first argument, makes this binary a node instead of a test.
const childFlag = "-moving.child"

func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == childFlag {
		if err := child(os.Args[2]); err != nil {
			os.Stderr.WriteString(err.Error() + "\n")
			os.Exit(2)
		}
		os.Exit(0)
	}
	// Importing gnet starts a worker pool that never ends.
	leaks.VerifyTestMain(m,
		goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*poolCommon).purgeStaleWorkers"),
		goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*poolCommon).ticktock"))
}
