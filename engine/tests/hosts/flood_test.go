package hosts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestOneFloodHoldsUpNobodyElse: the state machines of one group hang while its callers propose as
// much as they can. It fills its part of the queues and no more, other groups write as fast as
// before, and a new one finds room.
func TestOneFloodHoldsUpNobodyElse(t *testing.T) {
	testbed.Virtually(t, testOneFloodHoldsUpNobodyElse)
}

func testOneFloodHoldsUpNobodyElse(t *testing.T) {
	const flooded, quiet, fresh = 1, 2, 3
	const intake, unapplied, size = 2 << 20, 8 << 20, 16 << 10
	h := testbed.StartHostsWith(t, func(c *engine.Config) {
		c.IntakeBytesMax, c.UnappliedBytesMax, c.SegmentBytes = intake, unapplied, 1<<20
		c.DiskStallTimeout = -1 // or the group changes its leader
	}, flooded, quiet)
	h.Initialize(flooded, quiet)
	writes := 0
	write := func(group engine.GroupID) time.Duration {
		took := make([]time.Duration, 31)
		for i := range took {
			began := time.Now()
			h.Write(i%3, group, fmt.Sprint("write ", writes))
			took[i] = time.Since(began)
			writes++
		}
		slices.Sort(took)
		return took[len(took)/2]
	}
	before := write(quiet)

	leader, err := h.Rafts[0][flooded].WaitLeader(h.Context())
	if err != nil {
		t.Fatal(err)
	}
	at := int(leader.ID) - 1
	for i := range h.Machines {
		h.Machines[i][flooded].Cost.Stall(time.Minute)
	}
	answers, proposed := make(chan error, 10_000), 0
	flood := func() (full error) {
		for full == nil {
			if full = h.Rafts[at][flooded].SubmitAsync(context.Background(), engine.Proposal{Data: make([]byte, size)}, func(_ engine.Result, err error) { answers <- err }); full == nil {
				proposed++
			}
		}
		return full
	}
	for last := -1; last != proposed; { // until nothing moves any more
		last = proposed
		var busy *engine.BusyError
		if err := flood(); !errors.As(err, &busy) || busy.What != "intake" || busy.Limit > intake/2+intake/16 {
			t.Errorf("the flooded group got %v, want a BusyError with half of the host's limit for the intake", err)
		}
		write(quiet)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := h.Rafts[at][flooded].Propose(ctx, make([]byte, size)); !errors.Is(err, context.DeadlineExceeded) || engine.FateOf(err) != engine.FateNotDone {
		t.Errorf("a caller that waits for room got %v", err)
	}
	if all := proposed * size; all < (intake+unapplied)/3 || all > (intake+unapplied)*2/3 {
		t.Errorf("the flooded group holds %d bytes, want about half of %d", all, intake+unapplied)
	}
	if m := h.Hosts[at].Metrics(); m.Bounds.IntakeBytesMax != intake || m.Shared.IntakeBytes < intake/3 || m.Shared.IntakeBytes > intake*2/3 ||
		m.Shared.UnappliedBytes < unapplied/3 || m.Shared.UnappliedBytes > unapplied*2/3 {
		t.Errorf("the flooded group holds %+v of %+v, want about half of what proposals fill", m.Shared, m.Bounds)
	}
	for i := range h.Hosts {
		h.OpenGroup(i, fresh)
	}
	h.Initialize(fresh)
	for _, group := range []engine.GroupID{quiet, fresh} {
		if during := write(group); during > 10*max(before, 5*time.Millisecond) {
			t.Errorf("a write to group %d takes %v beside a flooded group, and took %v before", group, during, before)
		}
	}

	if len(answers) > 0 {
		t.Error("the stall ended before the other groups had written")
	}
	for range proposed {
		if err := <-answers; err != nil {
			t.Fatal(err)
		}
	}
	for i, host := range h.Hosts {
		if err := host.Close(); err != nil {
			t.Errorf("host %d: %v", i+1, err)
		}
		if held := host.Metrics().Shared; held != (engine.SharedQueues{}) {
			t.Errorf("the groups of host %d have ended, and hold %+v", i+1, held)
		}
	}
}
