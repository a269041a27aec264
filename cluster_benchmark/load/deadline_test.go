package load

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/pause"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/pipeline"
)

// scripted is a server whose calls a test defines.
type scripted struct {
	*server
	call func(s *server, ctx context.Context, data []byte) (contract.Result, error)
}

func (s scripted) Proposer() (Proposer, error) { return s, s.noProposer }

func (s scripted) Propose(ctx context.Context, data []byte) (contract.Result, error) {
	return s.call(s.server, ctx, data)
}

// startTimed starts 1,000 writes a second from only two clients, for 2 s after a warm-up of 1 s.
func startTimed(source Source, attempts int, p pause.Timer) *Run {
	return start(Config{
		Clients: 2, Inflight: 1, Batch: 1, Payload: 16, Rate: 1000, Arrivals: setting.ArrivalsConstant,
		Deadline: 100 * time.Millisecond, Attempts: attempts, Warmup: time.Second, Duration: 2 * time.Second,
	}, source, func() pause.Timer { return p })
}

func answerAfter(d time.Duration) func(*server, context.Context, []byte) (contract.Result, error) {
	return func(s *server, _ context.Context, data []byte) (contract.Result, error) {
		pass(d)
		return s.apply(data, nil), nil
	}
}

func refuseAtOnce(*server, context.Context, []byte) (contract.Result, error) {
	return contract.Result{}, contract.ErrBusy
}

func refuseAtDeadline(_ *server, ctx context.Context, _ []byte) (contract.Result, error) {
	<-ctx.Done()
	return contract.Result{}, pipeline.EndedWaiting(ctx, "room")
}

func applyAndTimeOut(s *server, ctx context.Context, data []byte) (contract.Result, error) {
	s.apply(data, nil)
	<-ctx.Done()
	return contract.Result{}, &contract.UnknownError{Cause: ctx.Err()}
}

func TestOutcomesWithADeadline(t *testing.T) {
	type call = func(*server, context.Context, []byte) (contract.Result, error)
	// inTurn makes a call for each attempt. The attempts of a write share its payload.
	inTurn := func(calls ...call) call {
		made := map[*byte]int{}
		return func(s *server, ctx context.Context, data []byte) (contract.Result, error) {
			s.mu.Lock()
			n := made[&data[0]]
			made[&data[0]]++
			s.mu.Unlock()
			return calls[n](s, ctx, data)
		}
	}
	const ms = time.Millisecond
	for _, c := range []struct {
		name                           string
		attempts                       int
		call                           call
		answered, refused, late, calls uint64
		took                           time.Duration // until the answer or the refusal
	}{
		{"in time, 50 at once", 3, answerAfter(50 * ms), 2000, 0, 0, 2000, 50 * ms},
		{"success after the deadline", 1, answerAfter(150 * ms), 0, 0, 2000, 2000, 0},
		{"unknown", 1, applyAndTimeOut, 0, 0, 2000, 2000, 0},
		{"refused at the deadline", 1, refuseAtDeadline, 0, 2000, 0, 2000, 100 * ms},
		{"refused three times", 3, refuseAtOnce, 0, 2000, 0, 6000, 2 * retryPause},
		{"unknown, then refused", 2, inTurn(applyAndTimeOut, refuseAtOnce), 0, 0, 2000, 4000, 0},
		{"each attempt has its own deadline", 3, inTurn(applyAndTimeOut, answerAfter(90*ms)), 2000, 0, 0, 4000, 190*ms + retryPause},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := scripted{newServer(2, 16, nil), c.call}
				m := s.check(t, startTimed(s, c.attempts, pause.Coarse{}))
				o := m.Overload
				if o.Offered != 2000 || o.Answered != c.answered || o.Refused != c.refused || o.Late != c.late || o.Calls != c.calls {
					t.Errorf("%+v, want 2000 offered, %d answered, %d refused, %d late, %d calls", o, c.answered, c.refused, c.late, c.calls)
				}
				if m.Ops != c.answered || uint64(m.Latency.TotalCount()) != c.answered || m.Errors != 0 || m.FirstError != nil || m.Generator.Behind {
					t.Errorf("%d ops, %d latencies, %d errors (%v), %+v", m.Ops, m.Latency.TotalCount(), m.Errors, m.FirstError, m.Generator)
				}
				if took := max(time.Duration(m.Latency.Max()), result.Seconds(o.RefusedAfter.Max/1e6)); !about(took, c.took) {
					t.Errorf("took %v, want %v", took, c.took)
				}
				var sum result.Interval
				for _, p := range m.Series {
					sum.Offered, sum.Ops, sum.Refused, sum.Late = sum.Offered+p.Offered, sum.Ops+p.Ops, sum.Refused+p.Refused, sum.Late+p.Late
				}
				if want := (result.Interval{Offered: 2000, Ops: c.answered, Refused: c.refused, Late: c.late}); sum != want {
					t.Errorf("the series adds up to %+v, want %+v", sum, want)
				}
			})
		})
	}
}

