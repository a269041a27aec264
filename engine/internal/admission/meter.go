package admission

import (
	"time"

	"github.com/millrace/millrace/engine/consensus"
)

// meter measures the capacity: the bytes that are applied per second of work, in intervals with a backlog.
type meter struct {
	// The current interval began at since, not counting the time without work. pausedAt is the newest completion.
	since, pausedAt consensus.Instant
	bytes           int
	backlogged      bool
	// hadSlack is set once a frame of this interval has met no queue. The slowest stage may then have
	// been idle, so the interval's rate is only a lower bound.
	hadSlack bool
	// saturatedRate is that of the last interval, or 0 if it had slack.
	saturatedRate float64
	// carried is a rate that the pipeline is known to carry. It falls only after two saturated intervals,
	// since one may contain a stall. If it fell with the admitted load, refusals would prove themselves.
	carried float64
	// path is the time of a commit at the end of the last interval.
	path time.Duration
	// rates are those of the last two intervals; 0 for one without a backlog, which shows only the demand.
	rates [2]float64
	// capacity is the higher rate of the newest two intervals with a backlog, 0 for none. It outlasts the backlog.
	capacity float64
	// best is the interval with the highest rate in the last forgetAfter or so, with or without a backlog.
	best sample
}

// sample is the rate of an interval, its end, and the time of a commit then.
type sample struct {
	rate float64
	at   consensus.Instant
	path time.Duration
}

// resume is called when work begins after a pause.
func (m *meter) resume(now consensus.Instant) {
	m.since += now - m.pausedAt
	m.pausedAt = now
}

// add counts an applied frame. backlogged says that it, or other proposals, had to wait.
func (m *meter) add(bytes int, backlogged bool) {
	m.bytes += bytes
	m.backlogged = m.backlogged || backlogged
}

func (m *meter) noteRate(rate float64) {
	before := m.saturatedRate
	switch m.saturatedRate = rate; {
	case m.hadSlack:
		m.saturatedRate, m.hadSlack = 0, false
	case before > 0:
		m.carried = before
	}
	m.carried = max(m.carried, rate)
}

// measure ends the interval once it is long enough. It is called when frames were applied.
func (m *meter) measure(now consensus.Instant, interval, path time.Duration) {
	m.pausedAt = now
	took := time.Duration(now - m.since)
	if took < interval {
		return
	}
	rate := float64(m.bytes) / took.Seconds()
	if rate > m.best.rate || now > m.best.at.Add(forgetAfter) {
		m.best = sample{rate: rate, at: now, path: path}
	}
	m.noteRate(rate)
	m.path = path
	m.rates = [2]float64{m.rates[1], 0}
	if m.backlogged {
		m.rates[1] = rate
	}
	if m.rates[0] > 0 && m.rates[1] > 0 {
		m.capacity = max(m.rates[0], m.rates[1]) // one interval may contain a stall
	}
	m.since, m.bytes, m.backlogged = now, 0, false
}
