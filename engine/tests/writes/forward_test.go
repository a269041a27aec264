package writes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/session"
	"github.com/millrace/millrace/netio"
)

func TestFollowerForwardsOnRequest(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = func(cfg *engine.Config) { testbed.LongTimeouts(cfg); cfg.ProposalBytesMax = 64 << 10 }
		c := testbed.Start(t, o)
		c.AwaitConnections()
		leader, follower := c.Follower()
		if _, err := follower.Submit(t.Context(), engine.Proposal{Data: []byte("not asked for")}); !errors.As(err, new(*engine.NotLeaderError)) {
			t.Fatalf("without Forward: %v", err)
		}
		r, err := follower.Submit(t.Context(), engine.Proposal{Data: []byte("a"), Forward: true})
		if err != nil || string(r.Data) != "1" || r.LogID.Leader.Node != leader.NodeID() {
			t.Fatalf("forwarded: %v %q, %v", r.LogID, r.Data, err)
		}
		lead := r.LogID.Leader
		if r, err = follower.Submit(t.Context(), engine.Proposal{Data: nil, Forward: true, IfLeader: lead}); err != nil || string(r.Data) != "2" {
			t.Fatalf("an empty one, under the right leadership: %q, %v", r.Data, err)
		}
		var refused *engine.LeadershipError
		want := codec.LeaderID{Term: lead.Term + 1, Node: 9}
		if _, err = follower.Submit(t.Context(), engine.Proposal{Forward: true, IfLeader: want}); !errors.As(err, &refused) ||
			*refused != (engine.LeadershipError{Node: leader.NodeID(), Want: want, Vote: codec.Vote{Leader: lead, Committed: true}}) {
			t.Fatalf("under another leadership: %v", err)
		}
		if r, err = leader.Submit(t.Context(), engine.Proposal{Data: []byte("b"), Forward: true}); err != nil || string(r.Data) != "3" {
			t.Fatalf("on the leader: %q, %v", r.Data, err)
		}
		large := make([]byte, 64<<10)
		if _, err := follower.Submit(t.Context(), engine.Proposal{Data: large, Forward: true}); err != nil {
			t.Fatalf("of the largest size: %v", err)
		}
		if _, err := follower.Submit(t.Context(), engine.Proposal{Data: append(large, 1), Forward: true}); !errors.Is(err, engine.ErrTooLarge) {
			t.Fatalf("beyond it: %v", err)
		}
		notice := func(codec.LogID) { t.Error("a forwarded proposal gives a notice") }
		if _, err := follower.Submit(t.Context(), engine.Proposal{Forward: true, Committed: notice}); !errors.As(err, new(*engine.ArgumentError)) {
			t.Fatalf("with a notice: %v", err)
		}
		c.Agree(4)
	})
}

// fateOf forwards a proposal in the background and returns its result through a channel.
func fateOf(ctx context.Context, r *engine.Raft, data string) <-chan error {
	got := make(chan error, 1)
	go func() {
		_, err := r.Submit(ctx, engine.Proposal{Data: []byte(data), Forward: true})
		got <- err
	}()
	return got
}

func mustBeUnknown(t *testing.T, err, cause error) {
	t.Helper()
	if !errors.As(err, new(*engine.UnknownError)) || !errors.Is(err, cause) {
		t.Fatalf("got %v, want an UnknownError with %v", err, cause)
	}
}

