package scenes

import (
	"context"
	"time"

	"github.com/millrace/millrace/engine"
)

// recoverFromStall: a server runs at half its capacity, and its clients make three attempts. The
// state machine stalls for 3 s, so the retries alone exceed the capacity. The overload must end.
func recoverFromStall(s *stage, attempt call) {
	request := func(ctx context.Context) (err error) {
		for range 3 {
			if err = attempt(ctx); err == nil {
				break
			}
		}
		return err
	}
	offer(capacity/2, 2*time.Second, request)
	s.machines[1].stall.Store(int64(3 * time.Second))
	offer(capacity/2, 10*time.Second, request)
	later := offer(capacity/2, 4*time.Second, request).done()
	s.failures("failed requests from 7 s after the stall", later.failed, later.all, 5)
}

// stallWithDeadlines: each attempt has a deadline of a second.
func stallWithDeadlines(s *stage) {
	recoverFromStall(s, submit(s.start(1), engine.Proposal{Data: row}).timeout(time.Second))
}

// stallWithCommitHook: the writes also have a Committed hook, but the clients need their results.
func stallWithCommitHook(s *stage) {
	p := engine.Proposal{Data: row, Committed: func(engine.LogID) {}}
	recoverFromStall(s, submit(s.start(1), p).timeout(time.Second))
}

// stallWithHangUps: the server's deadline is 5 s, but clients disconnect after one.
func stallWithHangUps(s *stage) {
	handle := submit(s.start(1), engine.Proposal{Data: row}).timeout(5 * time.Second)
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
	write := submit(s.start(1), engine.Proposal{Data: row}).timeout(time.Second)
	var later tally
	measured := time.Now().Add(8 * time.Second)
	workers := repeat(capacity*7/10, 14*time.Second, func(ctx context.Context) error {
		if time.Now().Before(measured) {
			return write(ctx)
		}
		later.run(write)
		return nil
	})
	time.Sleep(3 * time.Second)
	s.machines[1].stall.Store(int64(500 * time.Millisecond))
	workers.done()
	s.failures("failed writes from 5 s after the stall", later.failed, later.all, 0)
}

// requestsBesideBulk: requests use 70 % of the capacity when an import begins. It gets the rest.
func requestsBesideBulk(s *stage) {
	leader := s.start(1)
	request := submit(leader, engine.Proposal{Data: row}).timeout(time.Second)
	offer(capacity*7/10, 2*time.Second, request)
	imported := s.sendBulk(leader, 4*capacity)
	done := offerBeside(capacity*7/10, 15*time.Second, request)
	took := await(time.Minute, func() bool { return imported.all.Load() == 4*capacity })
	requests := done()
	s.failures("failed requests", requests.failed, requests.all, 5)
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
	writes := offer(10, 5*time.Second, submit(leader, engine.Proposal{Data: cheap})).done()
	s.wait("slowest write", writes.slowest, 2*time.Second)
	s.mistakes("failed writes", writes.failed)
}
