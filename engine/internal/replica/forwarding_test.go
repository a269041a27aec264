package replica

import (
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/internal/session"
	"github.com/millrace/millrace/pipeline"
)

func forwarding1(data string) (*Forward, *answers) {
	a := &answers{}
	return &Forward{Caller: a, Proposal: pipeline.Proposal{Data: []byte(data), Kind: codec.EntryNormal}}, a
}

// TestAnswerThatCameBeforeTheLaneBroke: if a round's inbox has both, the caller gets the answer.
func TestAnswerThatCameBeforeTheLaneBroke(t *testing.T) {
	g, leader, follower := led(t, 3)
	f, a := forwarding1("x")
	follower.inbox.Requests = append(follower.inbox.Requests, f)
	follower.round()
	var reply codec.Packet
	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		if p.Message.Kind == codec.MessageForwardReply {
			reply = *p
			reply.Node = from
			return true
		}
		return false
	}
	g.until("the leader to answer", func() bool { return reply.Node == leader.id })
	follower.inbox.Packets, follower.inbox.Downs = append(follower.inbox.Packets, reply), append(follower.inbox.Downs, leader.id)
	follower.round()
	if len(a.errs) != 1 || a.errs[0] != nil || string(a.results[0].Data) != "1" {
		t.Fatalf("answered %v, %v", a.results, a.errs)
	}
	f, a = forwarding1("y")
	follower.inbox.Requests = append(follower.inbox.Requests, f)
	follower.round()
	follower.inbox.Downs = append(follower.inbox.Downs, leader.id)
	follower.round()
	if len(a.errs) != 1 || !errors.Is(a.errs[0], ErrLaneBroke) {
		t.Fatalf("without an answer: %v", a.errs)
	}
}

// TestRefusalOfAnEarlierLeadership: it says nothing about a leadership that the same node has won
// since, so the proposal goes there at once.
func TestRefusalOfAnEarlierLeadership(t *testing.T) {
	g, first, follower := led(t, 3)
	second := g.members[6-first.id-follower.id]
	var forward, refusal []codec.Packet
	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		held := *p
		held.Node = from
		switch p.Message.Kind {
		case codec.MessageForward:
			forward = append(forward, held)
		case codec.MessageForwardReply:
			refusal = append(refusal, held)
		default:
			return false
		}
		return true
	}
	handOver := func(from, to *member) {
		from.inbox.Requests = append(from.inbox.Requests, Command{&answers{}, consensus.Input{Kind: consensus.InputTransfer, Peer: to.id}})
		g.until("the next one to lead", func() bool { return follower.Status().Leader == to.id && from.Status().Leader == to.id })
	}
	f, a := forwarding1("x")
	follower.inbox.Requests = append(follower.inbox.Requests, f)
	follower.round()
	handOver(first, second)
	first.inbox.Packets = append(first.inbox.Packets, forward...)
	g.until("the node that leads no more to refuse it", func() bool { return len(refusal) == 1 })
	handOver(second, first)
	g.lost = nil
	follower.inbox.Packets = append(follower.inbox.Packets, refusal...)
	g.pass(timeout / 10)
	if len(a.errs) != 1 || a.errs[0] != nil {
		t.Fatalf("answered %v, %v", a.results, a.errs)
	}
}

// TestAbandonedProposalIsNotSent: its caller stopped waiting before the round. A proposal that was
// already sent is forgotten.
func TestAbandonedProposalIsNotSent(t *testing.T) {
	_, _, follower := led(t, 3)
	f, a := forwarding1("x")
	follower.inbox.Requests = append(follower.inbox.Requests, f)
	follower.inbox.Abandon(f, nil)
	follower.round()
	if !follower.forwarding.idle() || len(a.errs) > 0 {
		t.Error("it waits for an answer")
	}
	f, a = forwarding1("y")
	follower.inbox.Requests = append(follower.inbox.Requests, f)
	follower.round()
	if follower.forwarding.idle() {
		t.Fatal("nothing was sent")
	}
	follower.inbox.Abandon(f, errors.New("gone"))
	follower.round()
	if !follower.forwarding.idle() || len(a.errs) != 1 {
		t.Errorf("%d wait, answered %v", len(follower.forwarding.sent), a.errs)
	}
}

