package measure

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// queueTarget applies writes in order from a queue, and refuses them while that is full.
type queueTarget struct {
	*fakeTarget
	queue chan func()
}

func newQueueTarget(s setting.Scenario, length int) *queueTarget {
	q := &queueTarget{newFakeTarget(0), make(chan func(), length)}
	q.machine = target.NewMachine(s, 0)
	// Goroutine: applies; ended by Close.
	go func() {
		for apply := range q.queue {
			apply()
		}
	}()
	return q
}

func (q *queueTarget) Proposer() (load.Proposer, error) { return q, nil }

func (q *queueTarget) Propose(ctx context.Context, data []byte) (contract.Result, error) {
	data, done := bytes.Clone(data), make(chan codec.LogID, 1)
	select {
	case q.queue <- func() {
		id := codec.LogID{Index: q.machine.Last() + 1}
		_ = q.machine.Apply([]codec.Entry{{ID: id, Data: data}}, nil) // never fails
		done <- id
	}:
	default:
		return contract.Result{}, contract.ErrBusy
	}
	select {
	case id := <-done:
		return contract.Result{LogID: id}, nil
	case <-ctx.Done():
		return contract.Result{}, &contract.UnknownError{Cause: ctx.Err()}
	}
}

func (q *queueTarget) Settle(context.Context) error {
	done := make(chan struct{})
	q.queue <- func() { close(done) }
	<-done
	return nil
}

func (q *queueTarget) Close() error {
	close(q.queue)
	return nil
}

// overload measures a queue in front of a capacity of 100 writes a second, for 20 s after a warm-up
// of 2 s.
func overload(t *testing.T, length int, rate float64, attempts int, event string) (one *result.Result) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		j := job(nil)
		j.Warmup, j.Duration = 2, 20
		s := &j.Scenario
		s.Nodes, s.Rate, s.Capacity, s.Deadline, s.Attempts, s.Event = 1, rate, 100, setting.Seconds(time.Second), attempts, event
		j.Open = func(_ context.Context, s setting.Scenario, _ target.Site) (target.Target, error) {
			return newQueueTarget(s, length), nil
		}
		begun := time.Now()
		var err error
		if one, err = j.Run(t.Context()); err != nil || !one.OK() {
			t.Fatalf("%v, %+v", err, one)
		}
		if took := time.Since(begun); took > 23*time.Second {
			t.Errorf("the run took %v, want that the backlog does not delay its end", took)
		}
	})
	return one
}

const bounded, unbounded = 50, 100_000

func TestOverloadOfABoundedQueue(t *testing.T) {
	one := overload(t, bounded, 1000, 1, "")
	if o := one.Overload; o.Offered != 20_000 || one.PutPerS < 99 || one.PutPerS > 101 || o.Refused < 17_900 || o.Late != 0 || one.Errors != 0 {
		t.Errorf("%v put/s, %+v, want the capacity answered and the rest refused", one.PutPerS, o)
	}
}

// TestCollapseIsAResult: it is valid and safe, although nothing is answered.
func TestCollapseIsAResult(t *testing.T) {
	one := overload(t, unbounded, 1000, 1, "")
	if o := one.Overload; one.Ops != 0 || o.Late != 20_000 || o.Applied < 1990 || o.Applied > 2010 {
		t.Errorf("%d answered, %+v, want all late and the capacity applied", one.Ops, o)
	}
}

func TestRecoveryDependsOnTheQueue(t *testing.T) {
	one := overload(t, bounded, 50, 3, setting.EventStall)
	if e := one.Events[0]; e.At != 3 || e.Took != 3000 || e.Recovery <= 0 || e.Recovery > 1000 || e.During.PutPerS > 1 {
		t.Errorf("%+v, want a stall from 3 s to 6 s, and a recovery within a second", e)
	}
	if e := overload(t, unbounded, 50, 3, setting.EventStall).Events[0]; e.Recovery != 0 {
		t.Errorf("%+v, want no recovery", e)
	}
}

func TestCeilingHasNoCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeTarget(time.Millisecond)
		f.ceiling = true
		j := job(f)
		j.Scenario.Capacity = 100
		if one, err := j.Run(t.Context()); one != nil || !errors.Is(err, ErrUnsupported) {
			t.Errorf("%+v, %v", one, err)
		}
	})
}
