package replica

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/admission"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/pipeline"
)

// forwarding sends local callers' proposals to the leader. A proposal is repeated only after its receiver answered that it
// does not lead, or has no room; otherwise its outcome is unknown.
//
//	line --there is room--> sent --answer--> its caller
//	refused <--the leader is full--'
type forwarding struct {
	r         *Replica
	number    uint64 // of the newest one sent; starts at a random value, so that answers from before a restart never match
	sent      map[uint64]*Forward
	sentBytes int // Invariant: the cost of sent
	// line has the proposals that wait for room among the sent ones, oldest first. Those that the leader refused for a lack
	// of room come before them. Nothing is sent before pausedUntil.
	line, refused []*Forward
	// aside has those from the line whose callers are likely to hang up; see pipeline/admit.go.
	aside       []*Forward
	lineBytes   int // Invariant: the cost of line and refused
	pausedUntil timer
	// window limits the sent proposals by time: the leader can't see those that wait for a slow link to it. A result shows
	// that all earlier ones are done. answered is the position of the newest one with a result. movedAt is when the leader
	// last answered a newer one.
	window   admission.Window
	answered codec.Index
	movedAt  consensus.Instant
	// leader is the known one. After a change, until bounds the wait for the next leader, and for answers of the last
	// one, which still come after a transfer. It is not set if nothing waits.
	leader codec.NodeID
	until  timer
	// overloaded counts the proposals that were refused because they would have been late.
	overloaded uint64
}

// Submitted is the outcome of a forwarded proposal in this member's own intake.
type Submitted struct {
	own      *Forward // proposal of a local caller that was refused and goes on to the leader; nil for another node's
	answer   codec.Packet
	cost     int
	deadline timer // for sending the answer
	until    timer // how long the answer waits for a connection
}

func (r *Replica) submitted(results []Submitted) {
	for i := range results {
		if x := &results[i]; x.own != nil {
			x.own.release()
			r.forwarding.lineUp(x.own)
		} else {
			r.serving.answer(x)
		}
	}
}

func newForwarding(r *Replica) forwarding {
	return forwarding{r: r, number: r.cfg.Life, sent: map[uint64]*Forward{}, window: newForwardWindow()}
}

// newForwardWindow returns a window for a distant leader, since a follower does not know how far away its own is.
func newForwardWindow() admission.Window {
	return admission.Window{StartBytes: 4 << 20, StartLatency: 100 * time.Millisecond}
}

// takeNumber returns an unused number. Removal queries take theirs here too, because they are
// answered by the same kind of message as proposals.
func (w *forwarding) takeNumber() uint64 {
	w.number++
	return w.number
}

// position returns the place of a proposal's number in this life.
func (w *forwarding) position(number uint64) codec.Index { return codec.Index(number - w.r.cfg.Life) }

// noteDown empties the window if the leader's answers may be lost.
func (w *forwarding) noteDown(peer codec.NodeID) {
	if peer == w.leader {
		w.window = newForwardWindow()
	}
}

func (w *forwarding) deadline() consensus.Instant {
	return min(w.until.deadline(), w.pausedUntil.deadline(), w.windowDeadline())
}

// windowDeadline returns when a window without answers is given up, if a proposal waits for that.
// A leader drops packets for which it has no room.
func (w *forwarding) windowDeadline() consensus.Instant {
	if w.lineBytes == 0 || w.window.Next() == 0 {
		return consensus.Never
	}
	return w.movedAt.Add(2 * w.r.cfg.ElectionTimeoutMax)
}

func (w *forwarding) pause() {
	w.pausedUntil = timerAt(w.r.now.Add(w.r.cfg.HeartbeatInterval / 2))
}

func (w *forwarding) hasRoom() bool {
	return !w.pausedUntil.set && w.sentBytes < w.r.cfg.Shared.Forwarded.Max(w.r.cfg.ForwardBytesMax) && w.window.Room() > 0
}

// refuseIfLate refuses a proposal that can't be answered in time behind so many bytes, and reports whether it did.
func (w *forwarding) refuseIfLate(f *Forward, ahead int) bool {
	r, needs := w.r, w.needs(ahead)
	if !f.deadline.set || f.abandoned != nil || needs <= f.left(r.now) {
		return false
	}
	w.overloaded++
	r.answerFailed(f.Caller, &pipeline.OverloadError{Needs: needs, Left: f.left(r.now)})
	return true
}