// coldLog has every frame on disk, and its reads never finish.
type coldLog struct{ Log }

func (coldLog) Frame(codec.Index) (codec.Frame, bool) { return codec.Frame{}, false }

func (coldLog) ReadFrame(codec.Index, func(codec.Frame, error)) {}

// TestAnswersBehindAColdFrameAreBounded: answers wait behind frames that are read from disk. Those
// beyond the limit are dropped, and their callers are told.
func TestAnswersBehindAColdFrameAreBounded(t *testing.T) {
	r := newIdleReplica()
	r.cfg.ForwardBytesMax, r.streams = 250, pipeline.NewStreamStage(coldLog{}, nil, nil)
	at := codec.LogID{Leader: codec.LeaderID{Term: 3, Node: 1}, Index: 40}
	answer := func(to codec.NodeID, size int) codec.Message {
		x := []Submitted{{answer: codec.Packet{Node: to}}}
		fillAnswer(&x[0].answer, contract.Result{LogID: at, Data: make([]byte, size)}, nil, 1000)
		r.submitted(x)
		return x[0].answer.Message
	}
	r.streams.Send(codec.LaneAppend, &codec.Packet{Node: 2}, &codec.FrameMeta{First: 1, Count: 1})
	for _, want := range []codec.Status{codec.StatusOK, codec.StatusOK, codec.StatusRefused, codec.StatusRefused} {
		if m := answer(2, 100); m.Status != want || m.Log != at {
			t.Errorf("answered %+v, want status %v", m, want)
		}
	}
	if m := answer(3, 300); m.Status != codec.StatusOK {
		t.Errorf("a peer that waits for nothing was answered %+v", m)
	}
	if held := r.streams.HeldData(2); held < 200 || held > 250+2*200 {
		t.Errorf("%d bytes wait", held)
	}
}

// TestRefusalsKeepTheirMeaning: the caller gets the error that the leader returned.
func TestRefusalsKeepTheirMeaning(t *testing.T) {
	at := codec.LogID{Leader: codec.LeaderID{Term: 3, Node: 2}, Index: 40}
	want := codec.LeaderID{Term: 2, Node: 2}
	window := &session.WindowError{Session: 9, Serial: 2000}
	const taken = "another session has this id; register with a new one" // as other versions send it
	for _, c := range []struct{ err, told error }{
		{&contract.UnknownError{LogID: at, Cause: ErrLostLeadership}, &contract.UnknownError{LogID: at, Cause: &contract.ForwardError{Node: 7, Text: ErrLostLeadership.Error()}}},
		{&contract.NotLeaderError{Node: 7, Leader: codec.Node{ID: 2, Address: "a:1"}}, &contract.NotLeaderError{Node: 7, Leader: codec.Node{ID: 2, Address: "a:1"}}},
		{&contract.LeadershipError{Node: 7, Want: want, Vote: codec.Vote{Leader: at.Leader}}, &contract.LeadershipError{Node: 7, Want: want, Vote: codec.Vote{Leader: at.Leader}}},
		{&contract.BusyError{What: "intake", Bytes: 5, Limit: 4}, &contract.BusyError{What: "node 7: intake", Bytes: 5, Limit: 4}},
		{&contract.SessionExpiredError{Session: 9}, &contract.SessionExpiredError{Session: 9}},
		{&contract.AppliedError{Session: 9, Serial: 3, LogID: at}, &contract.AppliedError{Session: 9, Serial: 3, LogID: at}},
		{&contract.SessionAnsweredError{Session: 9, Serial: 3, Answered: 4}, &contract.SessionAnsweredError{Session: 9, Serial: 3, Answered: 4}},
		{fmt.Errorf("so %w", contract.ErrStopped), &contract.NotLeaderError{Node: 7}},
		{contract.ErrNotMember, &contract.ForwardError{Node: 7, Text: "not a member"}},
		{errors.New(taken), fmt.Errorf("%w: %w", &contract.ForwardError{Node: 7, Text: taken}, session.ErrTaken)},
		{window, &contract.ForwardError{Node: 7, Text: window.Error()}},
	} {
		var p codec.Packet
		fillAnswer(&p, contract.Result{}, c.err, 100)
		refusal, err := codec.ReadRefusal(p.Data.Payload())
		if err != nil || p.Message.Status != codec.StatusRefused {
			t.Fatal(err)
		}
		if told := ErrorOf(7, 0, p.Message.Log, want, &refusal); !reflect.DeepEqual(told, c.told) {
			t.Errorf("%v became %v, want %v", c.err, told, c.told)
		}
	}
}

