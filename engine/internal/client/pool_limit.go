package client

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine/internal/admission"
	"github.com/millrace/millrace/engine/internal/replica"
)

const (
	// poolCallsMin is how many calls a pool lets run in any case. It is a fifth of the
	// default SessionsMax, less the group's clock. Programs rely on that many.
	poolCallsMin = 819
	// poolGrowthMax bounds how far a limit is extrapolated from the calls that have succeeded.
	poolGrowthMax = 8
	// poolTookCalls is the number of faster calls over which [callLimit.took] decays.
	poolTookCalls = 64
	// poolLateSlack is how late a call must be to lower the limit. Apply answers up to 100 ms of
	// calls together, so some are late at any limit that keeps it busy. It is the rest of what
	// an admission window holds; beyond that, other writers queue behind the pool.
	poolLateSlack = admission.QueueTime - replica.PoolQueueTime
	// poolResultCalls is the number of calls over which the size of results is averaged. The mean
	// settles within one round of poolCallsMin calls.
	poolResultCalls = poolCallsMin / 4
	// poolRefusalTimeouts is how long a refusal counts as a sign of overload, in timeouts of its
	// call.
	poolRefusalTimeouts = 4
	// poolProbeGap is the shortest time between two requests of [Pool.probeBaseline].
	poolProbeGap = time.Second
)

// callLimit bounds the running calls of a pool. No fixed number would do. A high latency needs many
// thousands. But with a slow state machine as many would crowd out all other writers, and would
// each time out and retry, since an attempt lasts only for ForwardTimeout.
//
// So the limit follows Little's law: it is the number of calls that complete within the baseline
// latency and a short queue. The replica measures that latency, since it can tell a higher one from
// a backlog.
//
// Owner: the holder of [Pool].mu.
type callLimit struct {
	// calls is the limit, and floor its lowest value. The capacity of the sessions is the ceiling.
	//
	// Invariant: calls >= floor.
	calls, floor int
	// tookNanos holds [callLimit.took]. It is atomic, so that thousands of waiting calls can read
	// it without the lock.
	tookNanos atomic.Int64
	// refusedNanos is the longest timeout of the calls that were refused since a call last found no
	// other waiting, or since [callLimit.expireRefusals] cleared it.
	refusedNanos atomic.Int64
	// unrefusedAt is when a call last began to wait while refusedNanos was 0.
	unrefusedAt time.Time
	// resultBytes is about the mean size of the recent results.
	resultBytes int
}

// took returns about the longest time of the recent successful calls.
func (l *callLimit) took() time.Duration { return time.Duration(l.tookNanos.Load()) }

// callTime describes a call that has ended.
type callTime struct {
	// done is the number of calls that succeeded while it ran, including itself.
	done      int
	took      time.Duration
	succeeded bool
	// tookBefore is [callLimit.took] at its start.
	tookBefore time.Duration
	// timeout is the time that its caller gave it, or 0 for no limit.
	timeout time.Duration
}

// note adapts the limit to a call that has ended. lateAfter is the time that a call should take at
// most: the baseline latency and a short queue.
func (l *callLimit) note(c callTime, lateAfter time.Duration) {
	// Answers come in batches. A call that starts during one counts the rest of it, although that
	// work was done earlier.
	elapsed := max(1, c.took, c.tookBefore)
	// By Little's law, this many running calls would each take lateAfter.
	fits := int(float64(c.done) * min(poolGrowthMax, float64(lateAfter)/float64(elapsed)))
	// No more slack than the baseline latency, since a short one refills the state machine at once.
	slack := min(poolLateSlack, max(0, lateAfter-replica.PoolQueueTime))
	if c.timeout > 0 {
		// A call that has waited may begin with only half of its time, and must still end within
		// it.
		slack = min(slack, max(0, c.timeout/2-lateAfter-poolLateSlack))
	}
	switch {
	case c.took > lateAfter+slack:
		// One step for each call, so that a single delayed one does not throttle the others.
		l.calls = max(l.floor, min(l.calls, max(fits, l.calls-1-l.calls/poolTookCalls)))
	case c.succeeded: // a quick refusal proves no capacity
		l.calls = max(l.calls, fits)
	}
	if c.succeeded {
		took := l.took()
		// The time rises at once and falls slowly, since waiting calls must keep enough for a slow
		// write.
		l.tookNanos.Store(int64(max(c.took, took-(took-c.took)/poolTookCalls)))
	}
}

// fitResults lowers the limit if results are large. After a pause, the leader answers all running
// calls at once, and drops the results that don't fit in its send queue for this node.
func (l *callLimit) fitResults(resultBytes, forwardBytesMax int) {
	l.resultBytes += (resultBytes - l.resultBytes) / poolResultCalls
	// This is about the size of that queue with the default settings.
	queueBytes := 3 * int64(forwardBytesMax)
	fits := queueBytes / int64(max(1, l.resultBytes))
	l.calls = max(l.floor, int(min(int64(l.calls), fits)))
}

// timeForWrite returns the time that a waiting call must keep for its write, if it came with a
// timeout. A write that began later would probably take effect after its caller had given up.
func (l *callLimit) timeForWrite(timeout time.Duration) time.Duration {
	took := l.took()
	// Under overload each call starts at its last moment, and the late ones never raise took. So
	// keep time for a pause. Without overload, that would refuse calls that could succeed.
	// The refusal of a much less patient call shows no overload for this one.
	margin := timeout / 8
	if time.Duration(l.refusedNanos.Load()) < timeout/2 {
		margin = min(margin, replica.PoolQueueTime)
	}
	// Pool.Do promises that a call may wait for half of its time.
	return min(timeout/2, took+max(took/4, margin))
}

// noteRefusal records that a call has waited too long. It needs no lock: if concurrent calls lose
// an update, the next refusal repeats it.
func (l *callLimit) noteRefusal(timeout time.Duration) {
	l.refusedNanos.Store(max(l.refusedNanos.Load(), int64(timeout)))
}

// expireRefusals forgets old refusals when a call begins to wait. The larger margin that they cause
// refuses further calls, and so would sustain itself for ever. Real overload soon renews it.
func (l *callLimit) expireRefusals(now time.Time) {
	if longest := time.Duration(l.refusedNanos.Load()); longest == 0 {
		l.unrefusedAt = now
	} else if now.Sub(l.unrefusedAt)/poolRefusalTimeouts > longest {
		l.refusedNanos.Store(0)
	}
}

// probeBaseline sends a ReadIndex request, from whose duration a follower learns its baseline
// latency. A leader knows that from its heartbeats. The lock must be held.
func (p *Pool) probeBaseline() {
	if p.srv.Status().Leader.ID == p.srv.Config.Node {
		return
	}
	if p.probing || time.Since(p.probedAt) < poolProbeGap || p.closeCtx.Err() != nil {
		return
	}
	p.probing = true
	p.users++
	// Goroutine: waits for the response; ends at the latest with the node, or in Close, which
	// awaits it.
	go func() {
		_, _ = p.srv.ReadIndex(p.closeCtx) // after an error, the former measurement stays
		p.mu.Lock()
		defer p.mu.Unlock()
		p.probing = false
		p.probedAt = time.Now()
		p.dropUser()
	}()
}

// ResultBytes returns the size of results by which the pool limits its calls.
func (p *Pool) ResultBytes() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.limit.resultBytes
}
