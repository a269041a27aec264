package hosts

import (
	"runtime"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// However a group ends on a host, nothing there keeps its state machine.
func TestStateOfAnEndedGroupIsCollected(t *testing.T) {
	const stays, goes = 1, 2
	check := func(h *hosts, err error) {
		if err != nil {
			h.t.Fatal(err)
		}
	}
	// Each way returns the hosts on which the group has ended.
	ways := map[string]func(h *hosts, leader, follower int) []int{
		"closed": func(h *hosts, leader, follower int) []int {
			check(h, h.rafts[follower][goes].Close())
			check(h, h.rafts[leader][goes].Close())
			return []int{leader, follower}
		},
		"moved": func(h *hosts, _, follower int) []int {
			h.leave(follower, goes)
			return []int{follower}
		},
		"failed": func(h *hosts, _, follower int) []int {
			h.failGroup(follower, goes)
			return []int{follower}
		},
		"deleted": func(h *hosts, leader, _ int) []int {
			check(h, h.rafts[leader][goes].Dissolve(h.context()))
			for i := range h.hosts {
				check(h, h.hosts[(leader+i)%len(h.hosts)].Abandon(goes))
			}
			return []int{0, 1, 2}
		},
	}
	for name, end := range ways {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			h := startHosts(t, stays, goes)
			h.initialize(stays, goes)
			var states []weak.Pointer[timedRegister]
			for i := range h.hosts {
				h.write(i, goes, "data")
				check(h, testbed.Err(h.rafts[i][goes].EnsureLinearizable(h.context())))
				states = append(states, weak.Make(h.sms[i][goes]))
			}
			leader, _ := h.rafts[0][goes].Leader()
			ended := end(h, int(leader.ID-1), int(leader.ID)%len(h.hosts))
			for _, i := range ended {
				delete(h.rafts[i], goes)
				delete(h.sms[i], goes)
			}
			synctest.Wait()
			runtime.GC()
			runtime.GC() // a sync.Pool keeps its items for one cycle
			for _, i := range ended {
				if states[i].Value() != nil {
					t.Errorf("host %d keeps the state machine; node %d was the leader", engine.NodeID(i+1), leader.ID)
				}
			}
		})
	}
}
