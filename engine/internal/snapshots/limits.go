package snapshots

import (
	"cmp"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/shipment"
	"github.com/millrace/millrace/engine/internal/slots"
)

const (
	// HostSlots is how many groups of a host may write, restore, send or receive a snapshot at the
	// same time. A few keep a disk busy. More would each take longer, and hold more captured states
	// in memory.
	HostSlots = 4
	// stallTimeout is how long a group that makes no progress still counts against that limit.
	stallTimeout = 5 * time.Second
)

// Limits are what the groups of a host share when they write, restore, send and receive snapshots.
// Nil fields have no limit.
type Limits struct {
	Write, Restore, Send, Receive *slots.Slots
	writeRate, sendRate           *rate.Limiter
	readRate, freeRate            *rate.Limiter
	awaitedRate                   *rate.Limiter                // for writing at the rate of sending
	pace                          *shipment.Pace               // for the default rates
	initial                       *slots.Slots                 // for saving initial states
	hasFolder                     atomic.Bool                  // their folder is durable
	lastOwn                       atomic.Pointer[writtenState] // see [Group.ownState]
	// outgrown counts the groups whose log outgrows a snapshot. While there is one, writing has no
	// rate limit.
	outgrown atomic.Int32
	// keptBytes is the sum of [keeping].bytes over all groups.
	keptBytes atomic.Int64
	// backlogs counts the groups with a backlog that they could skip, and backlogBytes is the total
	// size of those backlogs.
	backlogs, backlogBytes atomic.Int64
}

// NewLimits returns the limits for one group, or for several with the same rates.
func NewLimits(c *Config) *Limits {
	l := &Limits{
		writeRate:   shipment.NewLimit(c.SnapshotWriteBytesPerSecond, c.SnapshotChunkBytes),
		sendRate:    shipment.NewLimit(c.SnapshotBytesPerSecond, c.SnapshotChunkBytes),
		awaitedRate: shipment.NewLimit(c.SnapshotBytesPerSecond, c.SnapshotChunkBytes),
		readRate:    shipment.NewLimit(c.SnapshotReadBytesPerSecond, c.SnapshotChunkBytes),
		freeRate:    rate.NewLimiter(rate.Inf, c.FreeStepBytes),
		pace:        shipment.NewPace(c.SnapshotChunkBytes),
	}
	if c.SnapshotWriteBytesPerSecond >= 0 {
		l.freeRate.SetLimit(rate.Limit(max(cmp.Or(c.SnapshotWriteBytesPerSecond, shipment.RateLimited), c.FreeStepBytes)))
	}
	return l
}

// HostLimits returns the limits for the groups of a host.
func HostLimits(c *Config, now shipment.Clock) *Limits {
	share := func(max, rate int) *slots.Slots {
		// At a low rate a group waits long for each chunk, and must not count as stalled for that.
		perChunk := 0.0
		if rate > 0 {
			perChunk = float64(c.SnapshotChunkBytes) / float64(rate) * float64(time.Second)
		}
		return slots.New(max, stallTimeout+2*time.Duration(float64(max)*perChunk), now)
	}
	l := NewLimits(c)
	l.Write = share(HostSlots, c.SnapshotWriteBytesPerSecond)
	l.Restore = share(HostSlots, c.SnapshotReadBytesPerSecond)
	l.initial = share(initialWritesMax, 0)
	l.Receive = share(HostSlots, 0)
	l.Send = share(c.SnapshotsSentMax, c.SnapshotBytesPerSecond)
	return l
}

// askForSlot reports whether the group got one. If not, it is in the queue, and a round follows
// soon.
func (g *Group) askForSlot(t **slots.Ticket, of *slots.Slots) bool {
	if *t == nil {
		*t = of.Ask(g.env.Wake)
	}
	if (*t).TryHold() {
		return true
	}
	g.inQueue = true
	return false
}

// transferPace returns the pace that sets the rate of sending and receiving, or nil if that rate is
// configured.
func (g *Group) transferPace() *shipment.Pace {
	if g.cfg.SnapshotBytesPerSecond != 0 {
		return nil
	}
	return g.limits.pace
}

// writeThrottle returns a throttle for writing one snapshot.
func (g *Group) writeThrottle() shipment.Throttle {
	if g.cfg.SnapshotWriteBytesPerSecond == 0 {
		return g.limits.pace.Throttle(shipment.Writing)
	}
	return shipment.Fixed(g.limits.writeRate)
}

