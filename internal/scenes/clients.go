package scenes

import (
	"context"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine"
)

// answers counts the callbacks of asynchronous writes.
type answers struct{ all, failed atomic.Int64 }

func (a *answers) take(_ engine.Result, err error) {
	if err != nil {
		a.failed.Add(1)
	}
	a.all.Add(1)
}

// send proposes an entry n times without waiting.
func (s *stage) send(r *engine.Raft, n int, data []byte) *answers {
	a := &answers{}
	for range n {
		s.must(r.ProposeAsync(data, a.take))
	}
	return a
}

// sendBulk proposes n rows as an import. It skips the scene before version 0.7, which has neither
// SubmitAsync nor Proposal.Bulk, and names both indirectly so that the other scenes compile there.
func (s *stage) sendBulk(r *engine.Raft, n int) *answers {
	submitter, ok := any(r).(interface {
		SubmitAsync(context.Context, engine.Proposal, func(engine.Result, error)) error
	})
	if !ok {
		s.Skip("this version has no bulk writes")
	}
	p, a := engine.Proposal{Data: row}, &answers{}
	reflect.ValueOf(&p).Elem().FieldByName("Bulk").SetBool(true)
	for range n {
		s.must(submitter.SubmitAsync(context.Background(), p, a.take))
	}
	return a
}

// call is a client's request.
type call func(context.Context) error

// submit returns a call that submits a proposal.
func submit(r *engine.Raft, p engine.Proposal) call {
	return func(ctx context.Context) error { return errorOf(r.Submit(ctx, p)) }
}

// timeout limits the time of a call.
func (c call) timeout(d time.Duration) call {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		return c(ctx)
	}
}

// tally sums up calls.
//
// Owner: shared, since each call has its own goroutine. Read it once [tally.running] is done.
type tally struct {
	running     sync.WaitGroup
	mu          sync.Mutex
	all, failed int64
	slowest     time.Duration
}

func (t *tally) run(c call) {
	began := time.Now()
	err := c(context.Background())
	t.mu.Lock()
	defer t.mu.Unlock()
	t.all++
	if err != nil {
		t.failed++
	}
	t.slowest = max(t.slowest, time.Since(began))
}

// start makes n calls at once.
func (t *tally) start(n int, c call) {
	for range n {
		// Goroutine: a client; ends with its call.
		t.running.Go(func() { t.run(c) })
	}
}

// done waits for the running calls.
func (t *tally) done() *tally {
	t.running.Wait()
	return t
}

// offer starts calls at a rate that is a multiple of 10 a second, whether or not earlier ones have
// ended. It returns after the given time, when the last calls may still run.
func offer(perSecond int, d time.Duration, c call) *tally {
	t, step := &tally{}, 100*time.Millisecond
	if perSecond%50 == 0 {
		step = 20 * time.Millisecond
	}
	for range d / step {
		t.start(perSecond/int(time.Second/step), c)
		time.Sleep(step)
	}
	return t
}

// offerBeside is like offer, but returns at once.
func offerBeside(perSecond int, d time.Duration, c call) (done func() *tally) {
	offered := make(chan *tally, 1)
	// Goroutine: starts the calls; ends after the given time.
	go func() { offered <- offer(perSecond, d, c) }()
	return func() *tally { return (<-offered).done() }
}

// repeat starts n clients that each make one call after the other, for a time.
func repeat(n int, d time.Duration, c call) *tally {
	t, end := &tally{}, time.Now().Add(d)
	for range n {
		// Goroutine: a client; ends with its first call after the given time.
		t.running.Go(func() {
			for time.Now().Before(end) {
				t.run(c)
				// Virtual time would stand still for a client whose calls are refused at once.
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
	return t
}
