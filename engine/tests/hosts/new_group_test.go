package hosts

import (
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// soon is a small part of an election timeout.
const soon = 100 * time.Millisecond

// A new group has no leader to wait for. Its founders take turns in an order that differs between
// groups, whichever host opens them last.
func TestNewGroupsElectAtOnceAndSpread(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		f := startJoined(t)
		founders := f.member(0, 1).Membership().Nodes
		led := map[engine.NodeID]int{}
		const groups = 30
		for i := range engine.GroupID(groups) {
			group, began := 3*(i+1), time.Now()
			f.open(group, founders, 0, 1, 2)
			result, err := f.member(2, group).WaitLeader(f.ctx)
			f.must(err)
			if took := time.Since(began); took > soon {
				t.Errorf("group %d has a leader after %v, want at most %v", group, took, soon)
			}
			led[result.ID]++
		}
		for _, n := range founders {
			if led[n.ID] < groups/5 {
				t.Fatalf("the hosts lead %v groups, want about a third each", led)
			}
		}
	})
}

// A program may initialize one node after another, and ask for an election, although the first leader
// is faster than those calls.
func TestFirstLeaderIsFasterThanTheProgram(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		const group = 1
		h := testbed.StartHosts(t, group)
		h.Initialize(group)
		began := time.Now()
		for i := range h.Hosts {
			if _, err := h.Rafts[i][group].WaitLeader(h.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took > soon {
			t.Errorf("the group has a leader after %v, want at most %v", took, soon)
		}
		if err := h.Rafts[0][group].Trigger().Elect(); err != nil {
			t.Errorf("Elect on the leader: %v", err)
		}
		for i := 1; i < len(h.Hosts); i++ {
			if err := h.Rafts[i][group].Initialize(h.Context(), h.Members); err != nil {
				t.Errorf("the first call on host %d: %v", i+1, err)
			}
		}
		for i := range h.Hosts {
			if err := h.Rafts[i][group].Initialize(h.Context(), h.Members); !errors.Is(err, engine.ErrInitialized) {
				t.Errorf("the second call on host %d: %v, want ErrInitialized", i+1, err)
			}
		}
	})
}
