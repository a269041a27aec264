package replica

import (
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/pipeline/session"
)

// entryTimes decides when a leader writes the time to the log; [timekeeper] decides which time. The
// time is a command of session [session.Clock] in a frame of its own, and applies to the entries
// that follow it.
//
//	10:00:00.000, tick | set x | set y | 10:00:00.120 | set z | ... | 10:00:01.000, tick
//
// A leader writes it if the log has a time already, or if [Config.EntryTime] is set and the cluster's
// protocol level allows it:
//
//   - after its election, and when a peer has returned, so that followers can check their clocks;
//   - before proposals;
//   - as a tick once in every [Config.TickInterval], whatever else it writes.
type entryTimes struct {
	r *Replica
	timekeeper

	// unread is the last index at which the log may have a time that this member did not write.
	unread codec.Index

	// The fields below describe the current leadership.
	vote     codec.Vote        // zero if this member does not lead
	due      bool              // the time is to be written even without proposals
	freshTo  consensus.Instant // proposals before this instant need no new time
	tickAt   consensus.Instant // when the next tick is due
	returned []codec.NodeID    // peers that are connected again and have not caught up yet
	// Until yieldUntil, the leader tries to transfer its leadership instead of writing the time; see
	// [entryTimes.beginRound]. yielded says that the transfer has begun.
	yieldUntil consensus.Instant
	yielded    bool
}

func newEntryTimes(r *Replica, clock func() int64, state *codec.LogState) entryTimes {
	t := entryTimes{r: r, timekeeper: newTimekeeper(r, clock)}
	for f := range state.All() {
		if mayHoldTime(f) { // its entries are on disk
			t.unread = f.Last()
		}
	}
	return t
}

// A frame with the time has at most a registration before it.
const (
	timeFrameEntriesMax = 2
	timeFrameBytesMax   = codec.FrameHeaderSize + 64
)

// mayHoldTime reports whether a frame has the kind and size of those that [entryTimes.write] makes.
func mayHoldTime(f *codec.FrameMeta) bool {
	return f.Kind == codec.EntrySession && f.Count <= timeFrameEntriesMax && f.Size <= timeFrameBytesMax
}

// noteFrame is called for each frame that the leader has sent.
func (t *entryTimes) noteFrame(f codec.Frame, meta *codec.FrameMeta) {
	if !mayHoldTime(meta) {
		return
	}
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

// beginRound notes the elapsed time. A leader whose monotonic clock has leapt can't tell whether it
// was suspended or its clock is faulty. The other members can, so it lets one of them lead.
func (t *entryTimes) beginRound() {
	r := t.r
	t.advanceUptime()
	leapt := time.Duration(r.now-r.expected) > ClockLeadMax
	if leapt && t.writes() && !t.onlyVoter() {
		t.yieldUntil, t.yielded = r.now.Add(2*r.cfg.ElectionTimeoutMin), false
	}
}

// yield transfers the leadership once a successor has answered. It tries that once.
func (t *entryTimes) yield() {
	r := t.r
	switch {
	case r.status.Transferee != 0:
	case t.yielded:
		t.yieldUntil, r.again = 0, true
	default:
		r.Step(consensus.Input{Kind: consensus.InputTransfer, Any: true})
		t.yielded = !r.out.Refused
	}
}

// refresh takes note of the applied time and of a new leadership. It precedes the proposals of a round.
func (t *entryTimes) refresh() {
	r := t.r
	t.observe()
	if r.status.Role != consensus.Leader {
		t.vote, t.yieldUntil = codec.Vote{}, 0
		return
	}
	if t.vote == r.status.Vote {
		return
	}
	t.vote, t.due, t.freshTo, t.tickAt, t.returned = r.status.Vote, true, 0, r.now, nil
	t.unread = min(max(t.unread, r.status.Snapshot.Index), r.status.LastLog.Index)
	t.beginLeadership()
}

// waits reports whether this leader can't tell the time yet, so that proposals have to wait: it
// yields, or has to apply more to learn whether the log has a time, and which. The applier then
// brings another round.
func (t *entryTimes) waits() bool {
	if t.r.now < t.yieldUntil {
		return true
	}
	applier := t.r.applier
	if t.checked || applier.Applied() >= t.unread {
		return false
	}
	applier.AwaitRoom()
	return applier.Applied() < t.unread
}

// writes reports whether this member leads a group whose entries have a time.
func (t *entryTimes) writes() bool {
	r := t.r
	if r.status.Role != consensus.Leader || r.failure != nil {
		return false
	}
	return r.applier.Time() != 0 || (r.cfg.EntryTime && r.levels.reached(timeLevel))
}

func (t *entryTimes) mayWrite() bool { return !t.r.status.Blocked && !t.waits() && t.writes() }

func (t *entryTimes) tickDue() bool { return t.r.cfg.TickInterval > 0 && t.r.now >= t.tickAt }

// beforeProposals writes the time if it has changed. Its resolution is a millisecond, so most
// batches cost nothing.
func (t *entryTimes) beforeProposals() {
	if t.r.now >= t.freshTo && t.writes() {
		t.write()
	}
}

// round writes the time if it is due without proposals.
func (t *entryTimes) round() {
	if t.vote.IsZero() {
		return
	}
	if t.r.now < t.yieldUntil {
		t.yield()
	}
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
	case r.now < t.yieldUntil:
		return t.yieldUntil
	case !t.mayWrite():
		return consensus.Never
	case t.due || t.vote != r.status.Vote:
		return r.now
	case r.cfg.TickInterval > 0:
		return t.tickAt
	}
	return consensus.Never
}

