package replica

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/pipeline/session"
)

// forwarding sends proposals to the leader, and proposes those of other nodes here. A proposal is repeated only after
// its receiver answered that it does not lead; otherwise its outcome is unknown.
type forwarding struct {
	r         *Replica
	number    uint64 // of the newest one sent; starts at a random value, so that answers from before a restart never match
	sent      map[uint64]*Forward
	sentBytes int
	// leader is the known one. After a change, until bounds the wait for the next leader, and for answers of the last
	// one, which still come after a transfer; 0 if nothing waits.
	leader codec.NodeID
	until  consensus.Instant
	late   []Submitted // answers for nodes to which there is no connection yet
	taken  int         // unanswered bytes of other nodes' proposals
	traced map[codec.NodeID]control.TraceContext
}

// Submitted is the outcome of a forwarded proposal in this member's own intake.
type Submitted struct {
	own    *Forward // proposal of a local caller that was refused and goes on to the leader; nil for another node's
	answer codec.Packet
	cost   int
	until  consensus.Instant // how long the answer waits for a connection; 0 before it has to
}

func newForwarding(r *Replica) forwarding {
	return forwarding{r: r, number: r.cfg.Life, sent: map[uint64]*Forward{}, traced: map[codec.NodeID]control.TraceContext{}}
}

// idle reports whether no caller waits, here or on another node.
func (w *forwarding) idle() bool { return len(w.sent) == 0 && w.taken == 0 }

func (w *forwarding) countSent(bytes int) {
	w.sentBytes += bytes
	w.r.cfg.Shared.Forwarded.Add(bytes)
}

func (w *forwarding) countTaken(bytes int) {
	w.taken += bytes
	w.r.cfg.Shared.Taken.Add(bytes)
}

// ForwardCost returns the bytes that a waiting proposal counts for.
func ForwardCost(data []byte) int { return len(data) + pipeline.EntryOverhead }

func (f *Forward) begin(r *Replica) {
	f.cost = ForwardCost(f.Proposal.Data)
	r.forwarding.send(f)
}

func (l abandonForward) begin(r *Replica) {
	l.forward.abandoned = &pipeline.UnknownError{Cause: l.cause}
	if w := &r.forwarding; w.sent[l.forward.number] == l.forward {
		w.end(l.forward, pipeline.Result{}, l.forward.abandoned)
	}
}

// receiver returns the node that a proposal goes to now: this one, or the leader. If there is none, wait says whether that may change soon.
// A leader that was restarted refuses proposals until it resumes under the same vote.
func (w *forwarding) receiver(f *Forward) (id codec.NodeID, wait bool) {
	r, leader := w.r, w.r.status.Leader
	refuses := f.retry != 0 && f.under == r.status.Vote && (r.now < f.retry || !r.core.HearsLeader(r.now))
	switch {
	case r.removal.removed != nil:
		return 0, false
	case leader == 0:
		return 0, r.now < w.until
	case leader == r.cfg.Node, !refuses && r.streams.Connected(leader): // a lost message would leave the outcome unknown
		return leader, false
	}
	return 0, f.until == 0 || r.now < f.until
}

