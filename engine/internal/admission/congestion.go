package admission

import (
	"time"

	"github.com/millrace/millrace/engine/consensus"
)

const (
	// Congestion is persistent after persistentAfter. A break counts against that at breakWeight
	// times its length. It does not restart the count, since even an overloaded window has free
	// space for a moment when its callers time out together
	// (TestOverloadIsRefusedAndTheRestAnswered).
	persistentAfter = 3 * QueueTime
	breakWeight     = 4
	// nearlyLateShare is the part of the callers' timeout from which a frame shows congestion.
	// Callers with a deadline below the target give up too soon to keep a window full
	// (TestMildOverloadWithShortDeadline).
	nearlyLateShare = 0.75
)

// congestion tells a lack of capacity from jitter. The delay alone can't: where syncs vary, the
// usual commit takes several times as long as the fastest one, at any load. But the backlog of a
// slow sync is soon gone, and that of an overload persists (TestSlowSyncsAreNoOverload). So does
// that of a long stall.
type congestion struct{ lasted time.Duration }

// persists reports whether the congestion has lasted too long to be jitter.
func (c congestion) persists() bool { return c.lasted >= persistentAfter }

// noteCongestion accounts for the time since the last update.
func (w *Window) noteCongestion(now consensus.Instant) {
	c := &w.congestion
	elapsed := time.Duration(now - w.now)
	if w.waiting || w.isNearlyLate(now) {
		// Without a ceiling, a long overload would count as congestion long after its end.
		c.lasted = min(c.lasted+elapsed, 2*persistentAfter)
	} else {
		c.lasted -= breakWeight * min(elapsed, c.lasted/breakWeight)
	}
}

// isNearlyLate compares the oldest frame with the timeout of the callers that have given up
// recently.
func (w *Window) isNearlyLate(now consensus.Instant) bool {
	o := &w.overload
	if o.waited == 0 || w.held == 0 || now > max(o.until, o.wastedAt).Add(shedTimeMin) {
		return false
	}
	return time.Duration(now-w.frames[w.head].at) > scaled(o.waited, nearlyLateShare)
}