// refuseAged refuses the proposals in line that have used up a quarter of their time. An overloaded
// leader would admit them ahead of newer ones, just before their deadlines, and answer too late.
func (w *forwarding) refuseAged() {
	r := w.r
	w.line = slices.DeleteFunc(w.line, func(f *Forward) bool {
		waited := time.Duration(r.now - f.arrived)
		if !f.deadline.set || f.abandoned != nil || waited <= f.Timeout/4 {
			return false
		}
		w.lineBytes -= f.cost
		w.overloaded++
		r.answerFailed(f.Caller, &pipeline.OverloadError{})
		return true
	})
}

// needs returns how long a proposal will take behind so many bytes in line, 0 if there is no overload.
func (w *forwarding) needs(ahead int) time.Duration {
	a := pipeline.Allowance{Forecast: w.window.Forecast(), Margin: w.window.Margin()}
	return a.Needs(0, ahead)
}

// idle reports whether no local caller waits.
func (w *forwarding) idle() bool {
	return len(w.sent) == 0 && len(w.line) == 0 && len(w.refused) == 0 && len(w.aside) == 0
}

func (w *forwarding) countSent(bytes int) {
	w.sentBytes += bytes
	w.r.cfg.Shared.Forwarded.Add(bytes)
}

// ForwardCost returns the bytes that a waiting proposal counts for.
func ForwardCost(data []byte) int { return len(data) + pipeline.EntryOverhead }

func (f *Forward) begin(r *Replica) {
	f.cost, f.arrived = ForwardCost(f.Proposal.Data), r.now
	if f.Timeout > 0 {
		f.deadline = timerAt(r.now.Add(min(f.Timeout, time.Duration(consensus.Never-r.now))))
	}
	r.forwarding.lineUp(f)
}

// left returns the time until the caller's deadline, at least a nanosecond, or 0 if it has none.
func (f *Forward) left(now consensus.Instant) time.Duration {
	if !f.deadline.set {
		return 0
	}
	return max(1, time.Duration(f.deadline.at-now))
}

func (l abandonForward) begin(r *Replica) {
	f, w := l.forward, &r.forwarding
	f.abandoned = &pipeline.UnknownError{Cause: l.cause}
	if f.ticket == nil {
		w.window.NoteDeparture(pipeline.Departure{
			Entries: 1, Waited: time.Duration(r.now - f.arrived), Left: cmp.Or(f.left(r.now), math.MaxInt64),
			Admitted: w.sent[f.number] == f && f.to != 0,
		})
	}
	if f.ticket != nil {
		r.intake.Withdraw(f.ticket, f.abandoned)
	}
	if w.sent[f.number] == f {
		if f.to != 0 && r.Understands(f.to, codec.Level3) {
			r.SendControl(f.to, control.Withdraw{Proposal: f.number})
		}
		w.end(f, pipeline.Result{}, f.abandoned)
	}
	f.Proposal.Data = nil // it may stay in line for a while
}

func (w *forwarding) lineUp(f *Forward) {
	w.advance()
	ahead := w.lineBytes
	if w.window.Patience().Most > 0 { // most of the line will hang up
		ahead = 0
	}
	switch {
	case w.refuseIfLate(f, ahead):
	case w.lineBytes == 0 && w.hasRoom():
		w.sendOrSetAside(f)
	default:
		w.line, w.lineBytes = append(w.line, f), w.lineBytes+f.cost
	}
}

// advance sends the waiting proposals that have room. The last one may exceed the limit, so its size is no disadvantage.
func (w *forwarding) advance() {
	r := w.r
	if r.now >= w.windowDeadline() {
		w.window = newForwardWindow()
	}
	w.updateWindow()
	if w.pausedUntil.pending(r.now) {
		return
	}
	w.pausedUntil = timer{}
	for len(w.aside) > 0 && (w.aside[0].abandoned != nil || (w.hasRoom() && w.endsWaitAside(w.aside[0]))) {
		f := w.aside[0]
		w.aside[0], w.aside = nil, w.aside[1:]
		if !w.refuseIfLate(f, 0) {
			w.send(f)
		}
	}
	for _, line := range [...]*[]*Forward{&w.refused, &w.line} {
		for len(*line) > 0 && w.hasRoom() {
			f := (*line)[0]
			(*line)[0], *line = nil, (*line)[1:]
			w.lineBytes -= f.cost
			if !w.refuseIfLate(f, 0) {
				w.sendOrSetAside(f)
			}
		}
	}
}

func (w *forwarding) updateWindow() {
	w.window.Update(w.r.now, w.answered, w.answered, w.lineBytes > 0)
}

// sendOrSetAside sends a proposal unless its caller is likely to hang up before the answer.
func (w *forwarding) sendOrSetAside(f *Forward) {
	patience := w.window.Patience()
	if patience.Most > 0 && f.abandoned == nil && patience.RunsOut(time.Duration(w.r.now-f.arrived), w.needs(0)) {
		w.aside = append(w.aside, f)
		return
	}
	w.send(f)
}

