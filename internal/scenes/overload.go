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

// requestsBesideBulk: requests use 70 % of the capacity when bulk writes begin. Those get the rest.
func requestsBesideBulk(s *stage) {
	leader := s.start(1)
	request := site.Submit(leader, engine.Proposal{Data: row}).Timeout(time.Second)
	site.Arrive(capacity*7/10, 2*time.Second, request).Wait()
	bulk := s.sendBulk(leader, 4*capacity)
	load := site.Arrive(capacity*7/10, 15*time.Second, request)
	took := await(time.Minute, func() bool { return bulk.all.Load() == 4*capacity })
	requests := load.Wait()
	s.failures("failed requests", requests, 5)
	s.wait("bulk writes", took, 20*time.Second) // 13.3 s with all of the rest
	s.mistakes("failed rows", bulk.failed.Load())
}

// bulkAfterCheapWrites: a burst of cheap writes says nothing about the cost of later bulk writes.
// Other writes pass those as they would without the burst.
func bulkAfterCheapWrites(s *stage) {
	leader := s.start(1)
	s.send(leader, 50_000, cheap)
	time.Sleep(5 * time.Second)
	s.sendBulk(leader, 30*capacity)
	writes := site.Arrive(10, 5*time.Second, site.Submit(leader, engine.Proposal{Data: cheap})).Wait()
	s.wait("slowest write", writes.Quantile(1), 2*time.Second)
	s.failed("failed writes", writes)
}

// bulkOnALongLink: a program writes a bulk batch now and then. Each takes one round trip.
func bulkOnALongLink(s *stage) {
	const trip, rows = 100 * time.Millisecond, 2000
	s.Change(site.Spec{RoundTrip: trip, SyncTime: time.Millisecond})
	leader := s.start(3)
	var slowest time.Duration
	for range 3 {
		time.Sleep(3 * time.Second)
		a := s.sendBulk(leader, rows)
		slowest = max(slowest, await(time.Minute, func() bool { return a.all.Load() == rows }))
	}
	s.wait("slowest batch", slowest, trip*3/2)
}

// pathGrows: the round trip grows to a quarter of a second under a light load.
func pathGrows(s *stage) {
	load := site.Arrive(1000, 16*time.Second, site.Submit(s.start(3), engine.Proposal{Data: sized(cheap, 200)}).Timeout(2*time.Second))
	time.Sleep(time.Second)
	s.Change(site.Spec{RoundTrip: 250 * time.Millisecond, SyncTime: time.Millisecond})
	s.failures("failed writes from 10 s after the change", load.Wait().From(11*time.Second), 0)
}

// overloadOnTwoNodes: the leader and a follower each get more than the capacity. The follower's
// clients get a share of the answers, and the others are told early.
func overloadOnTwoNodes(s *stage) {
	const deadline, settled = 3 * time.Second, 15 * time.Second
	s.start(3)
	offer := func(id engine.NodeID, rate float64) *site.Load {
		return site.Arrive(rate, 3*settled, site.Submit(s.nodes[id], engine.Proposal{Data: row, Forward: true}).Timeout(deadline))
	}
	offer(1, 1.25*capacity)
	forwarded := offer(2, 1.2*capacity).Wait().From(settled)
	share := percent(int64(len(forwarded)-len(forwarded.Failed())), int64(2*settled/time.Second*capacity))
	s.mistakes("points that the follower's share lacks to 30 %", max(0, 30-share))
	s.wait("median time until a failure", forwarded.Failed().Quantile(0.5), deadline/2)
}
