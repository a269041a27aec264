package live

import (
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/clock"
	"github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/engine/internal/node"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/internal/logging"
	"github.com/millrace/millrace/pipeline"
)

// loop is the event loop of one replica, like the Ready loop around etcd/raft. It passes the time
// and pending events to the replica, and carries out the resulting work.
//
// Owner: the goroutine of its [node.Runner], or on a host the worker whose turn it is. Other
// goroutines reach it through the mailbox and the Intake, and read what it publishes in the
// [Server].
type loop struct {
	node.Life
	srv       *Server
	cfg       *Config
	Logs      *Loggers
	transport contract.Transport
	jobs      sync.WaitGroup // goroutines of snapshots
	intake    *pipeline.Intake
	box       *node.Mailbox
	out       *host.Outbox // of the worker whose turn it is; nil for none
	quiet     int          // rounds without work in a row
	Runner    *node.Runner // nil on a host
	selfCalls selfCalls
	endRun    func() // see [nearmiss.Runs]

	time *clock.Clock
	now  consensus.Instant // time of the newest round

	// Rounds and Wakes count the passes of the loop, and the times that it had nothing to do.
	Rounds, Wakes uint64
	repeats       *logging.Limiter             // of rare notices; nil before the first
	Stages        node.Stages                  // of sampled writes
	synced        uint64                       // sequence number of the newest write reported to Config.SyncTime
	members       contract.EffectiveMembership // a copy for metrics and events

	// Scratch space, reused in each round.
	mail *node.Mail
	work replica.Work
}

// Round implements [host.Member]. It processes everything that waits, so batches grow with the
// load.
func (l *loop) Round(out *host.Outbox) {
	l.box.Wake()
	l.out = out
	l.Rounds++
	l.srv.Hosted.countRound()
	l.mail = l.box.Take(l.mail)
	// Reads that the member doesn't take yet stay in the gate, where they share its next request.
	tookReads := l.Member.TakesReads()
	if tookReads {
		l.srv.reads.take(&l.mail.Inbox)
	}
	// Read the clock after taking the inbox. A follower's promise to its leader counts from the
	// arrival of a message, so an earlier time would let the promise end too soon.
	l.now = l.Now()
	l.Stages.Read(&l.mail.Inbox, l.Member.Status().Vote, l.now)
	l.Snapshots.Deliver(l.mail.InRound)
	l.work.Reset()
	l.Member.Round(l.now, &l.mail.Inbox, &l.work)
	l.srv.contact.publish(l.Member.Status().Role == consensus.Leader, l.Member.Core().LeaderHeardAt(), l.now)
	if on := l.srv.Hosted; on != nil {
		on.commitWait.noteRound(l.Member.Status(), l.now)
	}
	if l.srv.HasPool.Load() {
		l.srv.LateAfter.Store(int64(l.Member.WritesLateAfter()))
	}
	if l.now >= l.selfCalls.lookAt {
		l.watchSelfCalls()
	}
	l.carryOut()
	// Only the first read in the gate wakes the loop. If this round held the reads back and the
	// member can take them now, ask for another round: they won't wake the loop again.
	if !tookReads && l.Member.TakesReads() && l.srv.reads.waits() {
		l.box.Call()
	}
	l.srv.Handle.EndRound()
	for _, call := range l.mail.AfterRound {
		call()
	}
	l.out = nil
}

// afterRound runs fn in the loop, after the next round. Callers must not wait for it once the node
// has ended.
func (srv *Server) afterRound(fn func(*loop)) bool {
	return srv.Box.RunAfterRound(func() {
		if !srv.loop.Member.Ended() {
			fn(srv.loop)
		}
	})
}

// noteClosing stores what Close waits for.
func (l *loop) noteClosing(c *replica.Closing) {
	wait := &closeWait{what: "accepted proposals to complete", bounded: true}
	if c.Successor != 0 {
		wait = &closeWait{what: "the peer to take over the leadership", peer: c.Successor, bounded: true}
	}
	l.srv.closeWait.Store(wait)
}

// carryOut reports the round's events, responds to callers, and then sends the messages. Those go
// last so that local callers never see an older leader or lease than the peers do.
func (l *loop) carryOut() {
	w := &l.work
	for i := range w.Notices {
		l.report(&w.Notices[i])
	}
	if w.Closing != nil {
		l.noteClosing(w.Closing)
	}
	if w.Peers != nil {
		l.transport.SetPeers(w.Peers)
	}
	for i := range w.Answers {
		a := &w.Answers[i]
		if c, ok := a.To.(*Caller); ok && a.Applied {
			c.committed = a.Result.LogID
		}
		a.Give(l.Applier)
	}
	for i := range w.Reads {
		l.answerRead(&w.Reads[i])
	}
	l.Member.Send()
}

// Now returns the time by the member's clock. Any goroutine may call it.
func (l *loop) Now() consensus.Instant { return l.time.Now() }

// Stepped implements [replica.Observer].
func (l *loop) Stepped(*consensus.Input, *consensus.Output) { l.publishLease(l.Member.Status()) }

