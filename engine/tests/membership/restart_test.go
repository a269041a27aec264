package membership

import (
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/testbed"
)

// With one follower down, the other waits for it after a restart. That must not cost the leader its
// office, and the follower is ready only once a write can commit.
func TestRestartWhileAVoterIsDown(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Adjust: testbed.ShortTimeouts})
		c.Propose("before")
		leader := c.Leader()
		vote, followers := leader.Metrics().Vote, c.Others(leader.NodeID())
		c.Close(followers[0])
		c.Propose("without one")
		c.Close(followers[1])
		time.Sleep(800 * time.Millisecond)
		c.Open(followers[1])
		testbed.Until(t, "the follower is ready", func() bool { return c.Nodes[followers[1]].Ready(t.Context()) == nil })
		began := time.Now()
		c.Propose("after")
		if now := leader.Metrics().Vote; now != vote || time.Since(began) > 100*time.Millisecond {
			t.Errorf("the write takes %v under %v, want no wait under %v", time.Since(began), now, vote)
		}
	})
}
