package scenes

import (
	"context"
	"encoding/binary"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

// orderOfCalls: a goroutine sends two seconds of rows without waiting, and then makes a blocking
// call. Whichever call that is, it comes after the rows.
func orderOfCalls(s *stage) {
	leader, m := s.start(1), s.machines[1]
	ctx := s.within(time.Minute)
	session, err := leader.OpenSession(ctx)
	s.must(err)

	const rows = 2 * capacity
	// A first backlog shows the node how slow its state machine is.
	s.send(leader, rows, row)
	time.Sleep(3 * time.Second)
	sent := int64(rows)
	overtakes := func(name string, write func() (engine.Result, error)) engine.Result {
		s.send(leader, rows, row)
		sent += rows
		result, err := write()
		s.must(err)
		s.mistakes("rows that "+name+" overtakes", sent-int64(binary.LittleEndian.Uint64(result.Data)))
		await(time.Minute, func() bool { return m.rows.Load() == sent })
		return result
	}
	first := overtakes("Propose", func() (engine.Result, error) { return leader.Propose(ctx, cheap) })
	overtakes("IfLeader", func() (engine.Result, error) {
		return leader.Submit(ctx, engine.Proposal{Data: cheap, IfLeader: first.LogID.Leader})
	})
	overtakes("Session.Do", func() (engine.Result, error) { return session.Do(ctx, cheap) })
	overtakes("ProposeBatch", func() (engine.Result, error) {
		results, err := leader.ProposeBatch(ctx, [][]byte{cheap, cheap})
		s.must(err)
		return results[0], nil
	})

	a := s.send(leader, rows, row)
	s.must(errorOf(leader.Restore(ctx, strings.NewReader("0"))))
	time.Sleep(5 * time.Second)
	s.mistakes("rows on top of a later Restore", m.rows.Load())
	s.count("callbacks", a.all.Load(), rows)
}

// nodeFails: the state machine fails while callers without a deadline wait beside a backlog that
// has filled the memory. Every call returns, and every accepted write gets one callback.
func nodeFails(s *stage) {
	s.Adjust = smallMemory
	leader, large := s.start(1), sized(row, 64*kib)
	var a answers
	var accepted int64
	for leader.SubmitAsync(context.Background(), engine.Proposal{Data: large}, a.take) == nil {
		accepted++
	}
	const callers = 20
	var returned atomic.Int64
	site.Burst(callers, func(ctx context.Context) error {
		defer returned.Add(1)
		return errorOf(leader.Propose(ctx, large))
	})
	time.Sleep(10 * time.Millisecond)
	s.machines[1].broken.Store(true)
	took := await(10*time.Second, func() bool { return returned.Load() == callers && a.all.Load() >= accepted })
	time.Sleep(time.Second)
	s.wait("last answer", took, time.Second)
	s.mistakes("calls that hang", callers-returned.Load())
	s.count("callbacks minus accepted writes", a.all.Load()-accepted, 0)
}

// smallMemory has a sixteenth of the default limits, so that a scene reaches them cheaply.
func smallMemory(cfg *engine.Config) { cfg.IntakeBytesMax, cfg.UnappliedBytesMax = 4*mib, 16*mib }

// burstWithCommitHook: two seconds of rows arrive at once, and their clients are answered from
// Proposal.Committed. They don't wait for the state machine.
func burstWithCommitHook(s *stage) {
	leader := s.start(3)
	const rows = 2 * capacity
	var commits atomic.Int64
	burst := site.Burst(rows, site.Submit(leader, engine.Proposal{Data: row, Committed: func(engine.LogID) { commits.Add(1) }}))
	s.wait("last commit", await(time.Minute, func() bool { return commits.Load() >= rows }), 500*time.Millisecond)
	s.failed("failed writes", burst.Wait())
	s.count("calls of Committed", commits.Load(), rows)
}

// smallBesideUploads: more uploads wait than fit into memory, and leave a gap that is too small for
// another. Small asynchronous writes fit into it, and the uploads still get their turns.
func smallBesideUploads(s *stage) {
	s.Adjust = smallMemory
	leader := s.start(1)
	uploads := site.Repeat(100, pause, 8*time.Second, site.Submit(leader, engine.Proposal{Data: sized(row, 256*kib)}))
	time.Sleep(3 * time.Second)
	small := site.Arrive(10, 5*time.Second, func(context.Context) error {
		return leader.SubmitAsync(context.Background(), engine.Proposal{Data: cheap}, func(engine.Result, error) {})
	}).Wait()
	s.failures("refused small writes", small, 10)
	s.failed("failed uploads", uploads.Wait())
	s.wait("slowest upload", uploads.Wait().Quantile(1), 20*time.Second) // one of each takes 12.8 s
}

// pauseOfTheNetwork: nothing arrives for 8 s in a cluster with election timeouts of 15 s. Forwarded
// writes are late, but none fails.
func pauseOfTheNetwork(s *stage) {
	s.Adjust = func(cfg *engine.Config) {
		cfg.ElectionTimeoutMin = 15 * time.Second
		cfg.ForwardTimeout = 20 * time.Second
	}
	s.start(3)
	load := site.Arrive(10, 12*time.Second, site.Submit(s.nodes[2], engine.Proposal{Data: cheap, Forward: true}))
	time.Sleep(time.Second)
	for _, m := range s.Machines() {
		m.Link.Pause(8 * time.Second)
	}
	writes := load.Wait()
	s.failed("failed writes", writes)
	s.wait("slowest write", writes.Quantile(1), 9*time.Second)
}
