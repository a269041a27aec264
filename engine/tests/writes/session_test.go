package writes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestRetryAcrossFailoverIsAppliedOnce: many goroutines share a session while their leader is cut
// off. Each open command is repeated at the next leader until it is answered. In the end, every
// node has applied every command once, and each caller has its own answer.
func TestRetryAcrossFailoverIsAppliedOnce(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Cables, o.Adjust = true, testbed.LongTimeouts
		c := testbed.Start(t, o)
		first := c.Leader()
		s := testbed.OpenSession(t, first)
		var wg sync.WaitGroup
		type failed struct {
			serial uint64
			data   string
		}
		var mu sync.Mutex
		var open []failed
		answers := map[string]string{} // of the state machine, which counts
		propose := func(data string, attempt func() (engine.Result, error)) {
			result, err := attempt()
			mu.Lock()
			defer mu.Unlock()
			var still *engine.OpenCommandError
			switch {
			case err == nil && answers[string(result.Data)] != "":
				t.Errorf("%q and %q have the answer %s", data, answers[string(result.Data)], result.Data)
			case err == nil:
				answers[string(result.Data)] = data
			case errors.As(err, &still):
				open = append(open, failed{still.Serial, data})
			case !errors.As(err, new(*engine.NotLeaderError)) && !errors.Is(err, engine.ErrStopped):
				t.Errorf("%q: %v", data, err)
			}
		}
		started := make(chan struct{}, 400)
		for n := range 400 {
			wg.Go(func() {
				started <- struct{}{}
				propose(fmt.Sprint(n), func() (engine.Result, error) {
					return first.Submit(t.Context(), engine.Proposal{Data: fmt.Append(nil, n), Session: s})
				})
			})
		}
		for range 200 {
			<-started
		}
		c.Cables.Part([]codec.NodeID{first.NodeID()}, c.Others(first.NodeID()))
		propose("behind the cut", func() (engine.Result, error) {
			return first.Submit(t.Context(), engine.Proposal{Data: []byte("behind the cut"), Session: s})
		})
		wg.Wait()
		if len(open) == 0 {
			t.Error("no command was open: the test did not test what it is for")
		}
		c.Succeed(c.Others(first.NodeID()))
		for len(open) > 0 {
			retry := testbed.Resume(t, c.Leader(), s.State())
			s = retry
			again := open
			open = nil
			for _, f := range again {
				propose(f.data, func() (engine.Result, error) { return retry.Retry(t.Context(), f.serial, []byte(f.data)) })
			}
		}
		if len(s.State().Open) != 0 {
			t.Errorf("open in the end: %v", s.State().Open)
		}
		c.Cables.Heal()
		c.ProposeOnce("the last")
		c.Once(len(answers) + 1)
	})
}

// deposed returns the state of a session with an open command "lost?", which was proposed to a
// leader that could no longer commit it, and its serial number.
func deposed(t *testing.T, c *testbed.Cluster) (engine.SessionState, uint64) {
	t.Helper()
	old := c.Leader()
	s := testbed.OpenSession(t, old)
	if _, err := old.Submit(t.Context(), engine.Proposal{Data: []byte("before"), Session: s}); err != nil {
		t.Fatal(err)
	}
	others := c.Others(old.NodeID())
	c.Cables.Part([]codec.NodeID{old.NodeID()}, others)
	_, err := old.Submit(t.Context(), engine.Proposal{Data: []byte("lost?"), Session: s})
	var open *engine.OpenCommandError
	var unknown *engine.UnknownError
	if !errors.As(err, &open) || open.Session != s.ID() || open.Serial != 2 || !errors.As(err, &unknown) || unknown.LogID.IsZero() {
		t.Fatalf("the deposed leader's client was told %v", err)
	}
	if got := s.State(); got.Next != 3 || !slices.Equal(got.Open, []uint64{2}) {
		t.Fatalf("state %+v", got)
	}
	c.Succeed(others)
	return s.State(), open.Serial
}