// TestLostAnswerIsUnknown: the leader's answer is lost. The proposal is applied once, since it is
// not sent again.
func TestLostAnswerIsUnknown(t *testing.T) {
	t.Parallel()
	for _, tcp := range []bool{false, true} {
		testbed.RunVirtually(t, fmt.Sprint("tcp=", tcp), func(t *testing.T) {
			c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, TCP: tcp, Cables: true, Adjust: func(cfg *engine.Config) {
				cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = 30*time.Second, 60*time.Second
				cfg.ForwardTimeout = 3 * time.Second // in which a starved leader applies what comes
			}})
			c.AwaitConnections()
			leader, follower := c.Follower()
			c.Cables.CutOneWay(leader.NodeID(), follower.NodeID())
			unanswered := func(err error) {
				t.Helper()
				if !errors.As(err, new(*engine.UnknownError)) || !strings.Contains(err.Error(), "the leader did not answer in time") {
					t.Fatalf("got %v, want an UnknownError that says why", err)
				}
			}
			unanswered(<-fateOf(t.Context(), follower, "a"))
			ctx, cancel := context.WithCancelCause(t.Context())
			ended := errors.New("ended by the test")
			fate := fateOf(ctx, follower, "b")
			c.Machines[leader.NodeID()].Await(t, 2)
			cancel(ended)
			mustBeUnknown(t, <-fate, ended)
			if err := <-fateOf(ctx, follower, "never"); !endedBy(err, ended) {
				t.Fatalf("with a context that had ended: %v", err)
			}
			c.Cables.Heal()
			if sent, _ := c.Cables.Count(follower.NodeID(), codec.MessageForward); sent != 2 {
				t.Errorf("%d proposals were sent, want each of 2 once", sent)
			}
			c.Propose("after")
			c.Once(3)
		})
	}
}

func TestForwarderNoticesThatItsLeaderIsGone(t *testing.T) {
	testbed.Watched(t, testForwarderNoticesThatItsLeaderIsGone)
}

func testForwarderNoticesThatItsLeaderIsGone(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true})
	leader, follower := c.Follower()
	c.Cables.Part([]codec.NodeID{leader.NodeID()}, c.Others(leader.NodeID(), follower.NodeID()))
	c.Cables.CutOneWay(leader.NodeID(), follower.NodeID())
	mustBeUnknown(t, <-fateOf(t.Context(), follower, "a"), replica.ErrLeaderChanged)
	c.Cables.Heal()
	c.ProposeOnce("b")
	leader, follower = c.Follower()
	c.Cables.CutOneWay(follower.NodeID(), leader.NodeID())
	err := <-fateOf(t.Context(), follower, "c")
	if !errors.Is(err, replica.ErrLaneBroke) && !errors.Is(err, replica.ErrLeaderChanged) {
		t.Fatalf("over a broken lane: %v", err)
	}
}

func TestForwarderThatCloses(t *testing.T) { testbed.Watched(t, testForwarderThatCloses) }

func testForwarderThatCloses(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true})
	leader, follower := c.Follower()
	c.Cables.CutOneWay(leader.NodeID(), follower.NodeID())
	fate := fateOf(t.Context(), follower, "a")
	c.Machines[leader.NodeID()].Await(t, 1)
	c.Close(follower.NodeID())
	mustBeUnknown(t, <-fate, engine.ErrStopped)
	if err := <-fateOf(t.Context(), follower, "b"); !errors.Is(err, engine.ErrStopped) || errors.As(err, new(*engine.UnknownError)) {
		t.Fatalf("after Close: %v", err)
	}
}

func TestForwardWithoutLeader(t *testing.T) {
	t.Parallel()
	log := engine.MemoryLog()
	r, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "test", Log: log, Transport: netio.NewNetwork().Transport(1, "test", log.Incarnation())}, testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var refused *engine.NotLeaderError
	if err := <-fateOf(t.Context(), r, "a"); !errors.As(err, &refused) || refused.Leader.ID != 0 {
		t.Fatalf("without a leader: %v", err)
	}
}