// send passes on a local caller's proposal that no node has: it was not sent yet, or its receiver has refused it.
func (w *forwarding) send(f *Forward) {
	r := w.r
	to, wait := w.receiver(f)
	switch {
	case f.abandoned != nil: // while it was in this node's own intake
		r.answerFailed(f.Caller, f.abandoned)
		return
	case r.failure != nil || r.shutdown.draining:
		r.answerFailed(f.Caller, r.StopCause())
		return
	case to == 0 && !wait:
		r.answerFailed(f.Caller, r.refuse(1))
		return
	case to == r.cfg.Node:
		w.propose(f)
		return
	case w.sentBytes > 0 && w.sentBytes+f.cost > r.cfg.Shared.Forwarded.Max(r.cfg.ForwardBytesMax):
		r.refusals.ForwardFull++
		r.answerFailed(f.Caller, &pipeline.BusyError{What: "forwarded proposals", Bytes: w.sentBytes, Limit: r.cfg.Shared.Forwarded.Max(r.cfg.ForwardBytesMax)})
		return
	}
	w.number++
	f.number, f.to = w.number, to
	w.sent[f.number] = f
	w.countSent(f.cost)
	if wait { // round continues with it
		if r.status.Leader != 0 {
			f.until = cmp.Or(f.until, r.now.Add(r.cfg.ElectionTimeoutMin))
			w.until = max(w.until, f.until)
		}
		return
	}
	if !f.claim() {
		w.end(f, pipeline.Result{}, errCallerLeft)
		return
	}
	f.under, f.stamp = r.status.Vote, int64(r.now)
	w.sendTrace(f)
	p := &f.Proposal
	body := codec.AppendForward(make([]byte, codec.DataHeaderSize, codec.DataHeaderSize+codec.ForwardHeaderSize+len(p.Data)),
		&codec.Forward{Kind: p.Kind, IfLeader: p.IfLeader, Data: p.Data})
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
	f.Proposal.Unordered = true
	err := w.r.intake.SubmitAsync(&f.Proposal, func(result pipeline.Result, err error) {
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
		w.until = w.r.now.Add(w.r.cfg.ElectionTimeoutMin)
	}
	w.leader = leader
}

func (w *forwarding) round() {
	if late := w.late; len(late) > 0 {
		w.late = nil
		w.proposed(late)
	}
	if w.until == 0 {
		return
	}
	over := w.r.now >= w.until
	if over {
		w.until = 0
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

func (w *forwarding) sendAgain(f *Forward) {
	f.release()
	delete(w.sent, f.number)
	w.countSent(-f.cost)
	w.send(f)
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
	f := w.sent[p.Message.Stream]
	if f == nil || f.to != p.Node || f.stamp != p.Message.Stamp {
		return
	}
	if p.Message.Status == codec.StatusOK {
		w.end(f, pipeline.Result{LogID: p.Message.Log, Data: p.Data.Payload()}, nil)
		return
	}
	refusal, err := codec.ReadRefusal(p.Data.Payload())
	if err == nil && refusal.Reason == codec.RefusalNotLeader {
		if f.under == r.status.Vote && f.to == r.status.Leader { // it is about to lead again, or has removed this node
			r.removal.leaderRefused()
			f.retry = r.now.Add(r.cfg.HeartbeatInterval)
		}
		w.sendAgain(f)
		return
	}
	if err != nil {
		r.malformed++
		err = &pipeline.UnknownError{Cause: fmt.Errorf("answer from node %d: %w", p.Node, err)}
	} else {
		err = ErrorOf(p.Node, r.cfg.GroupInErrors, p.Message.Log, f.Proposal.IfLeader, &refusal)
	}
	w.end(f, pipeline.Result{}, err)
}

// take proposes a peer's proposal and answers it. An immediate refusal proves that nothing was appended.
func (w *forwarding) take(p *codec.Packet) {
	r := w.r
	answer := codec.Packet{Node: p.Node, Message: codec.Message{
		Kind: codec.MessageForwardReply, Group: r.cfg.Group, Vote: r.status.Vote, Stream: p.Message.Stream, Stamp: p.Message.Stamp,
	}}
	if query, is := control.DecodeRemovalQuery(p); is && r.removal.handleRemovalQuery(query) {
		return
	}
	proposal, err := w.readProposal(p)
	cost, limit := ForwardCost(proposal.Data), max(r.cfg.ProposalBytesMax, r.cfg.FrameBytesMax, answerBytesMin)
	switch {
	case err != nil:
		r.Drop(p.Node, "refused an unreadable proposal forwarded by a peer", err)
	case r.failure != nil:
		err = r.StopCause()
	case r.status.Leader != r.cfg.Node && !r.proposals.paused():
		err = r.NotLeading()
	case !r.book.IsMember(p.Node): // it finds out whether it was removed
		err = &NotLeaderError{Node: r.cfg.Node, Group: r.cfg.GroupInErrors}
	case w.taken > 0 && w.taken+cost > r.cfg.Shared.Taken.Max(r.cfg.ForwardBytesMax):
		r.refusals.ForwardFull++
		err = &pipeline.BusyError{What: "proposals from other nodes", Bytes: w.taken, Limit: r.cfg.Shared.Taken.Max(r.cfg.ForwardBytesMax)}
	default:
		post, end := r.post, w.follow(p, &proposal)
		err = r.intake.SubmitAsync(&proposal, func(result pipeline.Result, err error) {
			end(result.LogID, err)
			fillAnswer(&answer, result, err, limit)
			post(func(m *Mail) { m.Results = append(m.Results, Submitted{answer: answer, cost: cost}) })
		})
		if err != nil {
			end(codec.LogID{}, err)
		}
	}
	if err != nil {
		fillAnswer(&answer, pipeline.Result{}, err, limit)
		r.streams.Send(codec.LaneAppend, answer, codec.FrameMeta{})
		return
	}
	w.countTaken(cost)
}

// readProposal decodes a peer's proposal. An entry that can't be applied must not enter the log, since it would stop
// every node.
func (w *forwarding) readProposal(p *codec.Packet) (pipeline.Proposal, error) {
	f, err := codec.ReadForward(p.Data.Payload())
	if err != nil {
		return pipeline.Proposal{}, err
	}
	out := pipeline.Proposal{Data: f.Data, Kind: f.Kind, IfLeader: f.IfLeader, Unordered: true}
	if f.Kind == codec.EntrySession {
		e, err := session.ReadEntry(f.Data)
		if err != nil {
			return out, err
		}
		if e.Session >= session.Clock {
			return out, fmt.Errorf("session %d, want one of a client, below 1<<63: %w", e.Session, codec.ErrCorrupt)
		}
		if e.Op == session.OpRegister {
			out.Data = Registration(e.Session, w.r.cfg.SessionsMax, w.r.cfg.SessionBytesMax)
		}
	}
	return out, nil
}

// Registration returns the entry that opens a session on a leader with these limits.
func Registration(id session.ID, sessions, bytes uint64) []byte {
	return session.AppendEntry(nil, &session.Entry{Op: session.OpRegister, Session: id, Capacity: sessions, BytesMax: bytes})
}

// proposed sends the outcomes of proposals. Results for a slow peer are dropped beyond a limit, and reported as such.
func (w *forwarding) proposed(results []Submitted) {
	for i := range results {
		x := &results[i]
		if x.own != nil {
			x.own.release()
			w.send(x.own)
			continue
		}
		p := &x.answer
		if !w.r.streams.Connected(p.Node) { // it may have just started: its proposal came over a connection of its own
			x.until = cmp.Or(x.until, w.r.now.Add(w.r.cfg.ElectionTimeoutMin))
			if w.r.now < x.until {
				w.late = append(w.late, *x)
				continue
			}
		}
		w.countTaken(-x.cost)
		held := w.r.streams.HeldData(p.Node)
		if p.Message.Status == codec.StatusOK && held > 0 && held+len(p.Data.Bytes()) > w.r.cfg.ForwardBytesMax {
			fillAnswer(p, pipeline.Result{}, &pipeline.UnknownError{LogID: p.Message.Log, Cause: errAnswerDropped}, 0)
		}
		w.r.streams.Send(codec.LaneAppend, *p, codec.FrameMeta{})
	}
}
