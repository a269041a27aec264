package pipeline

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// stageRecorder records the observed stages.
type stageRecorder struct {
	mu    sync.Mutex
	lines []string
}

func (b *stageRecorder) observe(st contract.StageTime) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines = append(b.lines, fmt.Sprintf("%v=%v", st.Stage, st.Duration))
}

func (b *stageRecorder) take() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	text := strings.Join(b.lines, " ")
	b.lines = nil
	return text
}

// always traces every call.
func (b *stageRecorder) always() IntakeConfig {
	return IntakeConfig{Sampling: Sampling{Observe: b.observe, Interval: time.Nanosecond}}
}

// TestStagesFollowOneAnother: each stage begins where the one before it ended, for every way to
// propose.
func TestStagesFollowOneAnother(t *testing.T) {
	ways := map[string]func(*Intake, chan<- error){
		"Propose": func(in *Intake, done chan<- error) {
			_, err := in.Propose(context.Background(), []byte("x"))
			done <- err
		},
		"ProposeBatch": func(in *Intake, done chan<- error) {
			_, err := in.ProposeBatch(context.Background(), [][]byte{{1}, {2}, {3}})
			done <- err
		},
		"SubmitAsync without a context": func(in *Intake, done chan<- error) {
			if err := in.SubmitAsync(context.Background(), &Proposal{Data: []byte("x")}, func(_ Result, err error) { done <- err }); err != nil {
				done <- err
			}
		},
		"Submit": func(in *Intake, done chan<- error) {
			ctx, cancel := context.WithCancel(context.Background())
			defer cancel()
			_, err := in.Submit(ctx, &Proposal{Data: []byte("x")})
			done <- err
		},
		"SubmitAsync": func(in *Intake, done chan<- error) {
			if err := in.SubmitAsync(context.Background(), &Proposal{Data: []byte("x")}, func(_ Result, err error) { done <- err }); err != nil {
				done <- err
			}
		},
	}
	for name, call := range ways {
		t.Run(name, func(t *testing.T) {
			var recorder stageRecorder
			passStages(t, recorder.always(), call)
			if got := recorder.take(); got != allStages {
				t.Errorf("told %q, want %q", got, allStages)
			}
		})
	}
}

// TestObservedProposals tell the stages to their own function, and to the sampler's if that has
// chosen them, too.
func TestObservedProposals(t *testing.T) {
	var recorder, sampled stageRecorder
	ways := map[string]func(*Intake, chan<- error){
		"Submit": func(in *Intake, done chan<- error) {
			_, err := in.Submit(context.Background(), &Proposal{Data: []byte("x"), Observe: recorder.observe})
			done <- err
		},
		"SubmitAsync": func(in *Intake, done chan<- error) {
			if err := in.SubmitAsync(context.Background(), &Proposal{Data: []byte("x"), Observe: recorder.observe}, func(_ Result, err error) { done <- err }); err != nil {
				done <- err
			}
		},
		"SubmitBatch": func(in *Intake, done chan<- error) {
			_, err := in.SubmitBatch(context.Background(), [][]byte{{1}, {2}, {3}}, recorder.observe)
			done <- err
		},
	}
	for name, call := range ways {
		for _, c := range []struct {
			cfg     IntakeConfig
			sampled string
		}{{IntakeConfig{}, ""}, {sampled.always(), allStages}} {
			passStages(t, c.cfg, call)
			if got := recorder.take(); got != allStages {
				t.Errorf("%s: told %q, want %q", name, got, allStages)
			}
			if got := sampled.take(); got != c.sampled {
				t.Errorf("%s: the sampler was told %q, want %q", name, got, c.sampled)
			}
		}
	}
}

// allStages are those that passStages makes a call pass.
const allStages = "intake=1ms network=1s quorum=2ms apply=4ms answer=0s"

