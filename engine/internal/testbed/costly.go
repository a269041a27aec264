package testbed

import (
	"io"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/pipeline"
)

// Costly is a [KeptRegister] whose entries take time. It is for tests in virtual time.
type Costly struct {
	*KeptRegister
	each, call, pause, restore atomic.Int64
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
func (c *Costly) Cost(each time.Duration) { c.each.Store(int64(each)) }

// CallCost sets the time that each call of Apply takes from now on, in addition to that of its entries.
func (c *Costly) CallCost(d time.Duration) { c.call.Store(int64(d)) }

// Pause makes the next call of Apply take longer.
func (c *Costly) Pause(d time.Duration) { c.pause.Store(int64(d)) }

// Apply implements [pipeline.StateMachine].
func (c *Costly) Apply(entries []pipeline.Entry, results []pipeline.Result) error {
	<-time.After(time.Duration(c.pause.Swap(0) + c.call.Load() + c.each.Load()*int64(len(entries))))
	return c.KeptRegister.Apply(entries, results)
}

// RestoreCost sets the time that each Restore takes from now on.
func (c *Costly) RestoreCost(d time.Duration) { c.restore.Store(int64(d)) }

// Restore implements [pipeline.Snapshotter].
func (c *Costly) Restore(r io.Reader) error {
	<-time.After(time.Duration(c.restore.Load()))
	return c.KeptRegister.Restore(r)
}
