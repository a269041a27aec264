package testbed

import (
	"io"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

// Costly is a [KeptRegister] whose entries take time. It is for tests in virtual time.
type Costly struct {
	*KeptRegister
	cost site.Cost
}

// NewCostly returns one whose entries take no time yet.
func NewCostly() *Costly {
	sm, _ := KeptMachine(0)
	return &Costly{KeptRegister: sm.(*KeptRegister)}
}

// CostlyMachines returns options for nodes with such state machines, and the machines by node.
func CostlyMachines(o Options) (Options, map[codec.NodeID]*Costly) {
	machines := map[codec.NodeID]*Costly{}
	o.Machine = func(id codec.NodeID) (engine.StateMachine, *Register) {
		machines[id] = NewCostly()
		return machines[id], &machines[id].Register
	}
	return o, machines
}

// Cost sets the time that each entry takes from now on.
func (c *Costly) Cost(each time.Duration) { c.cost.SetEntryTime(each) }

// CallCost sets the time that each call of Apply takes from now on, in addition to that of its
// entries.
func (c *Costly) CallCost(d time.Duration) { c.cost.SetCallTime(d) }

// Pause makes the next call of Apply take longer.
func (c *Costly) Pause(d time.Duration) { c.cost.Stall(d) }

// Apply implements [contract.StateMachine].
func (c *Costly) Apply(entries []codec.Entry, results []contract.Result) error {
	c.cost.SpendApply(len(entries))
	return c.KeptRegister.Apply(entries, results)
}

// RestoreCost sets the time that each Restore takes from now on.
func (c *Costly) RestoreCost(d time.Duration) { c.cost.SetRestoreTime(d) }

// Restore implements [contract.Snapshotter].
func (c *Costly) Restore(r io.Reader) error {
	c.cost.SpendRestore()
	return c.KeptRegister.Restore(r)
}