func TestOpenCommandGoesOnAtTheNextLeader(t *testing.T) {
	t.Parallel()
	for _, tcp := range []bool{false, true} {
		testbed.RunVirtually(t, fmt.Sprint("tcp=", tcp), func(t *testing.T) {
			c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: tcp, Cables: true, Adjust: testbed.LongTimeouts})
			state, serial := deposed(t, c)
			first := c.Retry(state, serial, "lost?")
			c.Cables.Heal()
			// A client that forgot that it has the answer asks again, at any leader, also after all
			// nodes were restarted.
			for round := range 2 {
				result := c.Retry(state, serial, "lost?")
				if result.LogID != first.LogID || string(result.Data) != string(first.Data) {
					t.Errorf("round %d: %v %q, first it was %v %q", round, result.LogID, result.Data, first.LogID, first.Data)
				}
				for id := range c.Configs {
					c.Close(id)
				}
				for id := range c.Configs {
					c.Open(id)
				}
			}
			c.ProposeOnce("after")
			c.Once(3)
		})
	}
}

func TestEvictedSessionIsAnError(t *testing.T) { testbed.Watched(t, testEvictedSessionIsAnError) }

func testEvictedSessionIsAnError(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Adjust: func(cfg *engine.Config) { cfg.SessionsMax = 2 }})
	leader := c.Leader()
	old := testbed.OpenSession(t, leader)
	serial, err := old.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := old.Retry(t.Context(), serial, []byte("x")); err != nil {
		t.Fatal(err)
	}
	state := engine.SessionState{ID: old.ID(), Next: 2, Open: []uint64{1}}
	testbed.OpenSession(t, leader)
	if _, err := testbed.Resume(t, leader, state).Retry(t.Context(), serial, []byte("x")); err != nil {
		t.Fatalf("with room for both: %v", err)
	}
	testbed.OpenSession(t, leader)
	testbed.OpenSession(t, leader)
	var expired *engine.SessionExpiredError
	if _, err := testbed.Resume(t, leader, state).Retry(t.Context(), serial, []byte("x")); !errors.As(err, &expired) || expired.Session != old.ID() {
		t.Fatalf("a late retry after eviction: %v", err)
	}
	if _, err := leader.Submit(t.Context(), engine.Proposal{Data: []byte("y"), Session: old}); !errors.As(err, &expired) {
		t.Fatalf("a new command after eviction: %v", err)
	}
	if got := old.State().Open; got != nil {
		t.Errorf("commands of a session that is over stay open: %v", got)
	}
	if err := old.Close(t.Context()); err != nil {
		t.Errorf("closing what is gone: %v", err)
	}
	c.Propose("z")
	c.Once(2)
}

func TestSessionCloses(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
	s := testbed.OpenSession(t, r)
	if err := s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Do(t.Context(), []byte("x")); !errors.As(err, new(*engine.SessionExpiredError)) {
		t.Fatalf("a command of a closed session: %v", err)
	}
	if err := s.Close(t.Context()); err != nil {
		t.Fatalf("closed twice: %v", err)
	}
}

// gatedRegister blocks Apply until its gate is opened.
type gatedRegister struct {
	testbed.Register
	gate    chan struct{}
	entered chan struct{}
}

func newGatedRegister() *gatedRegister {
	return &gatedRegister{Register: testbed.Register{Changed: make(chan struct{})}, gate: make(chan struct{}), entered: make(chan struct{}, 100)}
}

func (s *gatedRegister) Apply(entries []engine.Entry, results []engine.Result) error {
	s.entered <- struct{}{}
	<-s.gate
	return s.Register.Apply(entries, results)
}

