package scenes

import (
	"context"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

// recoverFromStall: a server runs at half its capacity, and its clients make three attempts. The
// state machine stalls for 3 s, so the retries alone exceed the capacity. The overload must end.
func recoverFromStall(s *stage, attempt site.Call) {
	request := func(ctx context.Context) (err error) {
		for range 3 {
			if err = attempt(ctx); err == nil {
				break
			}
		}
		return err
	}
	load := site.Arrive(capacity/2, 16*time.Second, request)
	time.Sleep(2 * time.Second)
	s.machines[1].Stall(3 * time.Second)
	later := load.Wait().From(12 * time.Second)
	s.failures("failed requests from 7 s after the stall", later, 5)
}

// stallWithDeadlines: each attempt has a deadline of a second.
func stallWithDeadlines(s *stage) {
	recoverFromStall(s, site.Submit(s.start(1), engine.Proposal{Data: row}).Timeout(time.Second))
}

// stallWithCommitHook: the writes also have a Committed hook, but the clients need their results.
func stallWithCommitHook(s *stage) {
	p := engine.Proposal{Data: row, Committed: func(engine.LogID) {}}
	recoverFromStall(s, site.Submit(s.start(1), p).Timeout(time.Second))
}

// stallWithHangUps: the server's deadline is 5 s, but clients disconnect after one.
func stallWithHangUps(s *stage) {
	handle := site.Submit(s.start(1), engine.Proposal{Data: row}).Timeout(5 * time.Second)
	recoverFromStall(s, func(ctx context.Context) error {
		ctx, hangUp := context.WithCancel(ctx)
		defer hangUp()
		// Goroutine: the client disconnects; ends at once.
		defer time.AfterFunc(time.Second, hangUp).Stop()
		return handle(ctx)
	})
}

// workersWithTime: workers keep the node so busy that a write takes 0.7 s of its second. After a
// short stall, which makes some of them late, none is refused any more.
func workersWithTime(s *stage) {
	write := site.Submit(s.start(1), engine.Proposal{Data: row}).Timeout(time.Second)
	workers := site.Repeat(capacity*7/10, pause, 14*time.Second, write)
	time.Sleep(3 * time.Second)
	s.machines[1].Stall(500 * time.Millisecond)
	later := workers.Wait().From(8 * time.Second)
	s.failures("failed writes from 5 s after the stall", later, 0)
}

// requestsBesideBulk: requests use 70 % of the capacity when an import begins. It gets the rest.
func requestsBesideBulk(s *stage) {
	leader := s.start(1)
	request := site.Submit(leader, engine.Proposal{Data: row}).Timeout(time.Second)
	site.Arrive(capacity*7/10, 2*time.Second, request).Wait()
	imported := s.sendBulk(leader, 4*capacity)
	load := site.Arrive(capacity*7/10, 15*time.Second, request)
	took := await(time.Minute, func() bool { return imported.all.Load() == 4*capacity })
	requests := load.Wait()
	s.failures("failed requests", requests, 5)
	s.wait("import", took, 20*time.Second) // 13.3 s with all of the rest
	s.mistakes("failed rows", imported.failed.Load())
}

// bulkAfterCheapWrites: a burst of cheap writes says nothing about the cost of a later import.
// Other writes pass that import as they would without the burst.
func bulkAfterCheapWrites(s *stage) {
	leader := s.start(1)
	s.send(leader, 50_000, cheap)
	time.Sleep(5 * time.Second)
	s.sendBulk(leader, 30*capacity)
	writes := site.Arrive(10, 5*time.Second, site.Submit(leader, engine.Proposal{Data: cheap})).Wait()
	s.wait("slowest write", writes.Quantile(1), 2*time.Second)
	s.failed("failed writes", writes)
}
