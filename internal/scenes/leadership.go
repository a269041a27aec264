package scenes

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

// leaveWithBacklog: a leader accepts rows that its own state machine needs 3 s for, and then gives
// up its leadership. The cluster must get all of them, since the caller doesn't forward refused
// rows.
func leaveWithBacklog(s *stage, leave func(leader *engine.Raft) error) {
	leader := s.start(3)
	s.machines[2].SetEntryTime(0)
	s.machines[3].SetEntryTime(0)
	const rows = 3 * capacity
	a := s.send(leader, rows, row)
	time.Sleep(300 * time.Millisecond)
	s.fails("errors of the call", leave(leader))
	time.Sleep(10 * time.Second)
	s.mistakes("lost rows", rows-s.machines[2].rows.Load())
	s.count("callbacks", a.all.Load(), rows)
}

func (s *stage) transfer(r *engine.Raft) error {
	return r.TransferLeadership(s.within(10*time.Second), 2)
}

func (s *stage) remove(r *engine.Raft) error {
	return errorOf(r.ChangeMembership(s.within(10*time.Second), engine.Remove(1)))
}

func backlogAtTransfer(s *stage) { leaveWithBacklog(s, s.transfer) }
func backlogAtRemoval(s *stage)  { leaveWithBacklog(s, s.remove) }
func backlogAtClose(s *stage)    { leaveWithBacklog(s, (*engine.Raft).Close) }

// leaveAfterFewBulkWrites: a program loads 40 ms of bulk rows without a retry, and then gives up
// its leadership. All of them reach the cluster.
func leaveAfterFewBulkWrites(s *stage, leave func(leader *engine.Raft) error) {
	const rows = 2000
	leader := s.start(3)
	for _, m := range s.machines {
		m.SetEntryTime(20 * time.Microsecond)
	}
	a := s.sendBulk(leader, rows)
	s.fails("errors of the call", leave(leader))
	time.Sleep(5 * time.Second)
	s.refusals("refused rows", a, 0)
	s.mistakes("lost rows", rows-s.machines[2].rows.Load())
}

func smallBulkAtTransfer(s *stage) { leaveAfterFewBulkWrites(s, s.transfer) }
func smallBulkAtRemoval(s *stage)  { leaveAfterFewBulkWrites(s, s.remove) }
func smallBulkAtClose(s *stage)    { leaveAfterFewBulkWrites(s, (*engine.Raft).Close) }

// transferFromSlowLeader: a minute of rows waits for the leader's state machine, so the program
// moves the leadership to a fast node. That neither takes the minute nor loses rows.
func transferFromSlowLeader(s *stage) {
	const rows = 60 * capacity
	leader := s.start(3)
	s.machines[2].SetEntryTime(0)
	s.send(leader, rows, row)
	time.Sleep(time.Second)
	began := time.Now()
	s.fails("errors of the transfer", leader.TransferLeadership(s.Context(), 2))
	s.wait("transfer", time.Since(began), time.Second)
	time.Sleep(time.Second)
	s.mistakes("lost rows", rows-s.machines[2].rows.Load())
}

// transferBesideBulk: half a minute of rows from SubmitAsync waits, and the caller of a transfer
// has 10 s. The leadership moves, and the next leader serves writes.
func transferBesideBulk(s *stage) {
	leader := s.start(3)
	const rows = 30 * capacity
	a := s.send(leader, rows, row)
	time.Sleep(2 * time.Second)
	began := time.Now()
	s.fails("errors of the transfer", leader.TransferLeadership(s.within(10*time.Second), 2))
	s.wait("transfer", time.Since(began), 10*time.Second)
	next := site.Arrive(10, time.Second, site.Submit(s.nodes[2], engine.Proposal{Data: cheap, Forward: true})).Wait()
	s.wait("slowest write afterwards", next.Quantile(1), 2*time.Second)
	s.failed("failed writes afterwards", next)
	time.Sleep(30 * time.Second)
	s.count("callbacks", a.all.Load(), rows)
	s.refusals("refused rows", a, 70)
}

// leaveBesideBulk: the leadership moves while half a minute of bulk rows waits. They don't get
// ahead of other writes on that occasion, and each is either applied or answered with an error.
func leaveBesideBulk(s *stage, leave func(leader *engine.Raft) error) {
	leader := s.start(3)
	// A closing leader asks its followers in turn. Equal ones would catch up at the same virtual
	// instant, and might both start an election.
	s.machines[3].SetEntryTime(0)
	const rows = 30 * capacity
	a := s.sendBulk(leader, rows)
	load := site.Arrive(10, 8*time.Second, site.Submit(s.nodes[3], engine.Proposal{Data: cheap, Forward: true}))
	time.Sleep(2 * time.Second)
	began := time.Now()
	s.fails("errors of the call", leave(leader))
	s.wait("call", time.Since(began), time.Second)
	others := load.Wait()
	s.wait("slowest other write", others.Quantile(1), 2*time.Second)
	s.failed("failed other writes", others)
	time.Sleep(30 * time.Second)
	s.count("callbacks", a.all.Load(), rows)
	s.mistakes("rows that were confirmed and lost", max(0, a.all.Load()-a.failed.Load()-s.machines[2].rows.Load()))
	s.refusals("refused rows", a, 95)
}

func bulkAtTransfer(s *stage) { leaveBesideBulk(s, s.transfer) }

func bulkAtPriority(s *stage) {
	leaveBesideBulk(s, func(r *engine.Raft) error {
		return errorOf(r.ChangeMembership(s.within(10*time.Second), engine.SetNode(engine.Node{ID: 2, Priority: 1})))
	})
}

func bulkAtClose(s *stage) { leaveBesideBulk(s, (*engine.Raft).Close) }

// leaderCallbacks: a program starts a job whenever OnLeaderChange names its own node. The leader
// publishes its MemberData after its election, which is no new leadership.
func leaderCallbacks(s *stage) {
	s.Adjust = func(cfg *engine.Config) { cfg.MemberData = fmt.Sprint("node ", cfg.NodeID) }
	s.open(3)
	var starts atomic.Int64
	for id, r := range s.nodes {
		s.must(errorOf(r.OnLeaderChange(func(leader engine.Node, _ engine.Vote) {
			if leader.ID == id {
				starts.Add(1)
			}
		})))
	}
	leader := s.form(3)
	time.Sleep(5 * time.Second)
	s.must(leader.TransferLeadership(s.within(10*time.Second), 2))
	time.Sleep(5 * time.Second)
	s.count("starts of the job under two leaders", starts.Load(), 2)
}