// endsWaitAside reports whether a caller has proved patient, or there is nothing else to send.
func (w *forwarding) endsWaitAside(f *Forward) bool {
	if w.window.Patience().Outlasted(time.Duration(w.r.now - f.arrived)) {
		return true
	}
	return w.lineBytes == 0 && w.needs(0) == 0
}

// receiver returns the node that a proposal goes to now: this one, or the leader. If there is none, wait says whether that may change soon.
// A leader that was restarted refuses proposals until it resumes under the same vote.
func (w *forwarding) receiver(f *Forward) (id codec.NodeID, wait bool) {
	r, leader := w.r, w.r.status.Leader
	refuses := f.retry.set && f.under == r.status.Vote && (f.retry.pending(r.now) || !r.core.HearsLeader(r.now))
	switch {
	case r.removal.removed != nil:
		return 0, false
	case leader == 0:
		return 0, w.until.pending(r.now)
	case leader == r.cfg.Node, !refuses && r.streams.Connected(leader): // a lost message would leave the outcome unknown
		return leader, false
	}
	return 0, !f.until.expired(r.now)
}

// send passes on a local caller's proposal that no node has: it was not sent yet, or its receiver has refused it.
func (w *forwarding) send(f *Forward) {
	r := w.r
	to, wait := w.receiver(f)
	switch {
	case f.abandoned != nil: // while it waited in line, or in this node's own intake
		r.answerFailed(f.Caller, f.abandoned)
		return
	case r.failure != nil || r.shutdown.draining:
		r.answerFailed(f.Caller, r.StopCause())
		return
	case to == 0 && !wait:
		r.answerFailed(f.Caller, r.proposals.refuse(1))
		return
	case to == r.cfg.Node:
		w.propose(f)
		return
	}
	f.number, f.to = w.takeNumber(), to
	w.sent[f.number] = f
	w.countSent(f.cost)
	if wait { // round continues with it
		if r.status.Leader != 0 {
			f.until.startOnce(r.now.Add(r.cfg.ElectionTimeoutMin))
			w.until = timerAt(max(w.until.at, f.until.at))
		}
		return
	}
	if !f.claim() {
		w.end(f, pipeline.Result{}, errCallerLeft)
		return
	}
	f.under, f.stamp = r.status.Vote, int64(r.now)
	f.logEnd = r.status.LastLog
	w.updateWindow()
	if w.window.Next() == 0 {
		w.movedAt = r.now
	}
	w.window.Append(admission.Frame{Last: w.position(f.number), Entries: 1, Bytes: f.cost})
	w.sendTrace(f)
	p := &f.Proposal
	forward := codec.Forward{Kind: p.Kind, IfLeader: p.IfLeader, Data: p.Data}
	if r.Understands(to, codec.Level3) {
		forward.Timeout = f.left(r.now)
	}
	size := codec.DataHeaderSize + codec.ForwardHeaderSize + codec.ForwardTimeoutSize + len(p.Data)
	body := codec.AppendForward(make([]byte, codec.DataHeaderSize, size), &forward)
	m := codec.Message{Kind: codec.MessageForward, Group: r.cfg.Group, Vote: r.status.Vote, Stream: f.number, Stamp: f.stamp}
	r.streams.Send(codec.LaneAppend, codec.Packet{Node: to, Message: m, Data: codec.SealData(body)}, codec.FrameMeta{})
}

// claim reports whether the caller still waits. From then on it can't know that the proposal did not happen, until release.
func (f *Forward) claim() bool { return f.Claim == nil || f.Claim() }

func (f *Forward) release() {
	if f.Release != nil {
		f.Release()
	}
}

// propose submits a local caller's proposal to this node's own intake. If the leadership is lost first, it is forwarded
// after all.
func (w *forwarding) propose(f *Forward) {
	if !f.claim() {
		w.r.answerFailed(f.Caller, errCallerLeft)
		return
	}
	post := w.r.post
	var err error
	f.ticket, err = w.r.intake.Enqueue(&f.Proposal, f.left(w.r.now), func(result pipeline.Result, err error) {
		_, left := err.(*NotLeaderError)
		if !left || !post(func(m *Mail) { m.Results = append(m.Results, Submitted{own: f}) }) {
			f.Caller.Answer(result, err)
		}
	})
	if err != nil {
		w.r.answerFailed(f.Caller, err)
	}
}

func (w *forwarding) noteLeader(leader codec.NodeID) {
	if w.leader != 0 && w.leader != leader {
		w.until = timerAt(w.r.now.Add(w.r.cfg.ElectionTimeoutMin))
		w.window = newForwardWindow()
	}
	w.leader = leader
}

