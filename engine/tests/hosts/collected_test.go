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
	check := func(h *testbed.HostCluster, err error) {
		if err != nil {
			h.T.Fatal(err)
		}
	}
	// Each way returns the hosts on which the group has ended.
	ways := map[string]func(h *testbed.HostCluster, leader, follower int) []int{
		"closed": func(h *testbed.HostCluster, leader, follower int) []int {
			check(h, h.Rafts[follower][goes].Close())
			check(h, h.Rafts[leader][goes].Close())
			return []int{leader, follower}
		},
		"moved": func(h *testbed.HostCluster, _, follower int) []int {
			h.Leave(follower, goes)
			return []int{follower}
		},
		"failed": func(h *testbed.HostCluster, _, follower int) []int {
			failGroup(h, follower, goes)
			return []int{follower}
		},
		"deleted": func(h *testbed.HostCluster, leader, _ int) []int {
			check(h, h.Rafts[leader][goes].Dissolve(h.Context()))
			for i := range h.Hosts {
				check(h, h.Hosts[(leader+i)%len(h.Hosts)].Abandon(goes))
			}
			return []int{0, 1, 2}
		},
	}
	for name, end := range ways {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			h := testbed.StartHosts(t, stays, goes)
			h.Initialize(stays, goes)
			var states []weak.Pointer[testbed.TimedRegister]
			for i := range h.Hosts {
				h.Write(i, goes, "data")
				check(h, testbed.Err(h.Rafts[i][goes].EnsureLinearizable(h.Context())))
				states = append(states, weak.Make(h.Machines[i][goes]))
			}
			leader, _ := h.Rafts[0][goes].Leader()
			ended := end(h, int(leader.ID-1), int(leader.ID)%len(h.Hosts))
			for _, i := range ended {
				delete(h.Rafts[i], goes)
				delete(h.Machines[i], goes)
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
