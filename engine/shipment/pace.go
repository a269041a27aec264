package shipment

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// A snapshot competes with the log for disks, links and CPUs, and a node can't see how much of them is free. So a [Pace] measures
// the effect instead: it pauses all snapshots now and then, and compares the log's throughput in the pause with that before it.
//
//	running --> draining --nothing is in flight--> paused --adapt the rate--> running
//	   '--the log is idle, as it was in the last pause: no limit--> running

const (
	// RateStart is the rate of a [Pace] before its first measurement, and RateMin its lowest, in bytes per second.
	RateStart, RateMin = 32 << 20, 1 << 20
	// LogRatioMax bounds the bytes that the log grows by for each byte of a snapshot, whatever that costs: the log is kept until
	// the snapshot is complete. On a saturated link or disk, it leaves the log six sevenths.
	LogRatioMax = 6

	// lossAimed is the share of its throughput that the log may lose between two pauses. A loss that differs from it by lossSpan
	// doubles or halves the rate. No single measurement does more, because they are noisy.
	lossAimed, lossSpan = 0.125, 0.25
	// entryBytes is added to each entry's size in the throughput, so that small writes count beside large ones.
	entryBytes = 64

	// runFirst is the time before the first pause, and runMin and runMax bound the time between two. Pauses become rarer while
	// the snapshots are slower than their rate and the log does not suffer.
	runFirst, runMin, runMax = 100 * time.Millisecond, 300 * time.Millisecond, 2400 * time.Millisecond
	// drainMax bounds the wait for chunks in flight, whose peer may be dead. The next run is runsPerDrain times as long as that
	// wait, so that a slow peer does not hold up the others.
	drainMax, runsPerDrain = 2 * time.Second, 3
	// A pause lasts pauseMin, and up to pauseMax until the log has had pauseFrames frames.
	pauseMin, pauseMax, pauseFrames = 100 * time.Millisecond, 250 * time.Millisecond, 32
	// pollEvery is how often a worker that waits for a pause or a writer looks again.
	pollEvery = 10 * time.Millisecond
	// staleAfter is how long a rate is remembered while no snapshot uses it.
	staleAfter = 3 * time.Second
)

// Flow is a kind of work on snapshots. Each kind has the whole rate of a [Pace], because the same bytes pass through several.
type Flow uint8

// The flows.
const (
	Writing Flow = iota
	Sending
	Receiving
	flowEnd
)

type pacePhase uint8

const (
	running pacePhase = iota
	draining
	paused
)

// Pace adapts the rate of snapshots to what the log leaves of disks, links and CPUs. The groups of a host share one. It starts no
// goroutine and reads no clock: the calls of its [Throttle]s drive it.
//
// Owner: none. mu guards the fields below it, because writers, senders and receivers run independently of each other.
type Pace struct {
	chunkBytes int
	limits     [flowEnd]*rate.Limiter

	frames, entries, bytes atomic.Int64 // of the log

	mu sync.Mutex
	// rate is in bytes per second, +Inf for no limit. Invariant: at least RateMin.
	rate  float64
	phase pacePhase
	// runBegan and pauseBegan are the starts of the newest run and pause. The run takes runFor, and drains from drainBegan.
	runBegan, pauseBegan logMark
	runFor               time.Duration
	drainBegan           time.Time
	moved                [flowEnd]int64     // bytes since runBegan
	busy                 int                // workers with bytes in flight
	used                 [flowEnd]time.Time // when a worker last asked
	// logIsIdle says that the log was not written in the last pause. Until that is known, the snapshots may be what stops it.
	logIsIdle bool
}

// logMark is how much the log had been written at some time.
type logMark struct {
	at                  time.Time
	frames, bytes, work int64
}

// NewPace returns a pace for workers that usually move chunkBytes at a time.
func NewPace(chunkBytes int) *Pace {
	p := &Pace{chunkBytes: chunkBytes, rate: RateStart}
	for i := range p.limits {
		p.limits[i] = rate.NewLimiter(RateStart, chunkBytes)
	}
	return p
}

// Committed counts a frame of the log. It does not block.
func (p *Pace) Committed(entries, bytes int) {
	p.frames.Add(1)
	p.entries.Add(int64(entries))
	p.bytes.Add(int64(bytes))
}

// Rate returns the newest rate in bytes per second, 0 for no limit.
func (p *Pace) Rate() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if math.IsInf(p.rate, 1) {
		return 0
	}
	return int64(p.rate)
}

// Throttle returns a throttle for one worker.
func (p *Pace) Throttle(f Flow) Throttle {
	return Throttle{limit: p.limits[f], burst: p.chunkBytes, pace: p, flow: f}
}

func (p *Pace) mark(now time.Time) logMark {
	bytes := p.bytes.Load()
	return logMark{at: now, frames: p.frames.Load(), bytes: bytes, work: bytes + entryBytes*p.entries.Load()}
}

// admit reports whether a worker may move so many bytes now, and counts them if so.
func (p *Pace) admit(now time.Time, f Flow, bytes int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	recent := func(at time.Time) bool { return !at.IsZero() && now.Sub(at) <= staleAfter }
	switch {
	case !slices.ContainsFunc(p.used[:], recent):
		p.logIsIdle = false
		p.run(p.mark(now), RateStart, runFirst)
	case !recent(p.used[f]) && p.phase == running: // the rate was not measured with this flow
		p.run(p.mark(now), p.rate, runFirst)
	}
	p.used[f] = now
	p.advance(p.mark(now))
	if p.phase != running {
		return false
	}
	p.moved[f] += int64(bytes)
	return true
}

