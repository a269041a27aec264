package snapshots

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
)

// TestLogBytesMaxHoldsASlowHost: the disk has room for all that is written, but the limit has not.
func TestLogBytesMaxHoldsASlowHost(t *testing.T) {
	t.Parallel()
	for _, groups := range []int{1, 4} {
		t.Run(fmt.Sprint(groups, " groups"), func(t *testing.T) {
			t.Parallel()
			testbed.Watched(t, func(t *testing.T) {
				const limit = 2 << 20
				h := startSlowHost(t, groups, func(cfg *engine.HostConfig) { cfg.LogBytesMax = limit })
				for _, sm := range h.machines {
					sm.Cost(4 * hostWriteGap * time.Duration(groups))
				}
				if most := h.writeFor(30 * time.Second); most > 3*limit {
					t.Errorf("its log reached %d bytes, with a limit of %d", most, limit)
				}
			})
		})
	}
}

// TestHostWithSlowRestoreCatchesUp: the backlog of a Restore exceeds LogBytesMax, but another
// Restore would only leave the same backlog again.
func TestHostWithSlowRestoreCatchesUp(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		h := startSlowHost(t, 1, func(cfg *engine.HostConfig) { cfg.LogBytesMax = 2 << 20 })
		sm := h.machines[0]
		sm.RestoreCost(15 * time.Second)
		sm.Cost(hostWriteGap / 2)
		sm.Pause(7 * time.Second)
		h.writeFor(45 * time.Second)
		if n := sm.restores.Load(); n != 1 {
			t.Errorf("it restored %d snapshots, want 1", n)
		}
	})
}

// TestSlowGroupsShareTheDisk: the disk has room for the backlog of each group, but not for all.
// A group that is alone behind may use all of the room.
func TestSlowGroupsShareTheDisk(t *testing.T) {
	t.Parallel()
	const groups = 4
	for paused, wantSkip := range map[int]bool{1: false, groups: true} {
		t.Run(fmt.Sprint(paused, " paused"), func(t *testing.T) {
			t.Parallel()
			testbed.Watched(t, func(t *testing.T) {
				h := startSlowHost(t, groups, func(cfg *engine.HostConfig) {
					cfg.Keep.Bytes = 64 << 10
					giveRoom(&cfg.Config, 3<<20)
				})
				for _, sm := range h.machines[:paused] {
					sm.Pause(20 * time.Second)
				}
				h.writeFor(22 * time.Second)
				if n := h.machines[0].restores.Load(); (n > 0) != wantSkip {
					t.Errorf("it restored %d snapshots, want any: %t", n, wantSkip)
				}
			})
		})
	}
}

// hostWriteGap is the time between two writes. They are few and large, since each is synced.
const hostWriteGap = 100 * time.Millisecond

// slowHost is a host that is a learner in groups whose only voter is on another host.
type slowHost struct {
	*engine.Host
	t        *testing.T
	leaders  []*engine.Raft
	machines []*padded
}

func startSlowHost(t *testing.T, groups int, adjust func(*engine.HostConfig)) *slowHost {
	h, network := &slowHost{t: t}, netio.NewNetwork()
	open := func(id engine.NodeID) *engine.Host {
		cfg := engine.HostConfig{Config: engine.Config{NodeID: id, ClusterID: "test", Dir: t.TempDir(), UnappliedBytesMax: 8 << 20}}
		cfg.Log, cfg.Dir = testbed.OpenFileLog(t, cfg.Config), ""
		cfg.Transport = network.Transport(id, "test", cfg.Log.Incarnation())
		giveRoom(&cfg.Config, 1<<30)
		adjust(&cfg)
		host, err := engine.OpenHost(cfg)
		h.check(err)
		t.Cleanup(func() { h.check(host.Close()) })
		return host
	}
	first := open(1)
	h.Host = open(2)
	for group := range engine.GroupID(groups) {
		leader, err := first.Open(group+1, engine.GroupConfig{}, &padded{Costly: testbed.NewCostly()})
		h.check(err)
		sm := &padded{Costly: testbed.NewCostly()}
		h.check(testbed.Err(h.Open(group+1, engine.GroupConfig{}, sm)))
		h.check(leader.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: first.Addr()})))
		h.check(testbed.Err(leader.EnsureLinearizable(t.Context())))
		h.check(testbed.Err(leader.ChangeMembership(t.Context(), engine.AddLearner(engine.Node{ID: 2, Address: h.Addr()}))))
		h.leaders, h.machines = append(h.leaders, leader), append(h.machines, sm)
	}
	return h
}

func (h *slowHost) check(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// writeFor writes 400 kB per second of virtual time, to the groups in turn. It returns the largest
// size of the slow host's log.
func (h *slowHost) writeFor(d time.Duration) (most int64) {
	pace := time.NewTicker(hostWriteGap)
	defer pace.Stop()
	for i := range int(d / hostWriteGap) {
		h.check(testbed.Err(h.leaders[i%len(h.leaders)].Propose(h.t.Context(), fmt.Appendf(nil, "%08d%40000s", i, ""))))
		most = max(most, h.Metrics().WAL.LiveBytes)
		<-pace.C
	}
	return most
}
