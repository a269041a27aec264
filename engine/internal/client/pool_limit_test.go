package client

import (
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/replica"
)

func TestCallLimit(t *testing.T) {
	const lateAfter = time.Second
	l := callLimit{calls: 100, floor: 100}
	for _, step := range []struct {
		name        string
		call        callTime
		times, want int
	}{
		{"quick refusals", callTime{done: 100, took: lateAfter / 4}, 100, 100},
		{"a call behind a slow batch", callTime{done: 100, succeeded: true, tookBefore: lateAfter}, 1, 100},
		{"a quick call", callTime{done: 100, took: lateAfter / 4, succeeded: true}, 1, 400},
		{"an instant one", callTime{done: 400, succeeded: true}, 1, 3200},
		{"a light load", callTime{done: 1, took: lateAfter / 4, succeeded: true}, 100, 3200},
		{"one delayed call", callTime{done: 1, took: time.Minute, succeeded: true}, 1, 3149},
		{"a backlog", callTime{done: 3000, took: 2 * lateAfter, succeeded: true}, 100, 1500},
		{"a stall", callTime{done: 1500, took: time.Minute}, 1500, 100},
	} {
		for range step.times {
			l.note(step.call, lateAfter)
		}
		if l.calls != step.want {
			t.Fatalf("after %s: a limit of %d calls, want %d", step.name, l.calls, step.want)
		}
	}
}

func TestWaitingCallKeepsTimeForItsWrite(t *testing.T) {
	const timeout = 8 * time.Second
	for took, want := range map[time.Duration]time.Duration{0: 125 * time.Millisecond, 2 * time.Second: 2500 * time.Millisecond, timeout: timeout / 2} {
		var l callLimit
		l.note(callTime{done: 1, took: took, succeeded: true}, time.Second)
		if got := l.timeForWrite(timeout); got != want {
			t.Errorf("after a write of %v: %v are kept, want %v", took, got, want)
		}
	}
}

func TestOnlyRefusalsOfSimilarCallsShowOverload(t *testing.T) {
	const timeout = 8 * time.Second
	var l callLimit
	for _, step := range []struct{ refused, want time.Duration }{
		{timeout / 40, replica.PoolQueueTime},
		{timeout/2 - 1, replica.PoolQueueTime},
		{timeout / 2, timeout / 8},
		{timeout / 40, timeout / 8},
	} {
		l.noteRefusal(step.refused)
		if got := l.timeForWrite(timeout); got != step.want {
			t.Errorf("after the refusal of a call with %v: %v are kept, want %v", step.refused, got, step.want)
		}
	}
}

func TestLargeResultsLowerTheCallLimit(t *testing.T) {
	const forwardBytesMax = 16 << 20
	for resultBytes, want := range map[int]int{0: 10_000, 4 << 10: 10_000, 48 << 10: 1024, 1 << 20: 100} {
		l := callLimit{calls: 10_000, floor: 100}
		for range poolCallsMin {
			l.fitResults(resultBytes, forwardBytesMax)
		}
		if l.calls < want || l.calls > want+want/25 {
			t.Errorf("results of %d bytes allow %d calls, want %d", resultBytes, l.calls, want)
		}

		// A small result among the large ones must not lift the limit.
		want, l.calls = l.calls, 10_000
		if l.fitResults(0, forwardBytesMax); l.calls > want+want/100 {
			t.Errorf("an empty result after one of %d bytes allows %d calls, want about %d", resultBytes, l.calls, want)
		}
	}
}

func TestFewLargeResultsKeepTheCallLimit(t *testing.T) {
	for _, every := range []int{50, 200, 1000} {
		l := callLimit{calls: 10_000, floor: 100}
		for range 20 {
			l.fitResults(128<<10, 16<<20)
			for range every - 1 {
				l.fitResults(8, 16<<20)
			}
		}
		if l.calls != 10_000 {
			t.Errorf("one large result in %d lowers the limit to %d", every, l.calls)
		}
	}
}

func TestSlightlyLateCallsKeepTheCallLimit(t *testing.T) {
	const ms = time.Millisecond
	// A short ForwardTimeout can make lateAfter less than the queue time, hence the negative path.
	for path, slack := range map[time.Duration]time.Duration{-50 * ms: 0, ms: ms, 30 * ms: 30 * ms, 150 * ms: 75 * ms} {
		l, lateAfter := callLimit{calls: 1000, floor: 100}, path+replica.PoolQueueTime
		if l.note(callTime{done: 500, took: lateAfter + slack, succeeded: true}, lateAfter); l.calls != 1000 {
			t.Errorf("path of %v: a call that is %v late changes the limit to %d", path, slack, l.calls)
		}
		if l.note(callTime{done: 500, took: lateAfter + slack + ms, succeeded: true}, lateAfter); l.calls >= 1000 {
			t.Errorf("path of %v: a call that is %v late does not lower the limit", path, slack+ms)
		}
	}
}

func TestSlackStaysWithinTheDeadline(t *testing.T) {
	const ms = time.Millisecond
	const lateAfter = 70*ms + replica.PoolQueueTime
	for timeout, slack := range map[time.Duration]time.Duration{300 * ms: 0, 600 * ms: 30 * ms, time.Second: 70 * ms} {
		l := callLimit{calls: 1000, floor: 100}
		call := callTime{done: 500, took: lateAfter + slack, succeeded: true, timeout: timeout}
		if l.note(call, lateAfter); l.calls != 1000 {
			t.Errorf("timeout of %v: a call that is %v late changes the limit to %d", timeout, slack, l.calls)
		}
		call.took += ms
		if l.note(call, lateAfter); l.calls >= 1000 {
			t.Errorf("timeout of %v: a call that is %v late does not lower the limit", timeout, slack+ms)
		}
	}
}

func TestRefusalsDoNotSustainTheirMargin(t *testing.T) {
	const timeout = 8 * time.Second
	var l callLimit
	now := time.Now()
	for range 2 {
		l.expireRefusals(now)
		for i, want := range []time.Duration{timeout / 8, timeout / 8, timeout / 8, timeout / 8, replica.PoolQueueTime} {
			now = now.Add(timeout)
			l.noteRefusal(timeout)
			l.expireRefusals(now)
			if got := l.timeForWrite(timeout); got != want {
				t.Errorf("after refusals for %d timeouts: %v are kept, want %v", i+1, got, want)
			}
		}
	}
}
