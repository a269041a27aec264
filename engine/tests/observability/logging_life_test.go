package observability

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestOpenSaysWhatANodeIs: a new node says that it must be initialized, a restarted one what its
// log has.
func TestOpenSaysWhatANodeIs(t *testing.T) {
	t.Parallel()
	var lines testbed.LogLines
	dir := filepath.Join(t.TempDir(), "data")
	cfg := engine.Config{NodeID: 7, ClusterID: "orders", Dir: dir, Listen: "127.0.0.1:0", Logger: slog.New(slog.NewTextHandler(&lines, nil))}
	node, err := engine.Open(cfg, testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	loggedDir := dir
	if strings.Contains(dir, " ") { // the handler quotes such a value
		loggedDir = strconv.Quote(dir)
	}
	lines.Line(t, "initialize it, or add it to a cluster", "id=7", "cluster=orders", "dir="+loggedDir, "listen="+node.Addr(), "first=0", "last=0")
	err = errors.Join(node.Initialize(t.Context(), codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 7, Address: node.Addr()})))
	if _, leaderErr := node.WaitLeader(t.Context()); err != nil || leaderErr != nil {
		t.Fatal(err, leaderErr)
	}
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	last := node.Metrics().Last.Index
	lines.Line(t, "node is closed", fmt.Sprint("last=", last))
	lines.Text.Reset()
	if node, err = engine.Open(cfg, testbed.NewRegister()); err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if said := lines.Line(t, "node is open", "first=1", fmt.Sprint("last=", last)); strings.Contains(said, "initialized") {
		t.Errorf("a member of a cluster waits to be initialized: %s", said)
	}
}

// stuck is a state machine whose Apply waits until it is released.
type stuck struct{ began, free chan struct{} }

func (s *stuck) Apply([]engine.Entry, []engine.Result) error {
	close(s.began)
	<-s.free
	return nil
}

// TestCloseSaysWhatItWaitsFor, at growing intervals.
func TestCloseSaysWhatItWaitsFor(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		var lines testbed.LogLines
		sm := &stuck{began: make(chan struct{}), free: make(chan struct{})}
		r := testbed.OpenAlone(t, sm, func(cfg *engine.Config) {
			cfg.Logger = slog.New(slog.NewTextHandler(&lines, nil))
		})
		if err := r.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("x")}, func(engine.Result, error) {}); err != nil {
			t.Fatal(err)
		}
		<-sm.began
		closed := make(chan error)
		go func() { closed <- r.Close() }()
		time.Sleep(100 * time.Second)
		if n := lines.Count("node is still closing"); n != 6 {
			t.Errorf("%d lines in 100 s, want those after 1, 3, 7, 15, 31 and 63 s", n)
		}
		lines.Line(t, "level=WARN", "node is still closing", "state machine", "waited=1m3s")
		close(sm.free)
		if err := <-closed; err != nil {
			t.Error(err)
		}
		lines.Line(t, "node is closed")
	})
}

// TestCloseOfALeaderThatIsCutOff: the log names the peer that is to lead, or the missing answers.
func TestCloseOfALeaderThatIsCutOff(t *testing.T) {
	for awaits, unanswered := range map[string]int{"take over the leadership": 0, "accepted proposals": 1} {
		testbed.Watched(t, func(t *testing.T) {
			var lines testbed.LogLines
			c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: func(cfg *engine.Config) {
				cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = 4*time.Second, 8*time.Second
				cfg.CloseTimeout, cfg.Logger = 10*time.Second, slog.New(slog.NewTextHandler(&lines, nil))
			}})
			c.Propose("x")
			leader := c.Leader().NodeID()
			c.Cables.Part([]codec.NodeID{leader}, c.Others(leader))
			for range unanswered {
				if err := c.Nodes[leader].SubmitAsync(context.Background(), engine.Proposal{Data: []byte("y")}, func(engine.Result, error) {}); err != nil {
					t.Fatal(err)
				}
			}
			c.Close(leader)
			said := lines.Line(t, "level=INFO", "node is still closing", awaits, "waited=1s")
			if named := strings.Contains(said, "peer="); named != (unanswered == 0) {
				t.Errorf("names a peer: %v, in %s", named, said)
			}
		})
	}
}

