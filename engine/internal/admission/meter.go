package admission

import (
	"time"

	"github.com/millrace/millrace/engine/consensus"
)

// meter measures the capacity: the bytes that are applied per second of work, in intervals with a
// backlog.
type meter struct {
	// since is the start of the current interval, moved forward by the time without work. pausedAt
	// is when a frame was last completed.
	since, pausedAt consensus.Instant
	// bytes counts the bytes applied in this interval.
	bytes int
	// backlogged is set once a frame of this interval, or another proposal, has had to wait.
	backlogged bool
	// hadSlack is set once a frame of this interval has met no queue. The slowest stage may then
	// have been idle, so the interval's rate is only a lower bound.
	hadSlack bool
	// saturatedRate is the rate of the last interval, or 0 if it had slack.
	saturatedRate float64
	// carried is a rate that the pipeline is known to carry. It falls only after two saturated
	// intervals, since one may contain a stall. If it fell with the admitted load, refusals would
	// prove themselves.
	carried float64
	// commitTime is [baseline.toCommit] at the end of the last interval.
	commitTime time.Duration
	// rates has the rates of the last two intervals. It has 0 for one without a backlog, which
	// shows only the demand.
	rates [2]float64
	// capacity is the higher rate of the newest two intervals with a backlog, 0 for none. It
	// outlasts the backlog.
	capacity float64
	// best is the interval with the highest rate in the last forgetAfter or so, with or without a
	// backlog.
	best sample
}

// sample is the rate of an interval, its end, and the time of a commit then.
type sample struct {
	rate       float64
	at         consensus.Instant
	commitTime time.Duration
}

// resume is called when work begins after a pause, which must not lower the measured rate.
func (m *meter) resume(now consensus.Instant) {
	m.since += now - m.pausedAt
	m.pausedAt = now
}

// noteRate updates carried with the rate of the interval that has just ended.
func (m *meter) noteRate(rate float64) {
	if m.hadSlack {
		m.saturatedRate = 0
		m.hadSlack = false
	} else {
		if m.saturatedRate > 0 {
			// This is the second saturated interval in a row, so carried may fall to the higher of
			// their rates.
			m.carried = m.saturatedRate
		}
		m.saturatedRate = rate
	}
	m.carried = max(m.carried, rate)
}

// measure ends the interval once it is long enough. It is called when frames were applied.
func (m *meter) measure(now consensus.Instant, interval, commitTime time.Duration) {
	m.pausedAt = now
	took := time.Duration(now - m.since)
	if took < interval {
		return
	}
	rate := float64(m.bytes) / took.Seconds()
	if rate > m.best.rate || now > m.best.at.Add(forgetAfter) {
		m.best = sample{rate: rate, at: now, commitTime: commitTime}
	}
	m.noteRate(rate)
	m.commitTime = commitTime
	m.rates = [2]float64{m.rates[1], 0}
	if m.backlogged {
		m.rates[1] = rate
	}
	if m.rates[0] > 0 && m.rates[1] > 0 {
		m.capacity = max(m.rates[0], m.rates[1]) // one interval may contain a stall
	}
	m.since = now
	m.bytes = 0
	m.backlogged = false
}
