package hosts

import (
	"slices"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// traces has the hosts' replies to opTrace, and the time that all these calls took together.
type traces struct {
	replies []reply
	took    time.Duration
}

// stopMeters must precede the reading of the load: only then does a meter's processor time count
// as its agent's, and not as that of another program.
func (c *Cluster) stopMeters() (traces, error) {
	began := time.Now()
	replies, err := c.askAll(request{Op: opTrace})
	return traces{replies, time.Since(began)}, err
}

// addPauses gives each node of a result the pauses of its host.
func (c *Cluster) addPauses(one *result.Result, placed []*host, t traces) {
	replyOf := func(h *host) reply { return t.replies[slices.Index(c.hosts, h)] }
	for i, h := range placed {
		// The result's times are by the clock of the clients' host. The hosts read their clocks at
		// some moment of the call, so a smaller difference than its duration is no sign of an
		// offset.
		ahead := replyOf(h).Now.Sub(replyOf(placed[0]).Now)
		if ahead.Abs() <= t.took {
			ahead = 0
		}
		one.NodeDetails[i].Pauses = replyOf(h).Trace.During(one, ahead)
	}
	one.Pauses = one.NodeDetails[0].Pauses
	one.Machine.CPULimit = placed[0].machine.CPULimit // the programs in Rust don't report it
}
