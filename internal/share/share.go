package share

import (
	"math"
	"sync/atomic"
)

// stepMax is the largest step in bytes, and stepsMin the number of steps in a small limit.
const (
	stepMax  = 64 << 10
	stepsMin = 64
)

// Limit is what all groups together may hold.
//
// Owner: none; its only variable field is atomic.
type Limit struct {
	max, step int64
	held      atomic.Int64 // whole steps
}

// NewLimit returns a limit of max bytes.
func NewLimit(max int) *Limit {
	return &Limit{max: int64(max), step: min(stepMax, int64(max)/stepsMin+1)}
}

// NewSum returns a Limit that only adds up its parts, in units of step bytes.
func NewSum(step int) *Limit { return &Limit{max: math.MaxInt, step: int64(step)} }

// Held returns the bytes that the groups hold, each rounded to steps. It is 0 if they hold nothing.
func (l *Limit) Held() int { return int(l.held.Load()) }

// Part is what one group holds of a [Limit]. A nil Part belongs to a group that has its limit for
// itself.
//
// Owner: none; its variable fields are atomic, since a queue is often filled and emptied by
// different goroutines.
//
// Invariant: when no call of Add runs, counted differs from bytes by less than a step, and is 0 if
// bytes is.
type Part struct {
	limit          *Limit
	bytes, counted atomic.Int64 // counted is included in the limit's held
	_              [40]byte     // the parts of a group change on different processors
}

// Part returns the part of a group that holds nothing. A nil Limit has nil Parts.
func (l *Limit) Part() *Part {
	if l == nil {
		return nil
	}
	return &Part{limit: l}
}

// Max returns how many bytes the group may hold now. It returns whole for a nil Part.
func (p *Part) Max(whole int) int {
	if p == nil {
		return whole
	}
	return int(max(p.limit.step, p.limit.max-p.limit.held.Load()))
}

// Held returns the bytes that the group holds, and 0 for a nil Part.
func (p *Part) Held() int {
	if p == nil {
		return 0
	}
	return int(p.bytes.Load())
}

// Others returns the bytes that the other groups hold, each rounded to steps, and 0 for a nil Part.
func (p *Part) Others() int {
	if p == nil {
		return 0
	}
	return int(p.limit.held.Load() - p.counted.Load())
}

// Add changes the number of bytes that the group holds. For a nil Part it does nothing.
func (p *Part) Add(bytes int) {
	if p != nil && bytes != 0 {
		p.bytes.Add(int64(bytes))
		p.count()
	}
}

// count reports the part's size to the limit once it has changed by a step.
func (p *Part) count() {
	step := p.limit.step
	for {
		counted := p.counted.Load()
		bytes := p.bytes.Load()
		if diff := bytes - counted; -step < diff && diff < step {
			return
		}
		if now := bytes / step * step; p.counted.CompareAndSwap(counted, now) {
			p.limit.held.Add(now - counted)
		}
	}
}