// TestForwardsBesideAFailureAreAnswered: their callers wait for nothing else.
func TestForwardsBesideAFailureAreAnswered(t *testing.T) {
	_, _, follower := led(t, 3)
	var a answers
	failure := errors.New("the disk is gone")
	follower.inbox.Failure = failure
	follower.inbox.Requests = append(follower.inbox.Requests, &Forward{Caller: &a})
	follower.inbox.Results = append(follower.inbox.Results, Submitted{own: &Forward{Caller: &a}})
	follower.round()
	if len(a.errs) != 2 || !errors.Is(a.errs[0], failure) || !errors.Is(a.errs[1], failure) {
		t.Errorf("the two callers got %v", a.errs)
	}
}

// TestUnexpectedAnswersAreDropped: answers from another node, to an earlier boot, or that come
// twice are dropped; an unreadable one leaves the outcome unknown.
func TestUnexpectedAnswersAreDropped(t *testing.T) {
	r := &Replica{work: &Work{}}
	r.cfg.Life = 1
	r.connect(nil, &codec.LogState{})
	w := &r.forwarding
	f := &Forward{Caller: &answers{}, cost: 9}
	w.addSent(dispatch{number: 1, under: codec.LeaderID{Node: 2}, sentAt: 5}, []*Forward{f})
	ok := codec.Message{Kind: codec.MessageForwardReply, Status: codec.StatusOK, Stream: 1, Stamp: 5}
	for _, change := range []func(*codec.Packet){
		func(p *codec.Packet) { p.Node = 3 },
		func(p *codec.Packet) { p.Message.Stamp = 6 },
		func(p *codec.Packet) { p.Message.Stream++ },
	} {
		p := codec.Packet{Node: 2, Message: ok}
		change(&p)
		if w.replied(&p); len(r.work.Answers) != 0 {
			t.Fatalf("%+v was taken for the answer", p)
		}
	}
	p := codec.Packet{Node: 2, Message: ok, Data: codec.SealData([]byte{0, 0, 0, 0, 99})}
	p.Message.Status = codec.StatusRefused
	w.replied(&p)
	w.replied(&p)
	if a := r.work.Answers; len(a) != 1 || !errors.As(a[0].Err, new(*contract.UnknownError)) || !errors.Is(a[0].Err, codec.ErrVersion) {
		t.Errorf("answered %v", a)
	}
	if r.malformed != 1 || r.upstream.bytes != 0 || len(w.sent) != 0 {
		t.Errorf("%d malformed, %d bytes and %d calls left", r.malformed, r.upstream.bytes, len(w.sent))
	}
}

// TestProposalWaitsForALeaderThatResumes: after a restart of all nodes, the previous leader refuses
// proposals until it leads again under the same vote.
func TestProposalWaitsForALeaderThatResumes(t *testing.T) {
	g, leader, follower := led(t, 3)
	refused := false
	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		if p.Message.Kind != codec.MessageForward || refused {
			return false
		}
		refused = true
		answer := codec.Packet{Node: leader.id, Message: codec.Message{
			Kind: codec.MessageForwardReply, Status: codec.StatusRefused, Group: 1, Vote: p.Message.Vote, Stream: p.Message.Stream, Stamp: p.Message.Stamp,
		}}
		fillAnswer(&answer, contract.Result{}, &contract.NotLeaderError{Node: leader.id}, 1000)
		follower.inbox.Packets = append(follower.inbox.Packets, answer)
		return true
	}
	f, a := forwarding1("x")
	follower.inbox.Requests = append(follower.inbox.Requests, f)
	g.pass(timeout / 2)
	if !refused || len(a.errs) != 1 || a.errs[0] != nil {
		t.Fatalf("refused: %v, answered %v, %v", refused, a.results, a.errs)
	}
}