func TestRefusedWriteThatIsAppliedFailsTheCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := scripted{newServer(2, 16, nil), func(s *server, ctx context.Context, data []byte) (contract.Result, error) {
			s.apply(data, nil)
			return refuseAtDeadline(s, ctx, data)
		}}
		r := startTimed(s, 1, pause.Coarse{})
		r.Drain(t.Context())
		v := safety.Check(r.Measurement().Books, []*safety.Machine{s.machine}, nil)
		if !strings.Contains(fmt.Sprint(v.Reasons), "was refused and is applied") {
			t.Errorf("%+v", v)
		}
	})
}

// TestDeadlineCountsFromTheDueTime: a late generator shortens the time that is left, and is
// reported.
func TestDeadlineCountsFromTheDueTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := scripted{newServer(2, 16, nil), refuseAtDeadline}
		m := s.check(t, startTimed(s, 1, oversleeper{func() time.Duration { return 200 * time.Millisecond }}))
		if g := m.Generator; !g.Behind || g.Offered != 2000 || g.Unissued < 1000 || !about(result.Seconds(m.Overload.RefusedAfter.Max/1e6), 100*time.Millisecond) {
			t.Errorf("%+v, %+v", g, m.Overload)
		}
	})
}

func TestCallersWithoutAProposer(t *testing.T) {
	for _, c := range []struct {
		err     error
		refused uint64
	}{{errors.New("nobody leads"), 2000}, {ErrGone, 0}} {
		synctest.Test(t, func(t *testing.T) {
			s := scripted{newServer(2, 16, nil), nil}
			s.noProposer = c.err
			if o := s.check(t, startTimed(s, 1, pause.Coarse{})).Overload; o.Refused != c.refused || o.Offered != c.refused || o.Calls != 0 {
				t.Errorf("%v: %+v, want %d refused and no calls", c.err, o, c.refused)
			}
		})
	}
}

func TestStopEndsCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := scripted{newServer(2, 16, nil), applyAndTimeOut}
		r := startTimed(s, 100, pause.Coarse{})
		pass(1500 * time.Millisecond)
		r.Stop()
		if m := s.check(t, r); m.Duration != 500*time.Millisecond || r.Elapsed() > 1600*time.Millisecond {
			t.Errorf("measured %v, drained after %v", m.Duration, r.Elapsed())
		}
	})
}

// TestCallersDoNotWaitForTheOneThatCounts: that caller may lose its processor for a long time.
func TestCallersDoNotWaitForTheOneThatCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := scripted{newServer(2, 16, nil), answerAfter(time.Millisecond)}
		r := startTimed(s, 1, pause.Coarse{})
		r.callers.counting.Lock()
		pass(2500 * time.Millisecond)
		r.callers.counting.Unlock()
		m := s.check(t, r)
		if m.Ops != 2000 || m.Generator.Behind || !about(time.Duration(m.Latency.Max()), time.Millisecond) {
			t.Errorf("%d answered within %v, %+v", m.Ops, time.Duration(m.Latency.Max()), m.Generator)
		}
	})
}
