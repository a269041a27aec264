package membership

import (
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestNewLearnerIsNotCalledSilent because of the time before it was added.
func TestNewLearnerIsNotCalledSilent(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, _ := heardCluster(t)
		time.Sleep(5 * time.Minute)
		leader := c.Leader()
		if _, err := leader.ChangeMembership(t.Context(), engine.AddLearner(codec.Node{ID: 9, Address: "nobody"})); err != nil {
			t.Fatal(err)
		}
		silent := func() time.Duration {
			for _, p := range leader.Metrics().Peers {
				if p.Node == 9 {
					return p.Silent
				}
			}
			t.Fatal("the learner is no peer")
			return 0
		}
		if got := silent(); got > time.Minute {
			t.Errorf("a learner that was just added is silent for %v", got)
		}
		time.Sleep(5 * time.Minute)
		if got := silent(); got < 4*time.Minute || got > 6*time.Minute {
			t.Errorf("after five minutes it is silent for %v", got)
		}
	})
}
