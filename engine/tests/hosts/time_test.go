package hosts

import (
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
)

// clock is a state machine that passes on the time of each entry and tick.
type clock struct {
	testbed.Blob
	times, ticks chan time.Time
}

func (c *clock) Tick(e engine.Entry) error {
	select {
	case c.ticks <- e.Time:
	default:
	}
	return nil
}

// TestEachGroupHasItsTime: a group has a time only if its configuration, or the host's, asks for
// that.
func TestEachGroupHasItsTime(t *testing.T) { testbed.Virtually(t, testEachGroupHasItsTime) }

func testEachGroupHasItsTime(t *testing.T) {
	began := time.Now()
	machine := site.New(t, site.Spec{SyncTime: time.Millisecond}).Machine(1)
	node, host := machine.Member(), machine.OpenHost(engine.HostConfig{})
	for group, every := range map[engine.GroupID]time.Duration{1: -1, 2: 10 * time.Millisecond, 3: time.Hour} {
		sm := &clock{times: make(chan time.Time, 1), ticks: make(chan time.Time, 1)}
		sm.Applying = func(e engine.Entry) error {
			sm.times <- e.Time
			return nil
		}
		r, err := host.Open(group, engine.GroupConfig{EntryTime: every}, sm)
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Initialize(t.Context(), engine.NewMembership(node)); err != nil {
			t.Fatal(err)
		}
		if _, err := r.WaitLeader(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Propose(t.Context(), []byte("x")); err != nil {
			t.Fatal(err)
		}
		at := <-sm.times
		if (every < 0 && !at.IsZero()) || (every > 0 && (at.Before(began) || at.After(time.Now()))) {
			t.Errorf("group %d, which asked for %v: an entry since %v has time %v", group, every, began, at)
		}
		if every == 10*time.Millisecond {
			<-sm.ticks // one may have come before the entry
			if at := <-sm.ticks; at.Before(began) {
				t.Errorf("group %d: a tick of %v after an entry of %v", group, at, began)
			}
		}
	}
}
