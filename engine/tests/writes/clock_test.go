package writes

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestLeaseByTheProgramsClock: a leader that is cut off answers by its lease until Config.Clock
// says that it has ended, whatever the system's clock says.
func TestLeaseByTheProgramsClock(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		var stands atomic.Int64 // when the leader's clock was stopped; 0 while it goes
		began := time.Now()
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: func(cfg *engine.Config) {
			cfg.LeaseReads = true
			if cfg.NodeID == 1 {
				cfg.Clock = func() time.Duration { return time.Duration(cmp.Or(stands.Load(), int64(time.Since(began)))) }
			}
		}})
		c.Propose("x")
		leader := c.Leader()
		if leader.NodeID() != 1 {
			t.Fatalf("node %d leads", leader.NodeID())
		}
		c.AwaitAcks(leader)
		testbed.AwaitLease(t, leader)
		read := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			return leader.LeaseRead(ctx, func() error { return nil })
		}
		c.Cables.Part([]codec.NodeID{1}, c.Others(1))
		stands.Store(max(1, int64(time.Since(began)))) // perhaps no time has passed yet, and 0 would let it go
		time.Sleep(time.Minute)
		if err := read(); err != nil {
			t.Errorf("the lease ended while its clock stood still: %v", err)
		}
		stands.Store(0)
		if err := read(); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a minute later the lease still holds: %v", err)
		}
		c.Cables.Heal()
	})
}
