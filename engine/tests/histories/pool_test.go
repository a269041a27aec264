package histories

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/engine"
)

var poolWrite = action{"SessionPool.Do", anywhere, func(c *client) {
	made := c.write(c.command(c.next()), c.member.pool.Do)
	if is[*engine.OpenCommandError](made.err) {
		c.failf("%v left its command open", made)
	}
	if is[*engine.SessionExpiredError](made.err) {
		c.saw("eviction during a retry")
	}
}}

// TestPoolsUnderEvictions has seeds of its own, because no session may expire in [TestHistories].
func TestPoolsUnderEvictions(t *testing.T) {
	const sessionsMax = 11 // two for each pool
	evict := action{"eviction", anywhere, func(c *client) {
		for range sessionsMax {
			if !c.openSession() {
				return
			}
		}
	}}
	runSeeds(t, layouts, workload{
		actions:     append(slices.Repeat([]action{poolWrite}, 6), evict),
		sessionsMax: sessionsMax,
		events:      []string{"SessionPool.Do on a leader", "SessionPool.Do on a follower", "eviction during a retry", "leader changed"},
	})
}