// passStages plays the loop for one call.
func passStages(t *testing.T, cfg IntakeConfig, call func(*Intake, chan<- error)) {
	synctest.Test(t, func(t *testing.T) {
		in := newTestIntake(t, cfg)
		sm := &journal{gate: make(chan struct{})}
		a := newTestApplier(t, sm, ApplierEvents{})
		defer a.Close()
		done := make(chan error, 1)
		go call(in, done)
		time.Sleep(1 * time.Millisecond)
		b := in.Take(nil)[0]
		f, err := b.Seal(1, codec.LeaderID{Term: 1, Node: 1}, 1, codec.CompressionNone)
		if err != nil {
			t.Fatal(err)
		}
		b.Traces().Pass(contract.StageIntake, time.Now())
		b.Traces().Tell(contract.StageTime{Stage: contract.StageNetwork, Duration: time.Second, Peer: 2})
		time.Sleep(2 * time.Millisecond)
		b.Traces().Pass(contract.StageQuorum, time.Now())
		a.Push(f, b)
		time.Sleep(4 * time.Millisecond)
		sm.gate <- struct{}{}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

// TestIntakeStageHoldsTheWaitForRoom: the time that a call waits for room belongs to its latency.
func TestIntakeStageHoldsTheWaitForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var recorder stageRecorder
		cfg := recorder.always()
		cfg.BytesMax = 1
		in := newTestIntake(t, cfg)
		done := make(chan error, 2)
		for range 2 {
			go func() {
				_, err := in.Propose(context.Background(), []byte("x"))
				done <- err
			}()
			synctest.Wait()
		}
		time.Sleep(3 * time.Millisecond)
		first := in.Take(nil)
		synctest.Wait()
		time.Sleep(2 * time.Millisecond)
		for _, b := range append(first, in.Take(nil)...) {
			b.Traces().Pass(contract.StageIntake, time.Now())
			b.Fail(contract.ErrStopped)
			<-done
		}
		if got := recorder.take(); got != "intake=5ms intake=5ms" {
			t.Errorf("observed %q, want 5 ms each, of which the second waited 3 ms for room", got)
		}
	})
}

// TestPutsThatAreLostAreFollowedNoFurther: a trace ends with an error, or when it misses a stage.
func TestPutsThatAreLostAreFollowedNoFurther(t *testing.T) {
	propose := func(in *Intake) chan error {
		done := make(chan error, 1)
		if err := in.SubmitAsync(context.Background(), &Proposal{Data: []byte("x")}, func(_ Result, err error) { done <- err }); err != nil {
			t.Fatal(err)
		}
		return done
	}
	var recorder stageRecorder
	in := newTestIntake(t, recorder.always())
	done := propose(in)
	b := in.Take(nil)[0]
	b.Traces().Pass(contract.StageIntake, time.Now())
	b.Lose(codec.LogID{Index: 1}, contract.ErrStopped)
	if err := <-done; !errors.As(err, new(*contract.UnknownError)) {
		t.Error(err)
	}
	if got := recorder.take(); strings.Contains(got, " ") || !strings.HasPrefix(got, "intake=") {
		t.Errorf("a lost proposal: observed %q, want only intake", got)
	}
	done = propose(in)
	b = in.Take(nil)[0]
	b.Traces().Pass(contract.StageIntake, time.Now())
	recorder.take()
	f, err := b.Seal(1, codec.LeaderID{Term: 1, Node: 1}, 1, codec.CompressionNone)
	if err != nil {
		t.Fatal(err)
	}
	a := newTestApplier(t, &journal{}, ApplierEvents{})
	defer a.Close()
	a.Push(f, b) // committed by another leader, so this node's loop didn't trace it
	if err := <-done; err != nil {
		t.Error(err)
	}
	if got := recorder.take(); got != "" {
		t.Errorf("a proposal without its quorum stage: observed %q, want nothing", got)
	}
}

// TestBusyCallsAreNotFollowed: a refused call leaves no trace, nor does a later call that reuses it
// from the pool.
func TestBusyCallsAreNotFollowed(t *testing.T) {
	var recorder stageRecorder
	cfg := recorder.always()
	cfg.BytesMax = 1
	in := newTestIntake(t, cfg)
	ignore := func(Result, error) {}
	if err := in.SubmitAsync(context.Background(), &Proposal{Data: []byte("x")}, ignore); err != nil {
		t.Fatal(err)
	}
	if err := in.SubmitAsync(context.Background(), &Proposal{Data: []byte("x")}, ignore); !errors.Is(err, contract.ErrBusy) {
		t.Fatal(err)
	}
	b := in.Take(nil)[0]
	if n := len(b.Traces()); n != 1 {
		t.Errorf("%d traces in a batch with one call", n)
	}
	b.Fail(contract.ErrStopped)
	if got := recorder.take(); got != "" {
		t.Errorf("observed %q for refused calls", got)
	}
}

