package admission

import (
	"cmp"
	"time"

	"github.com/millrace/millrace/engine/consensus"
)

// The shortest round trip is taken from the last two periods. Each has at least this length and
// this many heartbeats.
const (
	tripPeriod  = 500 * time.Millisecond
	tripSamples = 4
)

// usual smooths the two times of a [baseline], for decisions that one slow commit must not
// overturn.
type usual struct {
	// commit is the mean time from an append to its commit.
	commit time.Duration
	// trip and tripBefore are the shortest round trips of this period and the one before. With the
	// mean, busy processors would look like a long link.
	trip, tripBefore time.Duration
	// samples counts the heartbeats of this period, which lasts at least until periodEnd.
	samples   int
	periodEnd consensus.Instant
}

func (u *usual) noteCommit(took time.Duration) {
	// A much faster commit replaces the mean at once, while a slow one counts as at most twice the
	// mean. So one stall hardly moves it.
	if u.commit == 0 || took < u.commit/4 {
		u.commit = took
	}
	u.commit += (min(took, 2*u.commit) - u.commit) / 8
}

func (u *usual) noteTrip(d time.Duration, now consensus.Instant) {
	if u.samples == 0 || (u.samples >= tripSamples && now >= u.periodEnd) {
		u.tripBefore = cmp.Or(u.trip, d)
		u.trip = d
		u.samples = 0
		u.periodEnd = now.Add(tripPeriod)
	}
	u.trip = min(u.trip, d)
	u.samples++
}

// UsualTimes divides the usual time of a commit into the round trip to a quorum and the rest, which
// is mostly a sync. Each is 0 until it is known.
func (w *Window) UsualTimes() (trip, sync time.Duration) {
	trip = min(w.usual.trip, w.usual.tripBefore)
	return trip, max(0, w.usual.commit-trip)
}
