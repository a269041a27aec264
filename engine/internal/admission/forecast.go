package admission

import (
	"time"

	"github.com/millrace/millrace/engine/consensus"
)

const (
	// overloadTargets is for how many target times the leader counts as overloaded after a caller has missed
	// its deadline, or was refused.
	overloadTargets = 5
	// margin lengthens a forecast. A write that is admitted and then late wastes capacity, while under overload
	// another one can take the place of one that is refused.
	margin = 1.5
)

// meter measures the capacity: the bytes that are applied per second of work, in intervals with a backlog.
type meter struct {
	// The current interval began at since, not counting the time without work. pausedAt is the newest completion.
	since, pausedAt consensus.Instant
	bytes           int
	backlogged      bool
	// rates are those of the last two intervals; 0 for one without a backlog, which shows only the demand.
	rates [2]float64
	// capacity is the newest rate that two such intervals have shown, 0 for none. It outlasts the backlog.
	capacity float64
	// overloadedUntil is 0 if no caller has missed a deadline.
	overloadedUntil consensus.Instant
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

// measure ends the interval once it is long enough. It is called when frames were applied.
func (m *meter) measure(now consensus.Instant, interval time.Duration) {
	m.pausedAt = now
	took := time.Duration(now - m.since)
	if took < interval {
		return
	}
	m.rates = [2]float64{m.rates[1], 0}
	if m.backlogged {
		m.rates[1] = float64(m.bytes) / took.Seconds()
	}
	if m.rates[0] > 0 && m.rates[1] > 0 {
		m.capacity = max(m.rates[0], m.rates[1]) // one interval may contain a stall
	}
	m.since, m.bytes, m.backlogged = now, 0, false
}

// timeFor returns how much of a frame's latency is due to its size, and whether that is known.
func (m *meter) timeFor(bytes int, latency time.Duration) (time.Duration, bool) {
	if m.capacity == 0 {
		return 0, bytes <= startBytesMin/portions/portions
	}
	return time.Duration(min(float64(bytes)/m.capacity, latency.Seconds()) * float64(time.Second)), true
}

// endOverload is called when the pipeline has been idle. Otherwise refusals could prolong an overload that has ended.
func (m *meter) endOverload() { m.rates, m.overloadedUntil = [2]float64{}, 0 }

// NoteMiss records that a caller has missed its deadline, or was refused because it would.
func (w *Window) NoteMiss() { w.meter.overloadedUntil = w.now.Add(overloadTargets * w.target()) }

// Overloaded reports whether there is a standing overload: a backlog that has lasted, and that makes callers late.
func (w *Window) Overloaded() bool {
	m := &w.meter
	return w.now < m.overloadedUntil && m.rates[0] > 0 && m.rates[1] > 0
}

// Forecast returns a function that tells how long a write will take if so many bytes are admitted before it,
// or 0 if it would meet no backlog. The function may be called from any goroutine. It is nil unless there is
// a standing overload.
func (w *Window) Forecast() func(ahead int) time.Duration {
	if !w.Overloaded() {
		return nil
	}
	rate, held, unhindered := w.meter.capacity, w.held, w.latency()+w.noise()
	return func(ahead int) time.Duration {
		seconds := min(float64(held+ahead)/rate, time.Hour.Seconds())
		if seconds < unhindered.Seconds() {
			return 0
		}
		return time.Duration(margin * seconds * float64(time.Second))
	}
}