// writesAtSendRate reports whether a configured rate of sending replaces the default limit on
// writing a snapshot, because a peer waits for that. It only ever raises the limit: no other
// snapshot can be taken meanwhile, and the state machine has to keep the captured state. Any
// goroutine may call it.
func (g *Group) writesAtSendRate(run *attempt) bool {
	faster := g.cfg.SnapshotBytesPerSecond < 0 || g.cfg.SnapshotBytesPerSecond > shipment.RateLimited
	if !faster || g.cfg.SnapshotWriteBytesPerSecond != 0 {
		return false
	}
	// A pace of 0 means that writing has no limit now, so the rate of sending could only lower it.
	return run.awaited.Load() && g.limits.pace.Rate(g.env.Now()) > 0
}

// writeRate returns the current limit for writing snapshots in bytes per second, 0 for none.
func (g *Group) writeRate() int64 {
	switch {
	case g.limits.outgrown.Load() > 0 || g.cfg.SnapshotWriteBytesPerSecond < 0:
		return 0
	case g.create.running != nil && g.writesAtSendRate(g.create.running):
		return int64(max(0, g.cfg.SnapshotBytesPerSecond))
	case g.cfg.SnapshotWriteBytesPerSecond == 0:
		return g.limits.pace.Rate(g.env.Now())
	}
	return int64(g.cfg.SnapshotWriteBytesPerSecond)
}

// noteWritten lets old snapshots be freed as fast as a new one was written, by default. Otherwise
// they would pile up.
func (g *Group) noteWritten(bytes int64, took time.Duration) {
	if g.cfg.SnapshotWriteBytesPerSecond == 0 && bytes > int64(g.cfg.FreeStepBytes) && took > 0 {
		g.limits.freeRate.SetLimit(rate.Limit(max(shipment.RateLimited, float64(bytes)/took.Seconds())))
	}
}

// waitedMin is how much waiting a group collects before it tells the pace, so that most rounds of a
// busy group need neither the clock nor the pace's lock.
const waitedMin = time.Millisecond

// commitWait measures for how long the log has uncommitted entries.
type commitWait struct {
	since  consensus.Instant // time of the previous round if it left such entries, otherwise 0
	untold time.Duration     // waiting that the pace does not know of yet
}

// noteWaiting tells the pace for how long writes have waited. It counts in each round and not at
// the commit, because a log that a snapshot starves commits nothing.
func (g *Group) noteWaiting() {
	w, now := &g.commitWait, g.member.Now()
	if w.since != 0 {
		w.untold += time.Duration(now - w.since)
	}
	w.since = 0
	if g.member.Status().LastLog.Index > g.member.Commit() {
		w.since = now
	}
	if w.untold >= waitedMin {
		g.limits.pace.Waited(g.env.Now(), w.untold)
		w.untold = 0
	}
}

// noteOutgrown lifts the limit for writing snapshots while the log has grown by more than its usual
// size since a snapshot was started or queued. The log can't be purged before the snapshot is
// durable, so it could fill the disk.
func (g *Group) noteOutgrown() {
	since, written := g.sizes.total, int64(0)
	if run := g.create.running; run != nil {
		since, written = run.marked, run.written.Load()
	} else if g.create.ticket != nil {
		since = g.create.asked
	}
	grown, usual := g.sizes.total-since, max(g.cfg.Policy.Bytes, g.cfg.Keep.Bytes, g.size())
	if run := g.create.running; run != nil && g.cfg.SnapshotWriteBytesPerSecond == 0 {
		run.due.Store(g.dueBytes(grown, usual))
	}
	switch outgrown := grown > max(usual, written); {
	case outgrown && !g.outgrown:
		g.limits.outgrown.Add(1)
		g.log.Warn("log is growing faster than the snapshot is written; lifting the rate limit until the snapshot is complete; "+
			"if this recurs, raise SnapshotWriteBytesPerSecond",
			"index", g.member.Given(), "bytes", grown, "held", written)
		g.outgrown = true
	case !outgrown:
		g.endOutgrown()
	}
}

// dueBytes returns how much of a snapshot must be written by now, so that it is complete a little
// before the log has grown by its usual size. The default rate does not delay those bytes: lifting
// the limit at the end would disturb the log much more.
func (g *Group) dueBytes(grown, usual int64) int64 {
	share := 1.0 // the most that a snapshot of unknown size can need
	if size := g.size(); size > 0 {
		share = float64(size) / float64(usual)
	}
	return int64(1.25 * share * float64(grown))
}

func (g *Group) endOutgrown() {
	if g.outgrown {
		g.limits.outgrown.Add(-1)
		g.outgrown = false
	}
}