// Proposed implements [replica.Observer].
func (l *loop) Proposed(meta codec.FrameMeta, traces pipeline.Traces) {
	l.Stages.Submitted(meta, traces)
}

// Committed implements [replica.Observer].
func (l *loop) Committed(index codec.Index) { l.Stages.Committed(index) }

// Forwarded implements [replica.Observer].
func (l *loop) Forwarded(
	parent contract.TraceParent, state string, bytes int,
) (observe func(contract.StageTime), end func(codec.LogID, error)) {
	if l.cfg.Trace == nil {
		return nil, nil
	}
	call := contract.TracedCall{Group: l.srv.Group, Entries: 1, Bytes: bytes, Parent: parent, State: state}
	t := (*Trace)(l.cfg.Trace(context.Background(), call))
	return t.observe(), t.Finish
}

// publishLease publishes the commit index and then the lease's expiry. In that order, a reader that
// sees the lease also sees the index that must be applied before it reads.
func (l *loop) publishLease(s *consensus.Status) {
	if !l.cfg.LeaseReads {
		return
	}
	v := &l.srv.lease
	if index := uint64(s.Commit); v.index.Load() != index {
		v.index.Store(index)
	}
	if until := int64(s.LeaseUntil); v.until.Load() != until {
		v.until.Store(until)
	}
}

// Status is an immutable view of the leader and membership, which any goroutine may read.
type Status struct {
	replica.PublishedStatus
	Changed chan struct{} // closed once there is a newer one
}

// publish publishes what the member knows now. The member calls it after each change.
func (l *loop) publish(known *replica.PublishedStatus) {
	now := &Status{*known, make(chan struct{})}
	before := l.srv.status.Swap(now)
	if now.Membership != nil {
		l.reportMembershipChange(before, now)
	}
	if before == nil {
		return
	}
	leadershipEnded := before.Leads && (!now.Leads || now.Vote != before.Vote)
	if leadershipEnded {
		l.Stages.End()
	}
	close(before.Changed)
}

// reportMembershipChange logs a new membership, and emits an event for it and for its commit.
// before is nil for the first status.
func (l *loop) reportMembershipChange(before, now *Status) {
	isNew := before == nil || before.MemberAt != now.MemberAt
	if isNew {
		l.logMembership(now.Membership, now.MemberAt)
	}
	if isNew || before.Committed != now.Committed {
		l.emit(contract.MembershipChanged{Membership: l.SharedMembership()})
		if again := l.srv.rejoined.Load(); again != nil && now.Has(l.cfg.Node) {
			l.srv.rejoined.Store(nil)
			l.emit(*again)
		}
	}
}

// Proposals implements [host.Callers].
func (l *loop) Proposals() host.Proposals {
	leads := l.Member.Status().Role == consensus.Leader
	forwarded := 0
	if l.Member.ForwardsForMany() {
		forwarded = l.box.ForwardBytes()
	}
	// Yielding can't enlarge the batch if proposals come one at a time.
	if leads && l.Member.SingleProposer() {
		return host.Proposals{}
	}
	// A follower builds batches only from the writes that it forwards.
	if !leads && !l.intake.Forwards() && forwarded == 0 {
		return host.Proposals{}
	}
	return host.Proposals{Intake: l.intake.Bytes(), Forwarded: forwarded, Enough: l.cfg.FrameBytesMax}
}

// Calls implements [host.Callers].
func (l *loop) Calls() int { return l.intake.Calls() + l.box.Requests() }

// Next implements [host.Member].
func (l *loop) Next() host.Next {
	s := l.Member.Status()
	rests := s.Commit == s.LastLog.Index && l.intake.Bytes() == 0
	if rests {
		l.quiet++
	} else {
		l.quiet = 0
	}
	if l.quiet == restAfter && l.srv.Hosted != nil {
		l.Applier.Rest()
	}
	return host.Next{
		Now: time.Duration(l.now), At: time.Duration(l.work.Deadline),
		Rests: rests, Ended: l.Member.Ended(),
	}
}

// restAfter is the number of consecutive idle rounds after which a replica on a host releases its
// applier's goroutine and buffers. With the default heartbeats that takes about a second.
const restAfter = 8

// Sleep implements [host.Member].
func (l *loop) Sleep() bool {
	l.Wakes++
	return l.box.Sleep(l.Member.Flushed(), l.work.Idle)
}

// End implements [host.Member]. Shutting down waits for the disk, which a host's worker must not.
// Goroutine: shuts down a member of a host; awaited by the member's Close.
func (l *loop) End() { go l.shutdown() }

// SharedMembership returns a copy of the effective membership that all metrics share.
func (l *loop) SharedMembership() contract.EffectiveMembership {
	now := l.srv.Status()
	if now.MemberAt != l.members.LogID || now.Committed != l.members.Committed {
		l.members = l.srv.Membership()
	}
	return l.members
}

// Membership returns a copy of the effective membership.
func (srv *Server) Membership() contract.EffectiveMembership {
	now := srv.Status()
	if now.Membership == nil {
		return contract.EffectiveMembership{}
	}
	return contract.EffectiveMembership{Membership: now.Membership.Clone(), LogID: now.MemberAt, Committed: now.Committed}
}
