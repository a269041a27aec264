package crash

import (
	"flag"
	"math/rand/v2"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/leaks"
	"github.com/millrace/millrace/internal/testenv"
)

var (
	seedFlag   = flag.Uint64("crash.seed", 0, "seed of the random choices; 0 picks a new one and prints it")
	roundsFlag = flag.Int("crash.rounds", 0, "number of crashes in each test; 0 uses the test's default")
)

// childFlag, as the first argument, makes this binary a child process of a test; see children.
const childFlag = "-crash.child"

// children are the functions of child processes, selected by the second argument.
var children = map[string]func(args []string) error{
	"open": openChild,
}

func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == childFlag {
		if err := children[os.Args[2]](os.Args[3:]); err != nil {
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

// newSeed returns the seed of a test and prints how to repeat it. A seed repeats the random choices
// but not the scheduling of goroutines, so a failure may need several runs.
func newSeed(t *testing.T) uint64 {
	t.Helper()
	seed := *seedFlag
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("repeat the choices with -crash.seed=%d", seed)
	return seed
}

// rounds returns the number of crashes in a test.
func rounds(usual, long int) int {
	switch {
	case *roundsFlag > 0:
		return *roundsFlag
	case testing.Short():
		return usual
	}
	return testenv.Pick(usual, long)
}
