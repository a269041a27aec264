package replica

import (
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/internal/session"
)

// entryTimes decides when a leader writes the time to the log; [timekeeper] decides which time. The
// time is a command of session [session.Clock] in a frame of its own, and applies to the entries
// that follow it.
//
//	10:00:00.000, tick | set x | set y | 10:00:00.120 | set z | ... | 10:00:01.000, tick
//
// A leader writes it if the log has a time already, or if [Config.EntryTime] is set:
//
//   - after its election, and when a peer has returned, so that followers can check their clocks;
//   - when the voters' clocks show that the time lags;
//   - before proposals;
//   - as a tick once in every [Config.TickInterval], whatever else it writes.
type entryTimes struct {
	r *common
	timekeeper

	// unread is the last index at which the log may have a time that this member did not write.
	unread codec.Index

	// The fields below describe the current leadership.

	// vote is that leadership, or zero if this member does not lead.
	vote codec.Vote
	// due is set when the time must be written even without proposals.
	due bool
	// freshTo is the instant before which proposals need no new time.
	freshTo consensus.Instant
	// tickAt is when the next tick is due.
	tickAt consensus.Instant
	// returned has the peers that are connected again and have not caught up yet.
	returned []codec.NodeID
}

func newEntryTimes(r *common, clock func() int64, state *codec.LogState) entryTimes {
	t := entryTimes{r: r, timekeeper: newTimekeeper(r, clock)}
	for f := range state.All() {
		// The entries are on disk, so every frame that looks like a time must count as one.
		if mayHoldTime(f) {
			t.unread = f.Last()
		}
	}
	return t
}

// In a frame that 0.18 or an earlier version has written, a registration may precede the time.
const (
	timeFrameEntriesMax = 2
	timeEntryBytesMax   = 32
)

// mayHoldTime reports whether a frame has the kind and size of those that [entryTimes.write] makes.
func mayHoldTime(f *codec.FrameMeta) bool {
	// A [pipeline.Record] is longer than a time by itself.
	return f.Kind == codec.EntrySession && f.Count <= timeFrameEntriesMax &&
		f.Size <= codec.FrameHeaderSize+int(f.Count)*timeEntryBytesMax
}

// noteFrame is called for each frame of the leader that [mayHoldTime].
func (t *entryTimes) noteFrame(f codec.Frame, meta *codec.FrameMeta) {
	var space [timeFrameEntriesMax]codec.Entry
	entries, err := f.AppendEntries(space[:0])
	if err != nil {
		return // a witness gets no entries, and never leads
	}
	e, err := session.ReadEntry(entries[len(entries)-1].Data)
	if err == nil && e.Session == session.Clock {
		t.unread = max(t.unread, meta.Last())
	}
}

// noteReturned is called when a peer is heard after its connection was lost.
func (t *entryTimes) noteReturned(peer codec.NodeID) {
	if t.writes() && !slices.Contains(t.returned, peer) {
		t.returned = append(t.returned, peer)
	}
}

// beginRound notes the elapsed time.
func (t *entryTimes) beginRound() { t.advanceUptime() }

// handleClockReply counts a voter's clock, and has the time written if that lets it leap.
func (t *entryTimes) handleClockReply(from codec.NodeID, m control.ClockReply) {
	t.observe()
	t.noteAnswer(from, m)
	lag := between(t.expected.millis, t.poll.agreed.millis)
	t.due = t.due || (lag > ClockLeadMax && lag <= OutageMax)
}

// refresh takes note of the applied time and of a new leadership. It precedes the proposals of a
// round.
func (t *entryTimes) refresh() {
	r := t.r
	t.observe()
	if r.status.Role != consensus.Leader {
		t.vote = codec.Vote{}
		t.forgetWritten()
		return
	}
	if t.vote != r.status.Vote {
		t.vote = r.status.Vote
		t.due = true
		t.freshTo = 0
		t.tickAt = r.now
		t.returned = nil
		// A snapshot may hold a time. An index beyond the log's end belongs to a truncated frame,
		// and waiting for it to be applied could block proposals for ever.
		t.unread = min(max(t.unread, r.status.Snapshot.Index), r.status.LastLog.Index)
		if r.cfg.EntryTime {
			// If the snapshot of the purged entries is lost, this leader would take the log for one
			// without a time, and write its own clock's. A leader without the setting writes no
			// time until it has applied one, so its entries keep the log's last time. It does not
			// wait, since that would also delay the programs that use no times.
			t.unread = max(t.unread, r.status.Purged.Index)
		}
		t.beginLeadership()
	}
	t.awaitLog()
}

// waits reports whether this leader can't tell the time yet, so that proposals have to wait.
func (t *entryTimes) waits() bool { return t.readsLog() || (t.needsPoll() && t.writes()) }

// readsLog reports whether this leader has to apply more to learn whether the log has a time, and
// which.
func (t *entryTimes) readsLog() bool { return !t.checked && t.r.applier.Applied() < t.unread }

// awaitLog has the applier bring another round while [entryTimes.readsLog] holds proposals back.
// It must precede the decision to wait: afterwards, the applier may already have done its last
// item, and would bring no round.
func (t *entryTimes) awaitLog() {
	if r := t.r; r.status.Role == consensus.Leader && !r.status.Blocked && t.readsLog() {
		r.applier.AwaitRoom()
	}
}