func (w *forwarding) round() {
	if w.until.set {
		w.followLeader()
	}
	if w.pausedUntil.set || w.lineBytes > 0 || len(w.aside) > 0 || w.window.Next() != 0 {
		w.advance()
	}
}

// followLeader sends the proposals that waited for a leader, and gives up on the answers of a former one.
func (w *forwarding) followLeader() {
	over := !w.until.pending(w.r.now)
	if over {
		w.until = timer{}
	}
	for _, f := range w.inOrder() {
		switch _, wait := w.receiver(f); {
		case f.to == 0 && !wait:
			w.sendAgain(f)
		case f.to != 0 && over && f.to != w.r.status.Leader:
			w.end(f, pipeline.Result{}, &pipeline.UnknownError{Cause: ErrLeaderChanged})
		}
	}
}

func (w *forwarding) inOrder() []*Forward {
	if len(w.sent) == 0 {
		return nil
	}
	return slices.SortedFunc(maps.Values(w.sent), func(a, b *Forward) int { return int(int64(a.number - b.number)) })
}

// takeBack removes a proposal that no other node has from the sent ones.
func (w *forwarding) takeBack(f *Forward) {
	f.release()
	delete(w.sent, f.number)
	w.countSent(-f.cost)
}

func (w *forwarding) sendAgain(f *Forward) {
	w.takeBack(f)
	w.send(f)
}

// endAll answers all callers when the member ends.
func (w *forwarding) endAll(cause error) {
	w.lose(cause, func(*Forward) bool { return true })
	for _, f := range slices.Concat(w.refused, w.aside, w.line) {
		w.r.answerFailed(f.Caller, cause)
	}
	w.refused, w.aside, w.line = nil, nil, nil
	w.lineBytes = 0
}

func (w *forwarding) lose(cause error, which func(*Forward) bool) {
	for _, f := range w.inOrder() {
		if which(f) {
			w.end(f, pipeline.Result{}, &pipeline.UnknownError{Cause: cause})
		}
	}
}

func (w *forwarding) end(f *Forward, result pipeline.Result, err error) {
	delete(w.sent, f.number)
	w.countSent(-f.cost)
	w.r.answer(f.Caller, result, err)
}

func (w *forwarding) replied(p *codec.Packet) {
	r := w.r
	if r.removal.handleAnswer(p) {
		return
	}
	if at := w.position(p.Message.Stream); at > w.answered && at <= w.position(w.number) { // even if its caller has left
		if w.movedAt = r.now; p.Message.Status == codec.StatusOK {
			w.answered = at
		} else {
			w.window.Forget(at)
		}
	}
	// The number alone could match an answer to an earlier life of this node, and the caller would
	// get the result of another command.
	f := w.sent[p.Message.Stream]
	if f == nil || f.to != p.Node || f.stamp != p.Message.Stamp {
		return
	}
	if p.Message.Status == codec.StatusOK {
		// A result proves that its entry is committed, so this member can apply it without waiting
		// for the next heartbeat. But an entry that was here before the proposal left is not the
		// proposal's: a leader whose disk was restored has used its log ID again.
		if p.Message.Log.Compare(f.logEnd) > 0 {
			r.Step(consensus.Input{Kind: consensus.InputAnswered, Peer: p.Node, Message: codec.Message{Vote: p.Message.Vote}, Log: p.Message.Log})
		}
		w.end(f, pipeline.Result{LogID: p.Message.Log, Data: p.Data.Payload()}, nil)
		return
	}
	refusal, err := codec.ReadRefusal(p.Data.Payload())
	if err == nil && refusal.Reason == codec.RefusalNotLeader {
		if f.under == r.status.Vote && f.to == r.status.Leader { // it is about to lead again, or has removed this node
			r.removal.leaderRefused()
			f.retry = timerAt(r.now.Add(r.cfg.HeartbeatInterval))
		}
		w.sendAgain(f)
		return
	}
	if err == nil && refusal.Reason == codec.RefusalOverload {
		// The backlog is the leader's. Proposals that waited here too would be at a disadvantage there.
		w.window = newForwardWindow()
		w.refuseAged()
	}
	if err == nil && refusal.Reason == codec.RefusalBusy {
		w.takeBack(f)
		w.lineBytes += f.cost
		w.refused = append(w.refused, f)
		w.pause()
		return
	}
	if err != nil {
		r.countMalformed()
		err = &pipeline.UnknownError{Cause: fmt.Errorf("answer from node %d: %w", p.Node, err)}
	} else {
		err = ErrorOf(p.Node, r.cfg.GroupInErrors, p.Message.Log, f.Proposal.IfLeader, &refusal)
	}
	w.end(f, pipeline.Result{}, err)
}