func TestCommandInFlight(t *testing.T) {
	t.Parallel()
	sm := newGatedRegister()
	r := testbed.OpenAlone(t, sm, func(*engine.Config) {})
	s := testbed.OpenSession(t, r)
	serial, err := s.Reserve()
	if err != nil || serial != 1 {
		t.Fatal(serial, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	fate := make(chan error, 1)
	go func() {
		_, err := s.Retry(ctx, serial, []byte("x"))
		fate <- err
	}()
	<-sm.entered
	if _, err := s.Retry(t.Context(), serial, []byte("x")); !errors.Is(err, engine.ErrInFlight) {
		t.Errorf("the same command beside it: %v", err)
	}
	if err := s.GiveUp(serial); !errors.Is(err, engine.ErrInFlight) {
		t.Errorf("given up on its way: %v", err)
	}
	cancel()
	var open *engine.OpenCommandError
	if err := <-fate; !errors.As(err, &open) || open.Serial != serial || !errors.Is(err, context.Canceled) {
		t.Fatalf("the caller whose context ended was told %v", err)
	}
	close(sm.gate)
	if result, err := s.Retry(t.Context(), serial, []byte("x")); err != nil || string(result.Data) != "1" {
		t.Errorf("the retry: %q, %v", result.Data, err)
	}
	var answered *engine.SessionAnsweredError
	if _, err := s.Retry(t.Context(), serial, []byte("x")); !errors.As(err, &answered) || answered.Answered != 1 {
		t.Errorf("once more: %v", err)
	}
	if err := s.GiveUp(9); !errors.As(err, &answered) {
		t.Errorf("given up without being open: %v", err)
	}
}

func TestFailedAttemptLeavesNothingOpen(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(c *engine.Config) { c.ProposalBytesMax = 100 })
	s := testbed.OpenSession(t, r)
	ended, cancel := context.WithCancelCause(t.Context())
	cancel(errors.New("too late"))
	if _, err := r.Submit(t.Context(), engine.Proposal{Data: make([]byte, 101), Session: s}); !errors.Is(err, engine.ErrTooLarge) || err.Error() != "proposal of 101 bytes, limit 100: too large" {
		t.Errorf("too large: %v", err)
	}
	if _, err := r.Submit(t.Context(), engine.Proposal{Data: make([]byte, 100), Session: s}); err != nil {
		t.Errorf("of the largest size: %v", err)
	}
	if _, err := s.Do(ended, nil); err == nil {
		t.Error("a context that had ended before is no obstacle")
	}
	for range 1024 {
		if _, err := s.Reserve(); err != nil {
			t.Fatal(err)
		}
	}
	state := s.State()
	_, err := r.Submit(t.Context(), engine.Proposal{Data: nil, Session: s})
	if !errors.Is(err, engine.ErrBusy) || !strings.Contains(err.Error(), fmt.Sprint("open command with serial ", state.Open[0])) {
		t.Errorf("beyond the window: %v", err)
	}
	if _, err := s.Do(t.Context(), nil); !errors.Is(err, engine.ErrBusy) {
		t.Errorf("beyond the window: %v", err)
	}
	if err := s.GiveUp(state.Open[0]); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Retry(t.Context(), state.Open[len(state.Open)-1], nil); err != nil {
		t.Errorf("the last of the window: %v", err)
	}
	r.Close()
	if _, err := s.Do(t.Context(), nil); !errors.Is(err, engine.ErrStopped) || errors.As(err, new(*engine.OpenCommandError)) {
		t.Errorf("on a node that has ended: %v", err)
	}
	if got := s.State().Open; len(got) != 1022 {
		t.Errorf("%d commands are open, want the 1022 that were reserved", len(got))
	}
}

func TestSessionStateThatCannotBe(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
	for _, state := range []engine.SessionState{
		{}, {ID: 1}, {Next: 1}, {ID: 1 << 63, Next: 1}, {ID: 1, Next: 3, Open: []uint64{3}}, {ID: 1, Next: 9, Open: []uint64{2, 2}},
		{ID: 1, Next: 9, Open: []uint64{0}}, {ID: 1, Next: 1031, Open: []uint64{6, 1030}},
	} {
		if _, err := engine.ResumeSession(r, state); !errors.As(err, new(*engine.ArgumentError)) {
			t.Errorf("%+v: %v, want an ArgumentError", state, err)
		}
	}
	if _, err := engine.ResumeSession(nil, engine.SessionState{ID: 1, Next: 1}); !errors.As(err, new(*engine.ArgumentError)) {
		t.Errorf("without a node: %v, want an ArgumentError", err)
	}
	if _, err := engine.ResumeSession(r, engine.SessionState{ID: 1, Next: 1031, Open: []uint64{6, 1029}}); err != nil {
		t.Errorf("1024 serials, the first and the last open: %v", err)
	}
	if _, err := r.Submit(t.Context(), engine.Proposal{Serial: 4}); !errors.As(err, new(*engine.ArgumentError)) {
		t.Errorf("a serial without a session: %v", err)
	}
}

// TestOnDiskRetryIsAppliedOnce: with an on-disk state machine, answers from before a crash are
// lost, but the commands are still known.
func TestOnDiskRetryIsAppliedOnce(t *testing.T) {
	testbed.Virtually(t, testOnDiskRetryIsAppliedOnce)
}

func testOnDiskRetryIsAppliedOnce(t *testing.T) {
	o, disks := testbed.OnDisks(testbed.Options{Nodes: 1})
	c := testbed.Start(t, o)
	s := testbed.OpenSession(t, c.Nodes[1])
	first, err := c.Nodes[1].Submit(t.Context(), engine.Proposal{Data: []byte("x"), Session: s})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := disks[1].Machine.Sync(); err != nil {
		t.Fatal(err)
	}
	c.Close(1)
	for _, path := range c.SnapshotFiles(1) { // Close has saved the answer, which a crash would not
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	c.Open(1)
	again := testbed.Resume(t, c.Leader(), engine.SessionState{ID: s.ID(), Next: 2, Open: []uint64{1}})
	var applied *engine.AppliedError
	if _, err := again.Do(t.Context(), []byte("y")); err != nil {
		t.Fatal(err)
	}
	if _, err := again.Retry(t.Context(), 1, []byte("x")); !errors.As(err, &applied) || applied.LogID != first.LogID {
		t.Fatalf("the retry: %v, want an AppliedError with %v", err, first.LogID)
	}
	if got := again.State().Open; got != nil {
		t.Errorf("open: %v", got)
	}
	c.Once(2)
}

// TestDoRepeatsWhatIsUnknown: a leader loses its leadership and regains it, and then answers the
// command that Do has repeated.
func TestDoRepeatsWhatIsUnknown(t *testing.T) { testbed.Watched(t, testDoRepeatsWhatIsUnknown) }

func testDoRepeatsWhatIsUnknown(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: func(cfg *engine.Config) { cfg.Switches.NoElections = true }})
	leader := c.Leader()
	s := testbed.OpenSession(t, leader)
	others := c.Others(leader.NodeID())
	c.Cables.Part([]codec.NodeID{leader.NodeID()}, others)
	type answer struct {
		r   engine.Result
		err error
	}
	got := make(chan answer, 1)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	go func() {
		r, err := s.Do(ctx, []byte("x"))
		got <- answer{r, err}
	}()
	testbed.Until(t, "the leader to step down", func() bool { return !testbed.Leads(leader) })
	if a := <-got; !errors.As(a.err, new(*engine.OpenCommandError)) {
		t.Fatalf("without a leader: %v, %v", a.r, a.err)
	}
	c.Cables.Heal()
	testbed.Until(t, "the leader to lead again", func() bool { _ = leader.Trigger().Elect(); return testbed.Leads(leader) })
	if r, err := s.Retry(ctx, 1, []byte("x")); err != nil || string(r.Data) != "1" {
		t.Fatalf("the retry: %q, %v", r.Data, err)
	}
	if r, err := s.Do(ctx, []byte("y")); err != nil || string(r.Data) != "2" {
		t.Fatalf("Do: %q, %v", r.Data, err)
	}
	c.Once(2)
}