// TestForwardingSessionAcrossFailover: clients at a follower propose while leaders change. Every
// command is applied once, and each client gets its own answer.
func TestForwardingSessionAcrossFailover(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Cables = true
		c := testbed.Start(t, o)
		leader, follower := c.Follower()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		s, err := follower.OpenSession(ctx, engine.Forwarding())
		if err != nil {
			t.Fatal(err)
		}
		const commands = 200
		answers := make(chan string, commands)
		propose := func(n int) {
			r, err := s.Do(ctx, fmt.Append(nil, n))
			answers <- fmt.Sprintf("%s %v", r.Data, err)
		}
		for n := range commands / 2 {
			go propose(n)
		}
		seen := map[string]bool{}
		for n := range commands {
			seen[<-answers] = true
			if n == commands/4 {
				c.Cables.Part([]codec.NodeID{leader.NodeID()}, c.Others(leader.NodeID()))
				for n := range commands / 2 {
					go propose(commands/2 + n)
				}
			}
		}
		for n := range commands {
			if want := fmt.Sprintf("%d <nil>", n+1); !seen[want] {
				t.Errorf("nobody has the answer %q; there are %v", want, slices.Sorted(maps.Keys(seen)))
				break
			}
		}
		if open := s.State().Open; len(open) != 0 {
			t.Errorf("open in the end: %v", open)
		}
		c.Cables.Heal()
		testbed.Until(t, "the session to be closed", func() bool { return s.Close(ctx) == nil })
		if _, err := testbed.Resume(t, follower, engine.SessionState{ID: s.ID(), Next: 1}, engine.Forwarding()).Do(ctx, nil); !errors.As(err, new(*engine.SessionExpiredError)) {
			t.Errorf("after the session was closed: %v", err)
		}
		c.Once(commands)
	})
}

// rawPeer sends and receives messages of another node by hand.
type rawPeer struct {
	t       *testing.T
	net     engine.Transport
	answers chan codec.Packet
	token   uint64
}

func newRawPeer(t *testing.T, net *netio.Network, id codec.NodeID) *rawPeer {
	t.Helper()
	p := &rawPeer{t: t, net: net.Transport(id, "test", codec.Incarnation{byte(id)}), answers: make(chan codec.Packet, 100)}
	if err := p.net.Start(codec.Link{
		Verify: func(codec.NodeID, codec.Incarnation) error { return nil },
		Deliver: func(packets []codec.Packet) {
			for _, packet := range packets {
				if packet.Message.Kind == codec.MessageForwardReply {
					p.answers <- packet
				}
			}
		},
		Down: func(codec.NodeID, codec.Lane) {},
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.net.Close() })
	p.net.SetPeers([]codec.Node{{ID: 1}})
	return p
}

// send sends a payload as a forwarded proposal to node 1.
func (p *rawPeer) send(payload []byte) {
	p.token++
	m := codec.Message{Kind: codec.MessageForward, Group: 1, Stream: p.token, Stamp: 77}
	body := append(make([]byte, codec.DataHeaderSize), payload...)
	p.net.Send(codec.LaneAppend, []codec.Packet{{Node: 1, Message: m, Data: codec.SealData(body)}})
}

// join makes the peer a learner of the cluster that node 1 leads. It names the peer's incarnation,
// or the leader would record it by an entry of its own.
func (p *rawPeer) join(r *engine.Raft) {
	p.t.Helper()
	if _, err := r.ChangeMembership(p.t.Context(), engine.AddLearner(codec.Node{ID: 2, Incarnation: codec.Incarnation{2}})); err != nil {
		p.t.Fatal(err)
	}
}

// ask sends a proposal and returns the answer.
func (p *rawPeer) ask(f codec.Forward) (engine.Result, error) {
	p.t.Helper()
	return p.answer(codec.AppendForward(nil, &f), f.IfLeader)
}

// answer sends a payload and returns the answer to it.
func (p *rawPeer) answer(payload []byte, want codec.LeaderID) (engine.Result, error) {
	p.t.Helper()
	p.send(payload)
	a := <-p.answers
	if a.Message.Stream != p.token || a.Message.Stamp != 77 || a.Node != 1 {
		p.t.Fatalf("answered %+v to token %d", a.Message, p.token)
	}
	if a.Message.Status == codec.StatusOK {
		return engine.Result{LogID: a.Message.Log, Data: a.Data.Payload()}, nil
	}
	refusal, err := codec.ReadRefusal(a.Data.Payload())
	if err != nil {
		p.t.Fatal(err)
	}
	return engine.Result{}, replica.ErrorOf(1, 0, a.Message.Log, want, &refusal)
}