// TestPolicyWithoutSnapshotsWarns: without a Snapshotter, the node warns at Open if the program
// configured snapshots, and in any case as the log grows. It does not warn if there is a
// Snapshotter, or the policy asks for no snapshots.
func TestPolicyWithoutSnapshotsWarns(t *testing.T) {
	t.Parallel()
	const atOpen, later = "Config.Snapshot has no effect", "log grows without limit"
	for name, test := range map[string]struct {
		sm            engine.StateMachine
		policy        engine.SnapshotPolicy
		atOpen, later int
	}{
		"asked for":       {testbed.NewRegister(), engine.SnapshotPolicy{Entries: 10}, 1, 4}, // at 10, 20, 40 and 80 entries
		"by default":      {testbed.NewRegister(), engine.SnapshotPolicy{}, 0, 0},
		"for ever":        {testbed.NewRegister(), engine.SnapshotPolicy{Bytes: -1}, 0, 0},
		"with a snapshot": {&testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}}, engine.SnapshotPolicy{Entries: 10}, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			var lines testbed.LogLines
			r := testbed.OpenAlone(t, test.sm, func(cfg *engine.Config) {
				cfg.Snapshot, cfg.Logger = test.policy, slog.New(slog.NewTextHandler(&lines, nil))
			})
			for r.Metrics().Last.Index < 100 {
				if _, err := r.Propose(t.Context(), []byte("x")); err != nil {
					t.Fatal(err)
				}
			}
			if a, b := lines.Count(atOpen), lines.Count(later); a != test.atOpen || b != test.later {
				t.Errorf("%d and %d warnings, want %d and %d:\n%s", a, b, test.atOpen, test.later, lines.Text.String())
			}
		})
	}
}

// TestRoutineAnswersAreNoFailures: a program may initialize its node at every start, and purge it
// periodically. Neither logs a failure at the default level. A different membership is reported,
// since programs ignore that error.
func TestRoutineAnswersAreNoFailures(t *testing.T) {
	t.Parallel()
	var lines testbed.LogLines
	level := new(slog.LevelVar)
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(cfg *engine.Config) {
		cfg.Logger = slog.New(slog.NewTextHandler(&lines, &slog.HandlerOptions{Level: level}))
	})
	self, other := codec.Node{ID: 1}, codec.Node{ID: 2, Address: "2"}
	if err := r.Initialize(t.Context(), engine.NewMembership(self)); err != engine.ErrInitialized {
		t.Errorf("a second call of Initialize: %v", err)
	}
	if err := r.Trigger().Purge(t.Context(), 1); !errors.Is(err, engine.ErrNothingToPurge) {
		t.Errorf("a purge without a snapshot: %v", err)
	}
	if err := r.ForgetLeader(); !errors.Is(err, engine.ErrNoLeaderToForget) {
		t.Errorf("a leader that forgets its leader: %v", err)
	}
	if n := lines.Count("call failed") + lines.Count("no effect"); n > 0 {
		t.Errorf("%d of these calls were logged", n)
	}
	level.Set(slog.LevelDebug)
	if err := r.Initialize(t.Context(), engine.NewMembership(self)); err != engine.ErrInitialized {
		t.Errorf("a third call of Initialize: %v", err)
	}
	lines.Line(t, "level=DEBUG", "call had no effect", "call=Initialize")
	if err := r.Initialize(t.Context(), engine.NewMembership(self, other)); !errors.Is(err, engine.ErrInitialized) {
		t.Errorf("a call with a different membership: %v", err)
	}
	lines.Line(t, "level=INFO", "call failed", "different membership")
}
