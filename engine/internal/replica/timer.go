package replica

import "github.com/millrace/millrace/engine/consensus"

// timer is a deadline that may not be set. The zero value is not set.
type timer struct {
	at  consensus.Instant
	set bool
}

func timerAt(at consensus.Instant) timer { return timer{at: at, set: true} }

// startOnce sets the timer, unless it is set already.
func (t *timer) startOnce(at consensus.Instant) {
	if !t.set {
		*t = timerAt(at)
	}
}

// deadline returns [consensus.Never] if the timer is not set.
func (t timer) deadline() consensus.Instant {
	if !t.set {
		return consensus.Never
	}
	return t.at
}

// upcoming is [timer.deadline] for a timer that stays set after it has expired.
func (t timer) upcoming(now consensus.Instant) consensus.Instant {
	if !t.pending(now) {
		return consensus.Never
	}
	return t.at
}

// pending reports whether the timer is set and has time left.
func (t timer) pending(now consensus.Instant) bool { return t.set && now < t.at }

// expired reports whether the timer is set and has no time left.
func (t timer) expired(now consensus.Instant) bool { return t.set && now >= t.at }
