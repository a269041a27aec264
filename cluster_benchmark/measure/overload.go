package measure

import (
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// throttled returns the state machines of a target if the scenario slows them down, else nil. It
// also returns nil for a target without such machines, as a ceiling is.
func throttled(t target.Target, s setting.Scenario) []*safety.Machine {
	if !s.Throttled() {
		return nil
	}
	machines := t.Replicas()
	if len(machines) == 0 || !machines[0].Throttled() {
		return nil
	}
	return machines
}

// release lets the state machines of a target run at full speed, so that the backlog of an
// overloaded one does not delay the safety check.
func release(t target.Target, s setting.Scenario) {
	for _, m := range throttled(t, s) {
		m.Release()
	}
}

// countApplied returns a function that tells how many entries a node has applied since this call,
// averaged over the nodes. It tells 0 in scenarios without a deadline and a rate.
func countApplied(t target.Target, s setting.Scenario) func() uint64 {
	if !s.CountsLate() {
		return func() uint64 { return 0 }
	}
	machines := t.Replicas()
	sum := func() (entries uint64) {
		for _, m := range machines {
			entries += m.Entries()
		}
		return entries
	}
	before := sum()
	return func() uint64 { return (sum() - before) / uint64(max(1, s.Nodes)) }
}
