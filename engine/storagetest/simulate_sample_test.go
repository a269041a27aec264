package storagetest

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine/internal/simulation"
	"github.com/millrace/millrace/internal/testenv"
)

// Simulate finds most bugs in a few runs. It then takes a hundred or more to name the rule and
// shorten the history, and more the later the seed is. So the default form finds all but the rarest
// bugs, and explains only one of those that lead to a rule in the same way. The full form explains
// all.

// namedByOneRun has bugs whose rule the failing run knows. The default form checks that rule.
var namedByOneRun = []string{
	// A call fails, as with "panic".
	"Restore fails",
	"WriteTo does not flush",
	"Open fails on a used disk",
	// The run has a [simulation.Finding], as with "Sync does nothing" and "a snapshot has no ID".
	"Apply stores the first ID of a batch",
	"Restore stores nothing",
	"Applied returns only the index",
	"it stores the older state, and reports the newer",
	"it reports the sync before",
}

// namedByManyRuns has bugs whose rule takes further runs. The default form explains a similar bug.
var namedByManyRuns = []string{
	"random numbers",                        // like "map order"
	"Apply uses the clock",                  // like "Tick uses the clock"
	"Restore keeps a part of the old state", // like "Restore forgets a field"
	"a snapshot is no copy",                 // like "WriteTo puts the captured state back"
	"Tick keeps its ID in memory",           // like "Tick keeps its changes in memory"
	"Open forgets a field",                  // like "the state is written before its ID"
}

// skipsExplanation reports whether this form of the tests only searches for a bug.
func skipsExplanation(bug string) bool {
	isListed := slices.Contains(namedByOneRun, bug) || slices.Contains(namedByManyRuns, bug)
	return isListed && !testenv.Full()
}

// wantFailingRun searches as [Simulate] does, and stops at the first run that blames the state
// machine. If that run can name the rule, its rule and history must contain the parts.
func wantFailingRun(t *testing.T, bug string, s Simulation, parts ...string) {
	t.Helper()
	tested := simulation.Tested{New: s.New, Old: s.Old, Command: s.Command}
	c := &clusters{t: t, config: &s, tested: tested}
	_, err := c.search(1, cmp.Or(s.Runs, 1000), tested)
	found, isFound := errors.AsType[*simulation.TestedError](err)
	if !isFound {
		t.Fatalf("%s: the search ends with %v, want it to blame the state machine", bug, err)
	}
	if slices.Contains(namedByManyRuns, bug) {
		if found.Call != "" {
			t.Errorf("%s: %s fails, want a wrong answer or state\n%s", bug, found.Call, found.History)
		}
		return
	}
	rule := findings[found.Finding]
	if found.Call != "" {
		rule = found.Call + " must not fail."
	}
	problem := rule + "\n" + found.History
	for _, part := range parts {
		if !strings.Contains(problem, part) {
			t.Errorf("%s: want %q in\n%s", bug, part, problem)
		}
	}
}