// write appends the time to the log. If that is refused, the next proposals are refused or wait, too.
func (t *entryTimes) write() {
	r := t.r
	tick := t.tickDue()
	if tick {
		t.tickAt = r.now.Add(r.cfg.TickInterval)
	}
	t.due = false
	count, body := uint32(1), make([]byte, codec.FrameHeaderSize, timeFrameBytesMax)
	if r.applier.Time() == 0 {
		body = codec.AppendEntry(body, Registration(session.Clock, r.cfg.SessionsMax+1, 0)) // for older versions
		count++
	}
	e := session.Time(t.next(), tick)
	body = codec.AppendEntry(body, session.AppendEntry(nil, &e))
	r.in = consensus.Input{Kind: consensus.InputPropose}
	r.in.Frame = codec.FrameMeta{Group: r.cfg.Group, Kind: codec.EntrySession, Count: count, Size: len(body)}
	r.core.Step(r.now, &r.in, &r.out)
	if r.out.Refused {
		r.carryOut(codec.Frame{})
		return
	}
	t.freshTo = r.now.Add(time.Millisecond)
	f, err := codec.SealFrame(body, r.out.Write.Frame, codec.CompressionNone)
	if err != nil {
		panic("BUG: the time makes no frame: " + err.Error())
	}
	r.carryOut(f)
}

// TrustClock asks a leader to advance the time of entries to its clock, however far ahead that is.
// The answer has the ID of the entry with that time, or a zero ID if entries have no time.
type TrustClock struct{ Caller Caller }

// trusting is a [TrustClock] in progress.
type trusting struct {
	TrustClock
	entry codec.LogID // zero until the time is written
}

func (c TrustClock) begin(r *Replica) { r.requests.add(&trusting{TrustClock: c}) }

func (c *trusting) caller() Caller { return c.Caller }

func (c *trusting) advance(r *Replica) (done, stepped bool) {
	t, written := &r.times, !c.entry.IsZero()
	switch {
	case written && r.committed(c.entry):
		r.answerDone(c.Caller, c.entry)
		return true, false
	case r.status.Role != consensus.Leader, written && r.status.Vote.Leader != c.entry.Leader:
		cause := r.NotLeading()
		if written {
			cause = ErrLostLeadership
		}
		c.abandon(r, cause)
		return true, false
	case written || r.status.Blocked:
		return false, false
	}
	t.refresh()
	if t.waits() {
		return false, false
	}
	if !t.writes() {
		r.answerDone(c.Caller, codec.LogID{})
		return true, false
	}
	t.trust()
	t.write()
	c.entry = r.status.LastLog
	return false, true
}

func (c *trusting) abandon(r *Replica, cause error) {
	if !c.entry.IsZero() {
		cause = &pipeline.UnknownError{LogID: c.entry, Cause: cause}
	}
	r.answerFailed(c.Caller, cause)
}
