package hosts

import (
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

const (
	// writesMin is what a verdict on p99 needs in each round.
	writesMin = 1000
	// writesWanted leaves room for rounds that are slower.
	writesWanted = 1500
	// lengthenedMax is enough for a write of 80 ms.
	lengthenedMax = 2 * time.Minute
)

// lengthens reports whether the rounds of a scenario may take longer than planned. An open loop
// has the writes that its rate says, and an event is timed by the duration.
func (c *Cluster) lengthens(s setting.Scenario) bool {
	return !c.KeepsDuration && s.Rate == 0 && s.Event == ""
}

// lengthFor returns the duration in which a rate gives enough writes for a p99.
func lengthFor(perSecond float64) time.Duration {
	return result.Seconds(min(math.Ceil(writesWanted/perSecond), lengthenedMax.Seconds()))
}

// Duration returns the measured time of a scenario's next round. It is longer than planned if an
// earlier round, or before that the floor, shows that it would have too few writes for a p99.
func (c *Cluster) Duration(s setting.Scenario, planned time.Duration) time.Duration {
	if !c.lengthens(s) {
		return planned
	}
	if length, measured := c.lengths[s]; measured {
		return max(planned, length)
	}
	if fastest := float64(s.Clients*s.Inflight*s.Batch) / c.floor(s).Seconds(); fastest*planned.Seconds() < writesWanted {
		return max(planned, lengthFor(fastest))
	}
	return planned
}

// learnLength sets the duration of a scenario's further rounds, and reports whether this one is to
// be replaced by a longer one. Only the first can be: dropping each slow round would hide stalls.
func (c *Cluster) learnLength(q *measure.Request, one *result.Result, planned time.Duration) (again bool) {
	s, taken := q.Scenario, result.Seconds(q.Duration)
	if !c.lengthens(s) || !one.OK() || one.Ops == 0 || one.Errors > 0 {
		return false
	}
	before, measured := c.lengths[s]
	length := taken
	if one.Ops < (writesMin+writesWanted)/2 {
		length = max(taken, lengthFor(one.PutPerS))
	}
	if length > max(before, planned) {
		c.Tell(fmt.Sprintf("Rounds of %s with %s take %v instead of %v, to have enough writes for a p99; --duration sets them.",
			s.Target, setting.Plural(s.Clients, "client"), length, planned))
	}
	c.lengths[s] = length
	return !measured && one.Ops < writesMin && length > taken
}
