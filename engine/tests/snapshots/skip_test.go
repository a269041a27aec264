package snapshots

import (
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal/vfs"
)

// TestSlowStateMachineSkipsAhead: on a small disk, its log and its snapshots stay bounded, its
// leader shows it as behind, and it ends with the same state. That also holds if it hangs.
func TestSlowStateMachineSkipsAhead(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"slow", "hangs"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			testbed.Watched(t, func(t *testing.T) {
				const seconds, perSecond, slow = 40, 100, 3
				machines := map[engine.NodeID]*padded{}
				c := testbed.Start(t, testbed.Options{
					Nodes: 3, Memory: true,
					Machine: func(id engine.NodeID) (engine.StateMachine, *testbed.Register) {
						machines[id] = &padded{Costly: testbed.NewCostly()}
						return machines[id], &machines[id].Register
					},
					Adjust: func(cfg *engine.Config) {
						cfg.Snapshot.Bytes, cfg.Keep.Bytes, cfg.UnappliedBytesMax = 1<<20, 1<<20, 8<<20
						giveRoom(cfg, 512<<10)
					},
				})
				machines[slow].Cost(5 * time.Second / perSecond)
				if kind == "hangs" {
					machines[slow].Pause(seconds * time.Second)
				}
				longest := engine.Index(0)
				for i := range seconds * perSecond {
					c.Propose(fmt.Sprintf("%08d%4000s", i, ""))
					if i%perSecond == perSecond-1 {
						m := c.Nodes[slow].Metrics()
						longest = max(longest, m.Last.Index-m.Purged.Index)
					}
					time.Sleep(time.Second / perSecond)
					if i != seconds*perSecond/2 {
						continue
					}
					for _, p := range c.Leader().Metrics().Peers {
						if p.ApplyBehind != (p.Node == slow) || p.CaughtUp == p.ApplyBehind {
							t.Errorf("the leader shows %+v", p)
						}
					}
				}
				if longest > seconds*perSecond/4 {
					t.Errorf("its log had %d of %d entries", longest, seconds*perSecond)
				}
				machines[slow].Cost(0)
				c.AwaitApplied()
				states, m := c.States(), c.Nodes[slow].Metrics()
				if !slices.Equal(states[slow], states[1]) || m.Snapshots.Installed < 3 {
					t.Errorf("it has %d of %d entries after %d snapshots", len(states[slow]), len(states[1]), m.Snapshots.Installed)
				}
				if restores := machines[slow].restores.Load(); kind == "hangs" && restores > 1 {
					t.Errorf("it restored %d snapshots, want only the newest", restores)
				}
			})
		})
	}
}

// TestPausedFollowerGetsEveryEntry: its backlog of 8 MB is many times its state and the log between
// two snapshots, but the disk has room for it.
func TestPausedFollowerGetsEveryEntry(t *testing.T) {
	t.Parallel()
	for name, adjust := range map[string]func(*engine.Config){
		"unknown disk": func(*engine.Config) {},
		"large disk": func(cfg *engine.Config) {
			cfg.Keep.Bytes = 1 << 20
			giveRoom(cfg, 16<<20)
		},
		"small disk, within Keep": func(cfg *engine.Config) {
			cfg.Keep.Bytes = 1 << 30
			giveRoom(cfg, 4<<20)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testbed.Watched(t, func(t *testing.T) {
				c, follower := startPadded(t, adjust)
				follower.Pause(20 * time.Second)
				writeFor(c, 20*time.Second)
				c.AwaitApplied()
				if n := follower.restores.Load(); n != 0 {
					t.Errorf("it restored %d snapshots instead of applying the entries", n)
				}
			})
		})
	}
}

// TestFollowerWithSlowRestoreCatchesUp: the backlog of a Restore is no reason for another one, even
// on a small disk. Neither is a slow Apply that is still the faster way.
func TestFollowerWithSlowRestoreCatchesUp(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, follower := startPadded(t, func(cfg *engine.Config) { giveRoom(cfg, 0) })
		follower.RestoreCost(20 * time.Second)
		follower.Pause(6 * time.Second)
		writeFor(c, 30*time.Second)
		if m := c.Nodes[3].Metrics(); follower.restores.Load() != 1 || m.Applied+50 < m.Commit {
			t.Fatalf("it has applied %d of %d entries after %d restores, want all after one",
				m.Applied, m.Commit, follower.restores.Load())
		}

		follower.Cost(2 * writeGap)
		writeFor(c, 10*time.Second)
		follower.Cost(0)
		c.AwaitApplied()
		if follower.restores.Load() != 1 {
			t.Error("it restored for 20 s to skip a backlog of 10 s")
		}
	})
}

// startPadded starts three nodes, and returns the state machine of node 3, a follower.
func startPadded(t *testing.T, adjust func(*engine.Config)) (*testbed.Cluster, *padded) {
	machines := map[engine.NodeID]*padded{}
	c := testbed.Start(t, testbed.Options{
		Nodes: 3, Memory: true, Away: writeGap,
		Machine: func(id engine.NodeID) (engine.StateMachine, *testbed.Register) {
			machines[id] = &padded{Costly: testbed.NewCostly()}
			return machines[id], &machines[id].Register
		},
		Adjust: func(cfg *engine.Config) {
			cfg.Snapshot.Entries, cfg.UnappliedBytesMax = 100, 8<<20
			adjust(cfg)
		},
	})
	return c, machines[3]
}

// writeGap is the round trip between two nodes, and so the time that each write takes.
const writeGap = 10 * time.Millisecond

// writeFor writes 400 kB per second of virtual time.
func writeFor(c *testbed.Cluster, d time.Duration) {
	for i := range d / writeGap {
		c.Propose(fmt.Sprintf("%08d%4000s", int(i), ""))
	}
}

// giveRoom puts a node on a disk that always has the given number of bytes left until it is nearly
// full.
func giveRoom(cfg *engine.Config, bytes int64) {
	const nearlyFull = 36 << 20
	cfg.SnapshotDir, cfg.SnapshotFS = "snapshots", fixedFree{vfs.NewMem(), nearlyFull + bytes}
}

type fixedFree struct {
	vfs.FS
	free int64
}

func (f fixedFree) FreeBytes(string) (int64, error) { return f.free, nil }

// padded drops the padding of its entries, so that its state is small beside the log.
type padded struct {
	*testbed.Costly
	restores atomic.Int32
}

func (p *padded) Apply(entries []engine.Entry, results []engine.Result) error {
	entries = slices.Clone(entries)
	for i := range entries {
		entries[i].Data = entries[i].Data[:8]
	}
	return p.Costly.Apply(entries, results)
}

func (p *padded) Restore(r io.Reader) error {
	before := p.Restores
	err := p.Costly.Restore(r)
	p.restores.Add(int32(p.Restores - before))
	return err
}
