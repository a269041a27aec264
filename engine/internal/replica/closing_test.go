package replica

import (
	"testing"
	"time"
)

// TestClosedLeaderHandsOverToAMemberThatCanAnswer, even if the leader could not know yet that
// another one's state machine hangs: that one has to apply everything before it campaigns, and then
// the next is asked.
func TestClosedLeaderHandsOverToAMemberThatCanAnswer(t *testing.T) {
	for _, first := range []bool{true, false} {
		g, leader, hangs := led(t, 3)
		ready := g.members[6-leader.id-hangs.id]
		if first {
			hangs, ready = ready, hangs
		}
		hangs.slow = true
		leader.submit(t)
		g.pass(2e6)
		leader.inbox.Requests = []Request{Close{Timeout: 10 * timeout}}
		began := g.now
		g.until("the member that can answer leads", func() bool { return g.newLeader(leader) == ready })
		if took := time.Duration(g.now - began); took > 5*timeout/10 {
			t.Errorf("the next leader is known after %d heartbeats", took/(timeout/10))
		}
		caller := ready.submit(t)
		g.until("it answers", func() bool { return len(caller.errs) == 1 && caller.errs[0] == nil })
	}
}