func (p *Pace) addBusy(workers int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.busy += workers
}

// advance ends the phases that are over.
func (p *Pace) advance(now logMark) {
	if p.phase == running && now.at.Sub(p.runBegan.at) >= p.runFor {
		if now.frames == p.runBegan.frames && p.logIsIdle {
			p.run(now, math.Inf(1), runMin)
			return
		}
		p.phase, p.drainBegan = draining, now.at
	}
	if p.phase == draining && (p.busy == 0 || now.at.Sub(p.drainBegan) >= drainMax) {
		p.phase, p.pauseBegan = paused, now
	}
	if p.phase == paused {
		took, frames := now.at.Sub(p.pauseBegan.at), now.frames-p.pauseBegan.frames
		switch {
		case took < pauseMin:
		case now.frames == p.runBegan.frames:
			p.logIsIdle = true
			p.run(now, math.Inf(1), runMin)
		case took >= pauseMax || frames >= pauseFrames:
			p.adapt(now)
		}
	}
}

// adapt ends a pause, and chooses the rate and the length of the next run.
func (p *Pace) adapt(now logMark) {
	ran, pause := p.pauseBegan.at.Sub(p.runBegan.at), now.at.Sub(p.pauseBegan.at)
	reached := float64(slices.Max(p.moved[:])) / ran.Seconds()
	factor := math.Exp2(min(max((lossAimed-p.loss(now))/lossSpan, -1), 1))
	next, runFor := p.rate, runMin
	switch {
	case reached >= p.rate/2:
		next = factor * p.rate
	case factor < 1: // something else limits the snapshots, so the rate says nothing
		next = factor * reached
	default:
		runFor = min(max(2*p.runFor, runMin), runMax)
	}
	drain := p.pauseBegan.at.Sub(p.drainBegan)
	runFor = max(runFor, runsPerDrain*drain)

	logRate := float64(now.bytes-p.runBegan.bytes) / (ran + pause).Seconds()
	runShare := runFor.Seconds() / (runFor + drain + pause).Seconds()
	p.logIsIdle = now.frames == p.pauseBegan.frames
	p.run(now, max(next, RateMin, logRate/LogRatioMax/runShare), runFor)
}

// loss returns the share of the log's throughput in the pause that it lacked in the run. One frame of the pause may be chance.
func (p *Pace) loss(now logMark) float64 {
	frames := float64(now.frames - p.pauseBegan.frames)
	if frames <= 1 {
		return 0
	}
	inPause := float64(now.work-p.pauseBegan.work) / now.at.Sub(p.pauseBegan.at).Seconds() * (frames - 1) / frames
	inRun := float64(p.pauseBegan.work-p.runBegan.work) / p.pauseBegan.at.Sub(p.runBegan.at).Seconds()
	return 1 - inRun/inPause
}

// run begins a run.
func (p *Pace) run(now logMark, bytesPerSecond float64, length time.Duration) {
	p.phase, p.runBegan, p.runFor, p.rate, p.moved = running, now, length, bytesPerSecond, [flowEnd]int64{}
	limit, burst := rate.Inf, p.chunkBytes
	if !math.IsInf(bytesPerSecond, 1) {
		// The burst makes up for a late timer.
		limit, burst = rate.Limit(bytesPerSecond), max(burst, int(min(bytesPerSecond*pollEvery.Seconds(), 1<<30)))
	}
	for _, l := range p.limits {
		l.SetLimitAt(now.at, limit)
		l.SetBurstAt(now.at, burst)
	}
}

// Throttle holds one writer, sender or receiver to a rate that it shares with others: a fixed one, or that of a [Pace]. The zero
// Throttle has no limit.
//
// Owner: its worker.
type Throttle struct {
	limit *rate.Limiter
	burst int // bytes that limit always grants at once
	pace  *Pace
	flow  Flow

	reserved int       // bytes that the limit has granted
	allowed  time.Time // when they may be moved
	busy     bool
}

// Fixed returns a throttle for one of the workers that share a limit. Nil means no limit.
func Fixed(limit *rate.Limiter) Throttle {
	if limit == nil {
		return Throttle{}
	}
	return Throttle{limit: limit, burst: limit.Burst()}
}

// Wait returns 0 if the worker may move so many bytes now. Otherwise it returns when to ask again.
func (t *Throttle) Wait(now time.Time, bytes int) time.Duration {
	if t.limit == nil {
		return 0
	}
	for t.reserved < bytes {
		n := min(bytes-t.reserved, t.burst)
		t.allowed = now.Add(t.limit.ReserveN(now, n).DelayFrom(now))
		t.reserved += n
	}
	if wait := t.allowed.Sub(now); wait > 0 {
		return wait
	}
	if t.pace != nil && !t.pace.admit(now, t.flow, bytes) {
		return pollEvery
	}
	t.reserved -= bytes
	return 0
}

// SetBusy says whether the worker has bytes in flight, which a pause waits for. A worker that ends must not stay busy.
func (t *Throttle) SetBusy(busy bool) {
	if t.pace == nil || t.busy == busy {
		return
	}
	t.busy = busy
	if busy {
		t.pace.addBusy(1)
	} else {
		t.pace.addBusy(-1)
	}
}
