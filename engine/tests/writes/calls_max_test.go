package writes

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/engine/internal/testbed"
)

func allowOneCall(cfg *engine.Config) {
	cfg.CallsMax, cfg.LeaseReads = 1, true
	cfg.ForwardTimeout = time.Second
}

// withOneCall runs a test on a cluster whose nodes allow one call each.
func withOneCall(t *testing.T, test func(*testing.T, *testbed.Cluster)) {
	testbed.Virtually(t, func(t *testing.T) {
		o, _ := testbed.Kept(testbed.Options{Nodes: 3, Memory: true, Cables: true, Away: poolRoundTrip, Adjust: func(cfg *engine.Config) {
			testbed.LongTimeouts(cfg)
			allowOneCall(cfg)
		}})
		c := testbed.Start(t, o)
		c.AwaitConnections()
		c.Propose("first")
		c.AwaitApplied()
		test(t, c)
	})
}

// occupy keeps one call in progress on a follower, without disturbing the cluster.
func occupy(t *testing.T, follower *engine.Raft) (release func()) {
	held, done := make(chan error), make(chan struct{})
	go func() {
		held <- follower.LeaseRead(t.Context(), func() error {
			held <- nil
			<-done
			return nil
		})
	}()
	if err := <-held; err != nil {
		t.Fatal(err)
	}
	return func() {
		close(done)
		<-held
	}
}

func blockingCalls(t *testing.T, r *engine.Raft) (map[string]func() error, *engine.Session) {
	return callsWithContext(t, r, t.Context)
}

// callsWithContext returns all blocking calls. Each asks ctx for its context when it begins.
func callsWithContext(t *testing.T, r *engine.Raft, ctx func() context.Context) (map[string]func() error, *engine.Session) {
	data := []byte("x")
	s, err := r.OpenSession(t.Context(), engine.Forwarding())
	if err != nil {
		t.Fatal(err)
	}
	remote, err := r.OpenSession(t.Context(), engine.Forwarding())
	if err != nil {
		t.Fatal(err)
	}
	pool, batch := engine.NewSessionPool(r), [][]byte{data, data}
	return map[string]func() error{
		"Propose":             func() error { return testbed.Err(r.Propose(ctx(), data)) },
		"ProposeBatch":        func() error { return testbed.Err(r.ProposeBatch(ctx(), batch)) },
		"Submit":              func() error { return testbed.Err(r.Submit(ctx(), engine.Proposal{Data: data, Forward: true})) },
		"Barrier":             func() error { return testbed.Err(r.Barrier(ctx())) },
		"OpenSession":         func() error { return testbed.Err(r.OpenSession(ctx())) },
		"Submit in a session": func() error { return testbed.Err(r.Submit(ctx(), engine.Proposal{Data: data, Session: s})) },
		"Session.Do":          func() error { return testbed.Err(s.Do(ctx(), data)) },
		"SessionPool.Do":      func() error { return testbed.Err(pool.Do(ctx(), data)) },
		"ProposeOnce":         func() error { return testbed.Err(r.ProposeOnce(ctx(), remote.ID(), 1, data)) },
		"ReadIndex":           func() error { return testbed.Err(r.ReadIndex(ctx())) },
		"EnsureLinearizable":  func() error { return testbed.Err(r.EnsureLinearizable(ctx())) },
		"ReadStale":           func() error { return testbed.Err(r.ReadStale(ctx(), 0)) },
		"LeaseRead":           func() error { return r.LeaseRead(ctx(), func() error { return nil }) },
	}, s
}

