package snapshots

import (
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestSlowStateMachineSkipsAhead: its log and its snapshots stay bounded, its leader shows it as behind, and it ends with
// the same state. That also holds if it hangs, and if the leader has protocol level 1.
func TestSlowStateMachineSkipsAhead(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"slow", "hangs", "level 1"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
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
						if kind == "level 1" && cfg.NodeID == 1 {
							cfg.ProtocolLevel = 1
						}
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
	p.restores.Add(1)
	return p.Costly.Restore(r)
}
