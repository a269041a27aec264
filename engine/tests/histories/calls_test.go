package histories

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
)

// TestLimitedCalls has seeds of its own, because a limit would keep the crowds of [TestHistories]
// from reaching the engine's other limits.
func TestLimitedCalls(t *testing.T) {
	events := []string{"leader changed", "retry of an applied command"}
	for _, name := range []string{
		"Propose", "ProposeBatch", "Submit", "forwarded Submit", "Barrier", "SessionPool.Do", "Session.Do",
		"Submit in a session", "ProposeOnce", "EnsureLinearizable", "ReadIndex", "LeaseRead", "ReadStale",
	} {
		events = append(events, name+" beyond CallsMax")
	}
	runSeeds(t, layouts, workload{
		parts:    []func(*cluster){(*cluster).meetFaults},
		actions:  actions,
		callsMax: []int{0, 1, 2, 4},
		events:   events,
		sample:   []uint64{5, 6},
	})
}

func exceedsCallsMax(err error) bool {
	return errors.Is(err, engine.ErrBusy) && strings.Contains(err.Error(), "CallsMax")
}

// checkRefusal checks that CallsMax has refused a call at its start, if at all.
func (c *client) checkRefusal(made *call) {
	if !exceedsCallsMax(made.err) {
		return
	}
	c.saw(made.name + " beyond CallsMax")
	if made.took() > 0 || engine.FateOf(made.err) != engine.FateNotDone {
		c.failf("%v was refused by CallsMax after it had begun", made)
	}
}
