package observability

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestEventsOfASnapshot that fails, is taken, purges the log, and is restored at the next start;
// conditions on it hold.
func TestEventsOfASnapshot(t *testing.T) { testbed.Virtually(t, testEventsOfASnapshot) }

func testEventsOfASnapshot(t *testing.T) {
	for _, tcp := range []bool{false, true} {
		o, machines := testbed.Kept(testbed.Options{Nodes: 1, TCP: tcp, Adjust: testbed.ManualSnapshots})
		c := testbed.Start(t, o)
		c.Propose("x")
		s := testbed.Events(t, c.Nodes[1], engine.EventSnapshotStarted, engine.EventSnapshotFailed, engine.EventSnapshotTaken, engine.EventLogPurged)
		failing := errors.New("no state today")
		set := func(err error) {
			machines[1].HooksMu.Lock()
			defer machines[1].HooksMu.Unlock()
			machines[1].Failing = err
		}
		set(failing)
		if _, err := c.Nodes[1].Trigger().Snapshot(t.Context()); !errors.Is(err, failing) {
			t.Fatalf("snapshot of a machine that fails: %v", err)
		}
		testbed.AwaitEvent(t, s, testbed.AnyEvent[engine.SnapshotStarted])
		if e := testbed.AwaitEvent(t, s, testbed.AnyEvent[engine.SnapshotFailed]); !errors.Is(e.Cause, failing) {
			t.Errorf("%+v", e)
		}
		set(nil)
		at := c.Snapshot(1)
		if e := testbed.AwaitEvent(t, s, testbed.AnyEvent[engine.SnapshotStarted]); e.AtLeast > at.Index {
			t.Errorf("%+v, taken at %v", e, at)
		}
		if e := testbed.AwaitEvent(t, s, testbed.AnyEvent[engine.SnapshotTaken]); e.Snapshot != at || e.Bytes == 0 {
			t.Errorf("%+v, taken at %v", e, at)
		}
		if e := testbed.AwaitEvent(t, s, testbed.AnyEvent[engine.LogPurged]); e.Purged != at {
			t.Errorf("%+v, taken at %v", e, at)
		}
		if m, err := c.Nodes[1].Wait(t.Context(), engine.All(engine.SnapshotAtLeast(at.Index), engine.PurgedAtLeast(at.Index))); err != nil || m.Snapshot != at || m.Purged != at {
			t.Errorf("%v: %+v, taken at %v", err, m.LogPointers, at)
		}
		if !tcp { // this cluster keeps its snapshots in memory
			continue
		}
		c.Close(1)
		c.Open(1)
		if m, err := c.Nodes[1].Wait(t.Context(), engine.AppliedAtLeast(at.Index)); err != nil || m.Snapshot != at {
			t.Errorf("%v: %+v", err, m.LogPointers)
		}
	}
}
