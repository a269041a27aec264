package shipment

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// A snapshot competes with the log for disks, links and CPUs. By default it therefore has one of
// two rates: [RateLimited] while writes wait for their commit, and no limit otherwise. Each wait
// earns the log a limit that lasts holdRatio times as long. So the limit is permanent once writes
// wait for a tenth of the time, whether there are many of them or a snapshot delays a few.
//
// There is deliberately no rate in between. Finding one means pausing the snapshots to compare the
// log's throughput, which blocks a WriteTo that holds a lock, and mistakes bursts for harm.

const (
	// RateLimited is the rate of snapshots while writes wait, in bytes per second. It sends 2 GB in
	// a minute, and leaves most of a disk to the log.
	RateLimited = 32 << 20

	// holdRatio is how many times longer than a wait the limit lasts. holdMax bounds that time, so
	// that the limit ends soon after the writes do.
	holdRatio = 10
	holdMax   = 500 * time.Millisecond

	// stepTime is about how long a worker waits for one [Throttle.StepBytes].
	stepTime     = time.Millisecond
	stepBytesMin = 1 << 10
)

// Flow is a kind of work on snapshots. Each kind has the whole rate of a [Pace], because the same
// bytes pass through several.
type Flow uint8

// The flows. All writers share one rate, and so do all senders. Each receiver has its own, since
// the snapshots of a host's groups may come from different leaders.
const (
	Writing Flow = iota
	Sending
	Receiving
)

// Pace limits the rate of snapshots while writes wait for the log. The groups of a host share one.
// It starts no goroutine and reads no clock.
//
// Owner: none. mu guards the times, because the groups' rounds, writers, senders and receivers
// run independently of each other.
type Pace struct {
	chunkBytes       int
	writing, sending *rate.Limiter

	mu           sync.Mutex
	limitedUntil time.Time
	delayedUntil [Receiving + 1]time.Time // end of the newest wait of each flow
}

// NewPace returns a pace for workers that move up to chunkBytes at a time.
func NewPace(chunkBytes int) *Pace {
	return &Pace{
		chunkBytes: chunkBytes,
		writing:    NewLimit(RateLimited, chunkBytes),
		sending:    NewLimit(RateLimited, chunkBytes),
	}
}

// NewLimit returns a limit in bytes per second, or nil unless that is above 0. Its burst makes up
// for late timers.
func NewLimit(bytesPerSecond, chunkBytes int) *rate.Limiter {
	if bytesPerSecond <= 0 {
		return nil
	}
	return rate.NewLimiter(rate.Limit(bytesPerSecond), max(chunkBytes, bytesPerSecond/20))
}

// Waited records that a log has had uncommitted entries for some more time, up to now.
func (p *Pace) Waited(now time.Time, d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	left := max(0, p.limitedUntil.Sub(now))
	p.limitedUntil = now.Add(min(left+holdRatio*d, holdMax))
}

// Rate returns the current limit in bytes per second, 0 for none.
func (p *Pace) Rate(now time.Time) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Before(p.limitedUntil) {
		return RateLimited
	}
	return 0
}

// Delays reports whether the limit has just made a worker of a flow wait.
func (p *Pace) Delays(f Flow, now time.Time) bool {
	const recently = 100 * time.Millisecond // longer than the work between two waits
	p.mu.Lock()
	defer p.mu.Unlock()
	return now.Before(p.delayedUntil[min(f, Receiving)].Add(recently))
}

func (p *Pace) noteDelayed(f Flow, until time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delayedUntil[f] = until
}

// Throttle returns a throttle for one worker.
func (p *Pace) Throttle(f Flow) Throttle {
	switch f {
	case Writing:
		return Throttle{limit: p.writing, pace: p, flow: Writing}
	case Sending:
		return Throttle{limit: p.sending, pace: p, flow: Sending}
	}
	return Throttle{limit: NewLimit(RateLimited, p.chunkBytes), pace: p, flow: Receiving}
}

// Throttle holds one writer, sender or receiver to a rate that it may share with others: a fixed
// one, or that of a [Pace]. The zero Throttle has no limit.
//
// Owner: its worker.
type Throttle struct {
	limit *rate.Limiter
	pace  *Pace // says when limit applies; nil for always
	flow  Flow  // of pace

	reserved int       // bytes that the limit has granted
	allowed  time.Time // when they may be moved
}

// Fixed returns a throttle for one of the workers that share a limit. Nil means no limit.
func Fixed(limit *rate.Limiter) Throttle { return Throttle{limit: limit} }

// StepBytes returns how many bytes, up to most, a worker should move at a time to keep each of its
// waits short.
func (t *Throttle) StepBytes(most int) int {
	if t.limit == nil {
		return most
	}
	return int(min(float64(most), max(stepBytesMin, float64(t.limit.Limit())*stepTime.Seconds())))
}

// Wait returns 0 if the worker may move the given number of bytes now. Otherwise it returns when to
// ask again.
func (t *Throttle) Wait(now time.Time, bytes int) time.Duration {
	if t.limit == nil || (t.pace != nil && t.pace.Rate(now) == 0) {
		t.reserved = 0
		return 0
	}
	for t.reserved < bytes {
		n := min(bytes-t.reserved, t.limit.Burst())
		t.allowed = now.Add(t.limit.ReserveN(now, n).DelayFrom(now))
		t.reserved += n
	}
	if wait := t.allowed.Sub(now); wait > 0 {
		if t.pace != nil {
			t.pace.noteDelayed(t.flow, t.allowed)
		}
		return wait
	}
	t.reserved -= bytes
	return 0
}