// TestProposeOnceWhileTheFirstCallHangs: the first node is cut off with the command in its log. The
// client asks another node, and both calls return the same answer.
func TestProposeOnceWhileTheFirstCallHangs(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true})
		old := c.Leader()
		session, others := testbed.OpenSession(t, old), c.Others(old.NodeID())
		c.Cables.Part([]codec.NodeID{old.NodeID()}, others)
		type outcome struct {
			engine.Result
			err error
		}
		first := make(chan outcome, 1)
		go func() {
			result, err := old.ProposeOnce(t.Context(), session.ID(), 1, []byte("once"))
			first <- outcome{result, err}
		}()
		second, err := c.LeaderAmong(others).ProposeOnce(t.Context(), session.ID(), 1, []byte("once"))
		if err != nil || string(second.Data) != "1" {
			t.Fatalf("the second call: %s, %v", second.Data, err)
		}
		select {
		case o := <-first:
			t.Fatalf("the first call ended with %s, %v while its node was cut off", o.Data, o.err)
		default:
		}
		c.Cables.Heal()
		if o := <-first; o.err != nil || o.LogID != second.LogID || string(o.Data) != "1" {
			t.Errorf("the first call: %v %s, %v; want %v %s", o.LogID, o.Data, o.err, second.LogID, second.Data)
		}
		c.WantStates("once")
		for _, serial := range []uint64{0, math.MaxUint64} {
			if _, err := old.ProposeOnce(t.Context(), session.ID(), serial, nil); !errors.As(err, new(*engine.ArgumentError)) {
				t.Errorf("serial %d: %v", serial, err)
			}
		}
	})
}
