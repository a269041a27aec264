package calls

import (
	"context"
	"sync/atomic"
)

// Limit counts the calls in progress. Its zero value admits all calls, and counts none.
//
// Owner: shared by all callers. Max must not change after the first call.
type Limit struct {
	Max int

	// Invariant: running <= Max.
	running atomic.Int64
	refused atomic.Uint64
}

// Permit is held by an admitted call, which must release it once.
type Permit struct {
	// running is nil if the call is not counted.
	running *atomic.Int64
}

// Acquire admits a call unless the limit is reached. It never waits or allocates.
func (l *Limit) Acquire(ctx context.Context) (p Permit, ok bool) {
	if l.Max == 0 || ctx.Value(exemptKey{}) != nil {
		return Permit{}, true
	}
	// Adding first and subtracting after a refusal would let refused calls keep others out.
	for n := l.running.Load(); n < int64(l.Max); n = l.running.Load() {
		if l.running.CompareAndSwap(n, n+1) {
			return Permit{&l.running}, true
		}
	}
	l.refused.Add(1)
	return Permit{}, false
}

// Release ends the call.
func (p Permit) Release() {
	if p.running != nil {
		p.running.Add(-1)
	}
}

// Refused returns the number of calls that were not admitted.
func (l *Limit) Refused() uint64 { return l.refused.Load() }

type exemptKey struct{}

// Exempt returns a context whose calls are neither counted nor refused. It is for health checks,
// administration, and the steps of a call that already has a [Permit].
func Exempt(ctx context.Context) context.Context {
	return context.WithValue(ctx, exemptKey{}, true)
}