func normal(data string) codec.Forward {
	return codec.Forward{Kind: codec.EntryNormal, Data: []byte(data)}
}

func ofSession(e session.Entry) codec.Forward {
	return codec.Forward{Kind: codec.EntrySession, Data: session.AppendEntry(nil, &e)}
}

// talker answers with as many bytes as the entry requests.
type talker struct{}

func (s *talker) Apply(entries []engine.Entry, results []engine.Result) error {
	for i, e := range entries {
		n := 0
		fmt.Sscan(string(e.Data), &n)
		if n > 0 {
			results[i].Data = make([]byte, n)
		}
	}
	return nil
}

// TestLeaderAnswersForwardedProposals of any form, valid or not.
func TestLeaderAnswersForwardedProposals(t *testing.T) {
	t.Parallel()
	net, log := netio.NewNetwork(), engine.MemoryLog()
	sm := &talker{}
	r := testbed.OpenAlone(t, sm, func(c *engine.Config) {
		c.Log, c.Transport = log, net.Transport(1, "test", log.Incarnation())
		c.ProposalBytesMax, c.FrameBytesMax, c.SessionsMax = 1000, 1000, 1
	})
	p := newRawPeer(t, net, 2)
	p.join(r)
	for _, size := range []string{"0", "1", "1048576"} {
		if got, err := p.ask(normal(size)); err != nil || fmt.Sprint(len(got.Data)) != size || got.LogID.IsZero() {
			t.Errorf("an answer of %s bytes: %d, %v, %v", size, len(got.Data), got.LogID, err)
		}
	}
	var applied *engine.AppliedError
	if _, err := p.ask(normal("1048577")); !errors.As(err, &applied) || applied.LogID.Index != r.Metrics().Commit {
		t.Errorf("an answer that is larger than a message may be: %v", err)
	}
	if _, err := p.ask(normal(strings.Repeat("1", 1001))); !errors.Is(err, engine.ErrTooLarge) ||
		err.Error() != "node 1: proposal of 1001 bytes, limit 1000: too large: too large" {
		t.Errorf("a proposal that is too large: %v", err)
	}
	_, err := p.ask(ofSession(session.Entry{Op: session.OpRegister, Session: 7, Capacity: 99, BytesMax: 99}))
	if err != nil {
		t.Fatal(err)
	}
	id := engine.SessionID(7)
	command := session.Entry{Op: session.OpCommand, Session: id, Serial: 1, Data: []byte("3")}
	one, err := p.ask(ofSession(command))
	again, err2 := p.ask(ofSession(command))
	if err != nil || err2 != nil || one.LogID != again.LogID || len(again.Data) != 3 {
		t.Errorf("a command and its retry: %v %v, %v %v", one.LogID, err, again.LogID, err2)
	}
	var answered *engine.SessionAnsweredError
	command.Serial, command.Answered = 2, 1
	p.ask(ofSession(command))
	command.Serial = 1
	if _, err := p.ask(ofSession(command)); !errors.As(err, &answered) || *answered != (engine.SessionAnsweredError{Session: id, Serial: 1, Answered: 1}) {
		t.Errorf("a straggler: %v", err)
	}
	// The leader's own configuration says how many sessions there are, not the forwarder's.
	if _, err := p.ask(ofSession(session.Entry{Op: session.OpRegister, Session: 8, Capacity: 99, BytesMax: 99})); err != nil {
		t.Fatal(err)
	}
	var expired *engine.SessionExpiredError
	if _, err := p.ask(ofSession(command)); !errors.As(err, &expired) || expired.Session != id {
		t.Errorf("a command of a session that was evicted: %v", err)
	}
	before := r.Metrics().Counts.Malformed
	var refused *engine.ForwardError
	if _, err := p.answer([]byte{9}, codec.LeaderID{}); !errors.As(err, &refused) || !strings.Contains(err.Error(), "proposal of version 9, want 1") {
		t.Errorf("a proposal of another version: %v", err)
	}
	if _, err := p.ask(codec.Forward{Kind: codec.EntrySession, Data: []byte("\x02\x09 no session entry")}); !errors.As(err, &refused) {
		t.Errorf("no session entry: %v", err)
	}
	if _, err := p.ask(ofSession(session.Time(1, true))); !errors.As(err, &refused) || !strings.Contains(err.Error(), "want one of a client") {
		t.Errorf("the time, which only a leader sets: %v", err)
	}
	if n := r.Metrics().Counts.Malformed - before; n != 3 {
		t.Errorf("%d of 3 unreadable proposals are counted", n)
	}
}

