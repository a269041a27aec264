package site

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine"
)

// Cost is the time that a state machine takes. The zero value takes none. A state machine calls
// [Cost.SpendApply] and [Cost.SpendRestore] itself, since a wrapper would hide its optional
// methods.
//
// Owner: shared. The test sets the times while the node spends them.
type Cost struct{ entry, call, stall, restore atomic.Int64 }

// SetEntryTime sets the time that each entry takes.
func (c *Cost) SetEntryTime(d time.Duration) { c.entry.Store(int64(d)) }

// SetCallTime sets the time that each call of Apply takes in addition to that of its entries.
func (c *Cost) SetCallTime(d time.Duration) { c.call.Store(int64(d)) }

// SetRestoreTime sets the time that each Restore takes.
func (c *Cost) SetRestoreTime(d time.Duration) { c.restore.Store(int64(d)) }

// Stall makes the next call of Apply take longer.
func (c *Cost) Stall(d time.Duration) { c.stall.Store(int64(d)) }

// SpendApply takes the time of one call of Apply.
func (c *Cost) SpendApply(entries int) {
	time.Sleep(time.Duration(c.stall.Swap(0) + c.call.Load() + c.entry.Load()*int64(entries)))
}

// SpendRestore takes the time of one Restore.
func (c *Cost) SpendRestore() { time.Sleep(time.Duration(c.restore.Load())) }

// Counter is a state machine that counts its entries, at a cost.
type Counter struct {
	Cost    *Cost
	Entries atomic.Int64
}

// Apply implements [engine.StateMachine].
func (c *Counter) Apply(entries []engine.Entry, _ []engine.Result) error {
	c.Cost.SpendApply(len(entries))
	c.Entries.Add(int64(len(entries)))
	return nil
}

type savedCount struct{ *strings.Reader }

func (savedCount) Close() error { return nil }

// Snapshot implements [engine.Snapshotter]. The snapshot is the count as text.
func (c *Counter) Snapshot() (engine.SnapshotSource, error) {
	return savedCount{strings.NewReader(fmt.Sprint(c.Entries.Load()))}, nil
}

// Restore implements [engine.Snapshotter].
func (c *Counter) Restore(r io.Reader) error {
	c.Cost.SpendRestore()
	var entries int64
	_, err := fmt.Fscan(r, &entries)
	c.Entries.Store(entries)
	return err
}