// pollRound polls the voters' clocks at the start of a leadership and after a pause.
// [entryTimes.write] begins the later polls.
func (t *entryTimes) pollRound() {
	waited := t.needsPoll()
	if !t.poll.settled && !t.poll.open() && t.writes() {
		t.beginPoll()
	}
	if t.poll.open() {
		t.continuePoll()
	}
	if waited && t.poll.settled {
		t.r.requestRound() // to take the proposals that waited
	}
}

// writes reports whether this member leads a group whose entries have a time.
func (t *entryTimes) writes() bool {
	r := t.r
	return (r.applier.Time() != 0 || r.cfg.EntryTime) && r.status.Role == consensus.Leader && r.failure == nil
}

func (t *entryTimes) mayWrite() bool { return !t.blocked() && !t.waits() && t.writes() }

// blocked reports whether this leader may append no command now. A time counts as one, since the
// state machine gets it as a tick.
func (t *entryTimes) blocked() bool { return t.r.status.Blocked || t.r.AwaitsLevel() || !t.r.proven() }

func (t *entryTimes) tickDue() bool { return t.r.cfg.TickInterval > 0 && t.r.now >= t.tickAt }

// beforeProposals writes the time if it has changed. Its resolution is a millisecond, so most
// batches cost nothing.
func (t *entryTimes) beforeProposals() {
	if t.r.now >= t.freshTo && t.writes() && t.r.withheld == nil {
		t.write()
	}
}

// inUse reports whether this member writes the time or has yet to end a poll.
func (t *entryTimes) inUse() bool {
	return t.poll.open() || t.writes()
}

// round writes the time if it is due without proposals.
func (t *entryTimes) round() {
	if t.vote.IsZero() {
		return
	}
	t.pollRound()
	// A peer checks its clock only against a recent time. One that was written while the peer was
	// still catching up could be too old when it is applied there.
	if len(t.returned) > 0 {
		t.returned = slices.DeleteFunc(t.returned, func(id codec.NodeID) bool {
			p := t.r.peer(id)
			caughtUp := p != nil && p.Streaming && p.CaughtUp
			t.due = t.due || caughtUp
			return caughtUp || p == nil
		})
	}
	if (t.due || t.tickDue()) && t.mayWrite() {
		t.write()
	}
}

func (t *entryTimes) deadline() consensus.Instant {
	r := t.r
	switch {
	case r.status.Role != consensus.Leader:
		return consensus.Never
	case t.needsPoll() && t.poll.open():
		return t.poll.endsAt
	case t.needsPoll() && t.writes():
		return r.now
	case !t.mayWrite():
		return consensus.Never
	case t.due || t.vote != r.status.Vote:
		return r.now
	case r.cfg.TickInterval > 0:
		return t.tickAt
	}
	return consensus.Never
}

// write appends the time to the log. If that is refused, the next proposals are refused or wait,
// too.
func (t *entryTimes) write() {
	r := t.r
	tick := t.tickDue()
	if tick {
		t.tickAt = r.now.Add(r.cfg.TickInterval)
	}
	t.due = false
	if r.now >= t.poll.nextAt && !t.poll.open() {
		t.beginPoll()
	}
	e := session.Time(t.takeTime(), tick)
	if r.appendOwn(session.AppendEntry(nil, &e)) {
		t.freshTo = r.now.Add(time.Millisecond)
	}
}

// TrustClock makes a leader advance the time of entries to its clock, however far ahead that is.
// The answer has the ID of the entry with that time, or a zero ID if entries have no time.
type TrustClock struct{ Caller Caller }

// trusting is a [TrustClock] in progress.
type trusting struct {
	TrustClock
	entry codec.LogID // zero until the time is written
}

func (t TrustClock) begin(r *Replica) { r.operations.add(&trusting{TrustClock: t}) }

func (t *trusting) caller() Caller { return t.Caller }

func (t *trusting) advance(r *Replica) (done, stepped bool) {
	written := !t.entry.IsZero()
	switch {
	case written && r.committed(t.entry):
		r.answerDone(t.Caller, t.entry)
		return true, false
	case r.status.Role != consensus.Leader, written && r.status.Vote.Leader != t.entry.Leader:
		cause := r.RefuseAsNonLeader()
		if written {
			cause = ErrLostLeadership
		}
		t.abandon(r, cause)
		return true, false
	case !written && r.withheld != nil:
		t.abandon(r, r.withheld)
		return true, false
	case written || r.times.blocked():
		return false, false
	}
	// This member may have been elected after the round's own refresh.
	r.times.refresh()
	if r.times.waits() {
		return false, false
	}
	if !r.times.writes() {
		r.answerDone(t.Caller, codec.LogID{})
		return true, false
	}
	r.times.trust()
	r.times.write()
	t.entry = r.status.LastLog
	return false, true
}

func (t *trusting) abandon(r *Replica, cause error) {
	if !t.entry.IsZero() {
		cause = &contract.UnknownError{LogID: t.entry, Cause: cause}
	}
	r.answerFailed(t.Caller, cause)
}
