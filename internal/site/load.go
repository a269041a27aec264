package site

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
)

// Call is a client's request.
type Call func(context.Context) error

// Submit returns a call that writes. Set Forward in the proposal if the node may be a follower.
func Submit(r *engine.Raft, p engine.Proposal) Call {
	return func(ctx context.Context) error {
		_, err := r.Submit(ctx, p)
		return err
	}
}

// Read returns a call that makes a linearizable read.
func Read(r *engine.Raft) Call {
	return func(ctx context.Context) error {
		_, err := r.EnsureLinearizable(ctx)
		return err
	}
}

// Timeout gives each call a deadline.
func (c Call) Timeout(d time.Duration) Call {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		return c(ctx)
	}
}

// Load is a set of clients that run beside the test.
//
// Owner: shared, since each client has its own goroutine; mu guards results.
type Load struct {
	began   time.Time
	running sync.WaitGroup
	mu      sync.Mutex
	results Results
}

// Arrive starts calls at random moments for a time, whether or not earlier ones have ended, as
// independent users do. The moments depend only on the arguments.
func Arrive(perSecond float64, d time.Duration, c Call) *Load {
	return ArriveInCrowds(perSecond, 1, d, c)
}

// ArriveInCrowds is like [Arrive], but starts size calls at each moment. perSecond counts the
// calls.
func ArriveInCrowds(perSecond float64, size int, d time.Duration, c Call) *Load {
	perSecond /= float64(size)
	l := &Load{began: time.Now()}
	random := rand.New(rand.NewPCG(math.Float64bits(perSecond), uint64(d)))
	gap := func() time.Duration { return time.Duration(random.ExpFloat64() * float64(time.Second) / perSecond) }
	// Goroutine: starts the calls; ends after the given time, and is awaited by Wait.
	l.running.Go(func() {
		for at := gap(); at < d; at += gap() {
			time.Sleep(at - time.Since(l.began))
			for range size {
				l.start(c)
			}
		}
	})
	return l
}

// Repeat starts clients that each make one call after the other for a time. Before each call, a
// client pauses for a random time with the given mean. That must be above 0, or virtual time would
// stand still for a client whose calls are refused at once.
func Repeat(clients int, pause, d time.Duration, c Call) *Load {
	l := &Load{began: time.Now()}
	for client := range clients {
		random := rand.New(rand.NewPCG(uint64(client), uint64(d)))
		// Goroutine: a client; ends after the given time, and is awaited by Wait.
		l.running.Go(func() {
			for time.Since(l.began) < d {
				time.Sleep(time.Duration(random.ExpFloat64() * float64(pause)))
				l.run(c)
			}
		})
	}
	return l
}

// Burst starts n calls at once.
func Burst(n int, c Call) *Load {
	l := &Load{began: time.Now()}
	for range n {
		l.start(c)
	}
	return l
}

func (l *Load) start(c Call) {
	// Goroutine: a client; ends with its call, and is awaited by Wait.
	l.running.Go(func() { l.run(c) })
}

func (l *Load) run(c Call) {
	began := time.Now()
	err := c(context.Background())
	l.mu.Lock()
	defer l.mu.Unlock()
	l.results = append(l.results, Result{At: began.Sub(l.began), Took: time.Since(began), Err: err})
}

// Wait returns the results once all calls have ended.
func (l *Load) Wait() Results {
	l.running.Wait()
	return l.results
}

// Result is the outcome of a call.
type Result struct {
	// At is the time from the start of the load to that of the call.
	At   time.Duration
	Took time.Duration
	Err  error
}

// Results are in the order in which their calls ended.
type Results []Result

// From returns the results of the calls that began at or after a time of their load.
func (rs Results) From(at time.Duration) Results {
	return slices.DeleteFunc(slices.Clone(rs), func(r Result) bool { return r.At < at })
}

// Failed returns the results with an error.
func (rs Results) Failed() Results {
	return slices.DeleteFunc(slices.Clone(rs), func(r Result) bool { return r.Err == nil })
}

// Quantile returns the time within which a fraction of the calls ended, or 0 if there were none.
func (rs Results) Quantile(q float64) time.Duration {
	if len(rs) == 0 {
		return 0
	}
	times := make([]time.Duration, len(rs))
	for i, r := range rs {
		times[i] = r.Took
	}
	slices.Sort(times)
	return times[int(q*float64(len(times)-1))]
}
