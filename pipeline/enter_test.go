package pipeline

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// entrance is a call that proposes data. It passes its outcome to done.
type entrance func(ctx context.Context, in *Intake, data []byte, done func(Result, error))

func submitsAsync(p Proposal) entrance {
	return func(ctx context.Context, in *Intake, data []byte, done func(Result, error)) {
		p.Data = data
		if err := in.SubmitAsync(ctx, &p, done); err != nil {
			done(Result{}, err)
		}
	}
}

// eachEntrance runs a test in virtual time for each call that copies its data, with a small and a
// large entry. propose returns once the call has returned or is blocked.
func eachEntrance(t *testing.T, test func(t *testing.T, data []byte, propose func(*Intake) <-chan error)) {
	for name, enter := range map[string]entrance{
		"Propose": func(ctx context.Context, in *Intake, data []byte, done func(Result, error)) {
			done(in.Propose(ctx, data))
		},
		"ProposeBatch": func(ctx context.Context, in *Intake, data []byte, done func(Result, error)) {
			_, err := in.ProposeBatch(ctx, [][]byte{data[:1], data[1:]})
			done(Result{}, err)
		},
		"SubmitAsync": submitsAsync(Proposal{}),
		"Bulk":        submitsAsync(Proposal{Bulk: true}),
		"Forward":     submitsAsync(Proposal{Forward: true}),
		"Committed":   submitsAsync(Proposal{Committed: func(codec.LogID) {}}),
	} {
		for _, size := range []int{10, largeBytes} {
			t.Run(fmt.Sprint(name, "/", size), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					data := bytes.Repeat([]byte("x"), size)
					test(t, data, func(in *Intake) <-chan error {
						outcome := make(chan error, 2) // with room for a wrong second answer
						go enter(t.Context(), in, data, func(_ Result, err error) { outcome <- err })
						synctest.Wait()
						return outcome
					})
				})
			})
		}
	}
}

func wantOneAnswer(t *testing.T, outcome <-chan error, want error) {
	t.Helper()
	synctest.Wait()
	if len(outcome) != 1 {
		t.Fatalf("%d answers, want 1", len(outcome))
	}
	if err := <-outcome; !errors.Is(err, want) {
		t.Errorf("the answer is %v, want %v", err, want)
	}
}

// A call has copied its data and woken the taker, whether it was admitted at once or waits in the
// queue.
func TestEveryCallCopiesAndWakes(t *testing.T) {
	eachEntrance(t, func(t *testing.T, data []byte, propose func(*Intake) <-chan error) {
		for _, room := range []int{0, 1 << 20} {
			in := newTestIntake(t, IntakeConfig{})
			in.Allow(Allowance{Room: room})
			want := bytes.Clone(data)
			outcome := propose(in)
			if len(in.Ready()) == 0 {
				t.Errorf("with room for %d bytes, the taker was not woken", room)
			}
			for i := range data {
				data[i]++
			}
			in.Allow(Allowance{Room: 1 << 20})
			if got := bytes.Join(answerEntries(t, in.Take(nil)), nil); !bytes.Equal(got, want) {
				t.Errorf("with room for %d bytes, %.10q was appended, want %.10q", room, got, want)
			}
			wantOneAnswer(t, outcome, nil)
		}
	})
}

// A large call copies without the lock, so the intake may end meanwhile. Nobody would take its
// batch.
func TestEndAnswersEveryCallOnce(t *testing.T) {
	eachEntrance(t, func(t *testing.T, _ []byte, propose func(*Intake) <-chan error) {
		for _, room := range []int{0, 1 << 20} {
			in := newTestIntake(t, IntakeConfig{})
			in.Allow(Allowance{Room: room})
			for range cap(in.copies) {
				in.copies <- struct{}{}
			}
			outcome := propose(in)
			for _, b := range in.End(contract.ErrStopped) {
				b.Fail(contract.ErrStopped)
			}
			<-in.copies
			wantOneAnswer(t, outcome, contract.ErrStopped)
			wantOneAnswer(t, propose(in), contract.ErrStopped)
			if in.Bytes() != 0 {
				t.Errorf("with room for %d bytes, %d are left", room, in.Bytes())
			}
		}
	})
}

// Close refuses later calls, but those in the queue may still be admitted.
func TestCloseKeepsQueuedCalls(t *testing.T) {
	eachEntrance(t, func(t *testing.T, _ []byte, propose func(*Intake) <-chan error) {
		in := newTestIntake(t, IntakeConfig{})
		in.Allow(Allowance{})
		outcome := propose(in)
		in.Close(contract.ErrStopped)
		wantOneAnswer(t, propose(in), contract.ErrStopped)
		in.Allow(Allowance{Room: 1 << 20})
		answerAll(t, in.Take(nil))
		wantOneAnswer(t, outcome, nil)
	})
}

// There is room again, but the taker has not admitted the waiting call yet.
func TestNoCallOvertakesTheQueue(t *testing.T) {
	eachEntrance(t, func(t *testing.T, _ []byte, propose func(*Intake) <-chan error) {
		in := newTestIntake(t, IntakeConfig{})
		in.Allow(Allowance{})
		proposeEach(t, in, "a")
		in.freeWindow.Store(1 << 20)
		propose(in)
		if got := answerAll(t, in.Take(nil)); got[:2] != "ax" {
			t.Errorf("appended %q, want the earlier call first", got)
		}
	})
}

// unnoticed is a context whose end has not reached those that wait for it yet.
type unnoticed struct {
	context.Context
	err error
}

func (c *unnoticed) Err() error { return c.err }

func TestAdmissionChecksTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := newTestIntake(t, IntakeConfig{})
		in.Allow(Allowance{})
		ctx := &unnoticed{Context: t.Context()}
		outcome := joinQueue(ctx, in, "a", 1)
		ctx.err = context.Canceled
		in.Allow(Allowance{Room: 1 << 20})
		if got := answerAll(t, in.Take(nil)); got != "" {
			t.Errorf("appended %q after its context had ended", got)
		}
		wantOneAnswer(t, outcome, context.Canceled)
	})
}

// Once a call has left the queue for the log, the end of its context must not claim that nothing
// happened.
func TestContextEndsAfterAWaitAndAdmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := newTestIntake(t, IntakeConfig{})
		in.Allow(Allowance{})
		ctx, cancel := context.WithCancel(t.Context())
		blocking, async := joinQueue(ctx, in, "a", 1), make(chan error, 2)
		submitsAsync(Proposal{})(ctx, in, []byte("b"), func(_ Result, err error) { async <- err })
		in.Allow(Allowance{Room: 1 << 20})
		cancel()
		if err := <-blocking; !errors.As(err, new(*contract.UnknownError)) {
			t.Errorf("the blocking call returned %v, want an UnknownError", err)
		}
		synctest.Wait()
		if got := answerAll(t, in.Take(nil)); got != "ab" {
			t.Errorf("appended %q, want both calls", got)
		}
		wantOneAnswer(t, async, nil)
	})
}