func TestLeaderBoundsForwardedProposals(t *testing.T) {
	t.Parallel()
	net, log := netio.NewNetwork(), engine.MemoryLog()
	sm := newGatedRegister()
	cost := replica.ForwardCost([]byte("a"))
	limit := cost + 42
	r := testbed.OpenAlone(t, sm, func(c *engine.Config) {
		c.Log, c.Transport = log, net.Transport(1, "test", log.Incarnation())
		c.ForwardBytesMax = limit
	})
	p := newRawPeer(t, net, 2)
	p.join(r)
	a := normal("a")
	p.send(codec.AppendForward(nil, &a))
	<-sm.entered
	p.send(codec.AppendForward(nil, &a)) // the last one may exceed the limit
	testbed.Until(t, "the second to be taken", func() bool { return r.Metrics().Entries == 2 })
	var busy *engine.BusyError
	want := engine.BusyError{What: "node 1: proposals from other nodes", Bytes: 2 * cost, Limit: limit}
	if _, err := p.ask(a); !errors.As(err, &busy) || *busy != want {
		t.Fatalf("beyond the bound: %v", err)
	}
	closed := make(chan error, 1)
	go func() { closed <- r.Close() }() // waits for both to be answered
	close(sm.gate)
	for range 2 {
		if a := <-p.answers; a.Message.Status != codec.StatusOK {
			t.Errorf("answered %+v", a.Message)
		}
	}
	if err := <-closed; err != nil {
		t.Error(err)
	}
}

func TestFollowerRefusesForwardedProposals(t *testing.T) {
	t.Parallel()
	net, log := netio.NewNetwork(), engine.MemoryLog()
	r, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "test", Log: log, Transport: net.Transport(1, "test", log.Incarnation())}, testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var refused *engine.NotLeaderError
	if _, err := newRawPeer(t, net, 2).ask(normal("a")); !errors.As(err, &refused) || refused.Node != 1 || refused.Leader.ID != 0 {
		t.Fatalf("got %v", err)
	}
}

// TestForwardedProposalThatNobodyGot: its caller gives up while no leader is known, and is told
// that it certainly did not happen, and why.
func TestForwardedProposalThatNobodyGot(t *testing.T) {
	testbed.Virtually(t, testForwardedProposalThatNobodyGot)
}

func testForwardedProposalThatNobodyGot(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	c.AwaitConnections()
	leader, follower := c.Follower()
	others := c.Others(leader.NodeID())
	other := others[0] + others[1] - follower.NodeID()
	c.Close(other)
	c.Close(leader.NodeID())
	testbed.Until(t, "the follower to know no leader", func() bool { _, known := follower.Leader(); return !known })
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	_, err := follower.Submit(ctx, engine.Proposal{Data: []byte("x"), Forward: true})
	if engine.FateOf(err) != engine.FateNotDone || err == nil || !strings.Contains(err.Error(), "waiting for a leader") {
		t.Errorf("outcome %v: %v", engine.FateOf(err), err)
	}
}
