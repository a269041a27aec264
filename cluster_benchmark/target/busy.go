package target

import (
	"sync"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/wal"
)

// Watched is a [Target] that reports what its state machines and logs do. If its nodes are in other
// processes, both methods return what the last call of Counters has fetched.
type Watched interface {
	Target
	// BusyTimes has an entry for each node that measures them.
	BusyTimes() map[codec.NodeID]BusyTime
	// TakeAnswers returns those of a user's workload since the last call, or nil.
	TakeAnswers() *own.Answers
}

// BusyTime says for how long the parts of a node have been busy since its start.
type BusyTime struct {
	Started     time.Time       // tells a restarted node from its predecessor
	Elapsed     time.Duration   // by the node's own clock, so that a late reply distorts no share
	Log         time.Duration   // with a write that was not durable yet
	Apply       []time.Duration // for each group
	Groups      []GroupTime
	FastestSync time.Duration // the log's shortest busy period
	Counters    Counters      // of which those of the log and the network count
}

// GroupTime describes a node's replica of a group.
type GroupTime struct {
	Leads          bool
	Applied        codec.Index
	Snapshot, Sync time.Duration // in these calls of the state machine
}

// Watch measures the [BusyTime] of a node. A nil Watch measures nothing.
type Watch struct {
	started  time.Time
	log      *backlog          // nil for a log in memory
	machines []*safety.Machine // for each group
}

// NewWatch returns the watch of a node whose log is from [OpenLog]. It returns nil for a log in
// memory without a user's workload: such batches are so short that reading the clock would slow
// them.
func NewWatch(log engine.Log, groups int, workload string) *Watch {
	w := &Watch{started: time.Now(), machines: make([]*safety.Machine, max(1, groups))}
	if files, ok := log.(fileLog); ok {
		w.log = files.backlog
	} else if workload == "" {
		return nil
	}
	return w
}

// Attach measures the state machine of a group, counted from 0. Call it for each group, before the
// machine is used.
func (w *Watch) Attach(m *safety.Machine, group int) {
	if w != nil {
		m.Busy, m.Capturing, m.Syncing = safety.NewStopwatch(), safety.NewStopwatch(), safety.NewStopwatch()
		w.machines[group] = m
	}
}

// Read returns the times so far, or nil. It takes the node's counters, and a function that reports
// whether the node leads a group. Any goroutine may call it.
func (w *Watch) Read(counters Counters, leads func(group int) bool) *BusyTime {
	if w == nil {
		return nil
	}
	b := &BusyTime{Started: w.started, Elapsed: time.Since(w.started), Counters: counters}
	if w.log != nil {
		b.Log, b.FastestSync = w.log.read()
	}
	for i, m := range w.machines {
		b.Apply = append(b.Apply, m.Busy.Total())
		b.Groups = append(b.Groups, GroupTime{leads(i), m.Last(), m.Capturing.Total(), m.Syncing.Total()})
	}
	return b
}

// busyTimes implements [Watched] for groups that share their nodes.
func busyTimes(groups ...*cluster) map[codec.NodeID]BusyTime {
	times := map[codec.NodeID]BusyTime{}
	for i, m := range groups[0].all() {
		if m.watch != nil && m.Running() {
			leads := func(group int) bool { return groups[group].all()[i].Leads() }
			times[m.node.NodeID()] = *m.watch.Read(Count(m.node), leads)
		}
	}
	return times
}

// backlog runs a stopwatch while any group of a log waits for a write.
type backlog struct {
	busy *safety.Stopwatch

	// mu guards the fields below and each group's awaited. There is no single owner: the groups'
	// loops submit, and the log's writer reports.
	mu       sync.Mutex
	waiting  int           // groups
	ended    time.Duration // the sum of the busy periods that have ended
	shortest time.Duration // of these
}

func (b *backlog) read() (total, shortest time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.busy.Total(), b.shortest
}

func (b *backlog) endPeriod() {
	b.busy.Stop()
	period := b.busy.Total() - b.ended
	b.ended += period
	if b.shortest == 0 || period < b.shortest {
		b.shortest = period
	}
}

// timedGroup is a group's log that keeps a [backlog] up to date.
type timedGroup struct {
	*wal.Group
	backlog *backlog
	awaited uint64 // the newest write, or 0 once that is durable
}

// Submit implements [engine.GroupLog].
func (g *timedGroup) Submit(w *codec.LogWrite) {
	if w.Seq != 0 { // the log reports no others
		g.noteSubmitted(w.Seq)
	}
	g.Group.Submit(w)
}

func (g *timedGroup) noteSubmitted(seq uint64) {
	b := g.backlog
	b.mu.Lock()
	defer b.mu.Unlock()
	if g.awaited == 0 {
		if b.waiting++; b.waiting == 1 {
			b.busy.Start()
		}
	}
	g.awaited = seq
}

func (g *timedGroup) noteFlushed(seq uint64) {
	b := g.backlog
	b.mu.Lock()
	defer b.mu.Unlock()
	if g.awaited == 0 || seq < g.awaited {
		return
	}
	g.awaited = 0
	if b.waiting--; b.waiting == 0 {
		b.endPeriod()
	}
}