// TestOwnWriteIsAppliedWithItsAnswer: the follower does not wait for a heartbeat to learn of the
// commit.
func TestOwnWriteIsAppliedWithItsAnswer(t *testing.T) {
	g, _, follower := led(t, 3)
	g.lost = func(_ codec.NodeID, p *codec.Packet) bool { return p.Message.Kind == codec.MessageHeartbeat }
	f, a := forwarding1("x")
	follower.inbox.Requests = append(follower.inbox.Requests, f)
	g.until("the answer", func() bool { return len(a.errs) > 0 })
	if a.errs[0] != nil || follower.Given() != a.results[0].LogID.Index {
		t.Errorf("answered %v, %v; the follower's state machine has the entries up to %d", a.results, a.errs, follower.Given())
	}
}

// TestDroppedProposalsDoNotBlockTheQueue: a leader drops packets for which it has no room, and
// never answers them.
func TestDroppedProposalsDoNotBlockTheQueue(t *testing.T) {
	g, _, follower := led(t, 3)
	g.lost = func(_ codec.NodeID, p *codec.Packet) bool {
		// An old leader answers no queries either.
		return p.Message.Kind == codec.MessageForward || p.Message.Kind == codec.MessageForwardQuery
	}
	for range 2 {
		dropped, _ := forwarding1(string(make([]byte, 300<<10)))
		follower.inbox.Requests = append(follower.inbox.Requests, dropped)
	}
	g.pass(350 * time.Millisecond) // the window shrinks
	f, a := forwarding1("x")
	follower.inbox.Requests = append(follower.inbox.Requests, f)
	follower.round()
	if g.lost = nil; !follower.forwarding.waits() {
		t.Fatal("nothing waits in line")
	}
	if g.pass(10 * timeout); len(a.errs) != 1 || a.errs[0] != nil {
		t.Errorf("answered %v", a.errs)
	}
}

// evictedLog has no frame in memory, and counts the reads.
type evictedLog struct {
	Log
	reads int
}

func (*evictedLog) Frame(codec.Index) (codec.Frame, bool)             { return codec.Frame{}, false }
func (l *evictedLog) ReadFrame(codec.Index, func(codec.Frame, error)) { l.reads++ }

func TestPartlyCommittedFrameIsNotRead(t *testing.T) {
	_, leader, follower := led(t, 3)
	propose(t, leader, "a", "b")
	follower.round()
	log := &evictedLog{Log: follower.Replica.log}
	follower.Replica.log = log
	last := follower.Status().LastLog
	for reads, id := range []codec.LogID{{Leader: last.Leader, Index: last.Index - 1}, last} {
		follower.Step(consensus.Input{Kind: consensus.InputAnswered, Peer: leader.id, Message: codec.Message{Vote: leader.Status().Vote}, Log: id})
		if follower.round(); log.reads != reads {
			t.Fatalf("%d reads with a commit of %v, want %d", log.reads, id, reads)
		}
	}
}

// TestLoneForwarderWaitsForNoOthers: that holds from its first call, and again once others have
// left.
func TestLoneForwarderWaitsForNoOthers(t *testing.T) {
	w := newForwarder(t)
	for _, want := range []bool{false, true} {
		w.call(1, 10)
		if got := w.ForwardsForMany(); got != want {
			t.Fatalf("with %d calls in flight, it waits for others: %v", len(w.unanswered), got)
		}
	}
	w.reply(0, nil)
	for range singlesMin {
		w.reply(0, nil)
		w.call(1, 10)
	}
	if w.ForwardsForMany() {
		t.Error("it still waits for others")
	}
}
