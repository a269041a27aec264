package sites

import (
	"flag"
	"testing"

	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/testenv"
)

var (
	allFlag   = flag.Bool("sites.all", false, "run every cell of the sweeps, and hundreds of random sites")
	denseFlag = flag.Bool("sites.dense", false, "run a sample that takes a few minutes")
	seedFlag  = flag.Uint64("sites.seed", 0, "the `seed` of the first random site")
)

// byForm returns the value for the chosen size of the samples.
func byForm(sample, full, dense, all int) int {
	switch {
	case *allFlag || testenv.Long():
		return all
	case *denseFlag:
		return dense
	}
	return testenv.Sample(sample, full)
}

// skipInDefaultForm is like [testenv.OnlyFull], but -sites.dense and -sites.all run the test too.
func skipInDefaultForm(t *testing.T, reason string) {
	t.Helper()
	if !*allFlag && !*denseFlag {
		testenv.OnlyFull(t, reason)
	}
}

func TestMain(m *testing.M) { testbed.Main(m) }