// TestNothingIsFollowedUnlessAskedFor: without an observer neither calls nor batches carry traces.
func TestNothingIsFollowedUnlessAskedFor(t *testing.T) {
	in := newTestIntake(t, IntakeConfig{Sampling: Sampling{Interval: time.Nanosecond}})
	for range 1000 {
		if err := in.SubmitAsync(context.Background(), &Proposal{Data: []byte("x")}, func(Result, error) {}); err != nil {
			t.Fatal(err)
		}
	}
	for _, b := range in.Take(nil) {
		if b.Traces() != nil || slices.ContainsFunc(b.waiters, func(w waiter) bool { return w.call != nil && w.call.trace != nil }) {
			t.Error("a call is traced")
		}
		b.Fail(contract.ErrStopped)
	}
	if in.sample.Observe != nil || in.sample.call() != nil {
		t.Error("the sampler traces a call")
	}
}

// TestSamplingKeepsToItsInterval: the sampled number of calls is right within a factor of two, at
// any rate, and after the rate has changed.
func TestSamplingKeepsToItsInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSampler(Sampling{Observe: func(contract.StageTime) {}, Interval: time.Millisecond})
		count := func(calls int, gap time.Duration) (followed int) {
			for range calls {
				time.Sleep(gap)
				if s.call() != nil {
					followed++
				}
			}
			return followed
		}
		if n := count(100_000, 10*time.Microsecond); n < 2000 || n > 5000 {
			t.Errorf("%d calls are traced in the first second, want not many more than twice the usual 1000", n)
		}
		if n := count(100_000, 10*time.Microsecond); n < 400 || n > 2200 {
			t.Errorf("%d of 100,000 calls in a second are traced, want about 1000", n)
		}
		if n := count(3000, 2*time.Millisecond); n < 1500 {
			t.Errorf("%d of 3000 calls in 6 s are traced after a higher rate, want most", n)
		}
		if n := count(1000, 2*time.Millisecond); n != 1000 {
			t.Errorf("%d of 1000 calls in 2 s are traced, want all", n)
		}
		if count(3000, 0); s.every > everyRise {
			t.Errorf("one of %d calls is traced after a burst of 3000", s.every)
		}
	})
}

// TestSamplingFavoursNoTime: the few calls that arrive during a stall are traced no more often than
// others.
func TestSamplingFavoursNoTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSampler(Sampling{Observe: func(contract.StageTime) {}, Interval: time.Millisecond})
		var calls, followed [2]int // during a stall, and otherwise
		for n := range 4000 {
			stall, gap := 0, 200*time.Microsecond
			if n%20 == 0 {
				stall, gap = 1, 40*time.Millisecond
			}
			for range 50 {
				calls[stall]++
				if s.call() != nil {
					followed[stall]++
				}
				time.Sleep(gap / 50)
			}
		}
		often, stalled := float64(followed[0])/float64(calls[0]), float64(followed[1])/float64(calls[1])
		if stalled < often*0.85 || stalled > often*1.15 {
			t.Errorf("one of %.1f calls is traced, but one of %.1f during a stall", 1/often, 1/stalled)
		}
	})
}

// TestSamplingFavoursNoPlaceInABurst: every position in a batch of calls is traced equally often.
func TestSamplingFavoursNoPlaceInABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const burst, parts = 64, 4
		s := newSampler(Sampling{Observe: func(contract.StageTime) {}, Interval: time.Millisecond})
		var followed [parts]int
		for range 20_000 {
			time.Sleep(time.Millisecond)
			for i := range burst {
				if s.call() != nil {
					followed[i*parts/burst]++
				}
			}
		}
		total := 0
		for _, n := range followed {
			total += n
		}
		for part, n := range followed {
			if n < total/parts*85/100 || n > total/parts*115/100 {
				t.Errorf("part %d of %d of a burst has %d of the %d traced calls", part+1, parts, n, total)
			}
		}
		if total < 15_000 || total > 25_000 {
			t.Errorf("%d calls are traced in 20 s, want about 20,000", total)
		}
	})
}

func TestStageNames(t *testing.T) {
	var names []string
	for s := contract.StageIntake; s < contract.StageEnd; s++ {
		names = append(names, s.String())
	}
	if got, want := strings.Join(names, " "), "intake wal_write wal_sync network quorum apply answer"; got != want {
		t.Errorf("the stages are %q, want %q", got, want)
	}
	if got := contract.Stage(0).String() + ", " + contract.StageEnd.String(); got != "stage 0, stage 8" {
		t.Errorf("an invalid stage is named %q", got)
	}
}