func TestCallsMaxRefusesEveryBlockingCall(t *testing.T) {
	withOneCall(t, func(t *testing.T, c *testbed.Cluster) {
		_, follower := c.Follower()
		calls, session := blockingCalls(t, follower)
		defer occupy(t, follower)()
		began := time.Now()
		for name, call := range calls {
			err := call()
			if !errors.Is(err, engine.ErrBusy) || engine.FateOf(err) != engine.FateNotDone || !strings.Contains(err.Error(), "CallsMax is 1") {
				t.Errorf("%s: got %v, want a refusal that names the setting", name, err)
			}
		}
		if took, open := time.Since(began), session.State().Open; took > 0 || len(open) > 0 {
			t.Errorf("the refusals took %v, and left the commands %v open", took, open)
		}
		if got, want := follower.Metrics().Refused, (engine.Refusals{CallsFull: uint64(len(calls))}); got != want {
			t.Errorf("the metrics have %+v, want %+v", got, want)
		}
		c.Agree(1)
	})
}

func TestCallsMaxCountsACallOnce(t *testing.T) {
	withOneCall(t, func(t *testing.T, c *testbed.Cluster) {
		leader, follower := c.Follower()
		calls, _ := blockingCalls(t, leader)
		for name, call := range calls {
			if err := call(); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}

		calls, _ = blockingCalls(t, follower)
		for _, name := range []string{"Session.Do", "SessionPool.Do", "SessionPool.Do", "ProposeOnce"} {
			c.Cables.Part([]engine.NodeID{follower.NodeID()}, c.Others(follower.NodeID()))
			time.AfterFunc(2500*time.Millisecond, c.Cables.Heal)
			if err := calls[name](); err != nil {
				t.Errorf("%s with retries: %v", name, err)
			}
		}
		if n := leader.Metrics().Refused.CallsFull + follower.Metrics().Refused.CallsFull; n > 0 {
			t.Errorf("%d steps of admitted calls were refused", n)
		}
	})
}

func TestCallsMaxSparesRetriesAndAdministration(t *testing.T) {
	withOneCall(t, func(t *testing.T, c *testbed.Cluster) {
		_, node := c.Follower()
		_, session := blockingCalls(t, node)
		ctx := t.Context()
		short, cancel := context.WithTimeout(ctx, poolRoundTrip)
		defer cancel()
		open, isOpen := errors.AsType[*engine.OpenCommandError](testbed.Err(node.Submit(short, engine.Proposal{Data: []byte("x"), Session: session})))
		if !isOpen {
			t.Fatal("the command is not open")
		}

		defer occupy(t, node)()
		if err := errors.Join(
			testbed.Err(session.Retry(ctx, open.Serial, []byte("x"))),
			session.Close(ctx),
			node.Alive(ctx),
			node.Ready(ctx),
			node.WaitApplied(ctx, c.Propose("at the leader").LogID.Index),
			testbed.Err(node.ReadStale(ctx, time.Hour)),
			testbed.Err(node.WriteExport(ctx, io.Discard)),
			node.SubmitAsync(ctx, engine.Proposal{Forward: true}, func(engine.Result, error) {}),
		); err != nil {
			t.Error(err)
		}

		w := httptest.NewRecorder()
		request := httptest.NewRequest(http.MethodPost, "http://localhost"+admin.Path+"members", strings.NewReader(`{}`))
		request.RemoteAddr = "127.0.0.1:1"
		admin.New(node, admin.Config{AlreadyAuthenticated: true}).ServeHTTP(w, request)
		if !strings.Contains(w.Body.String(), "not the leader") {
			t.Errorf("a change of the members got %s, want the leader's name", w.Body)
		}
	})
}

func TestCallsMaxAppliesToEachGroup(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		h := testbed.StartHostsWith(t, allowOneCall, 1, 2)
		h.Initialize(1, 2)
		h.Write(0, 1, "first")
		h.Lead(0, 1)
		full := h.Rafts[1][1]
		defer occupy(t, full)()
		if _, err := full.ReadIndex(t.Context()); !errors.Is(err, engine.ErrBusy) {
			t.Errorf("got %v, want ErrBusy", err)
		}
		if _, err := h.Rafts[1][2].ReadIndex(t.Context()); err != nil {
			t.Errorf("the other group: %v", err)
		}
		synctest.Wait()
		if shed := h.Hosts[1].Metrics().Total.Shed; shed != 1 {
			t.Errorf("the host counts %d refusals, want 1", shed)
		}
	})
}
