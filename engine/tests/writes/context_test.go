package writes

import (
	"bytes"
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// waiting is a call that can't return before its context ends, and what its error says in addition
// to the context's.
type waiting struct {
	name string // as in "Raft.Propose"
	call func(context.Context) error
	says string
}

// silentEnds are the calls for which the end of their context is no error.
var silentEnds = map[string]string{"Watch": "an iterator ends", "EventStream.All": "an iterator ends",
	"GroupEvents.All": "an iterator ends", "GroupEvents.Next": "ends like EventStream.Next",
	"Host.SpreadLeaders": "ends like TransferLeadership", "Host.Remove": "does not begin",
	"Raft.SubmitAsync": "tells its callback; see TestSubmitAsyncLeavesWithItsContext", "Host.Alive": "ends like Raft.Alive", "Host.Ready": "ends like Raft.Ready",
	"StoppedNode.Replay": "waits for nothing", "StoppedNode.ReplayFrom": "waits for nothing", "Raft.Dissolve": "ends like ChangeMembership"}

// TestEndedContextsSayWhatWasWaitedFor, for every exported call with a context.
func TestEndedContextsSayWhatWasWaitedFor(t *testing.T) {
	synctest.Test(t, testEndedContexts)
}

func testEndedContexts(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Machine: testbed.KeptMachine, Adjust: func(cfg *engine.Config) {
		cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax, cfg.LeaseReads = time.Hour, 2*time.Hour, true
		cfg.EntryTime = time.Hour
	}})
	c.Propose("x")
	c.AwaitApplied()
	leader := c.Leader()
	if _, err := leader.ChangeMembership(t.Context(), engine.AddLearner(codec.Node{ID: 9, Address: "nowhere"})); err != nil {
		t.Fatal(err)
	}
	session, stream := testbed.OpenSession(t, leader), testbed.Events(t, leader, engine.EventPeerRefused)
	serial, err := session.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	pool := engine.NewSessionPool(leader)
	if _, err := pool.Do(t.Context(), []byte("opens a session")); err != nil {
		t.Fatal(err)
	}
	unused := engine.NewSessionPool(leader)
	others, x := c.Others(leader.NodeID()), []byte("x")
	c.Cables.Part([]codec.NodeID{leader.NodeID()}, others)
	lead := leader.Metrics().Vote.Leader
	alone := c.Node(c.Add(4).ID)

	calls := cutOffCalls(leader, session, serial, lead, x, others)
	calls = append(calls,
		waiting{"SessionPool.Do", func(ctx context.Context) error { return testbed.Err(unused.Do(ctx, x)) }, "waiting for a session to be opened"},
		waiting{"SessionPool.Close", pool.Close, "waiting for a proposal to be committed and applied"},
		waiting{"Raft.WaitLeader", func(ctx context.Context) error { return testbed.Err(c.Nodes[alone.ID].WaitLeader(ctx)) }, "not belong to a cluster yet"},
		waiting{"EventStream.Next", func(ctx context.Context) error { return testbed.Err(stream.Next(ctx)) }, "waiting for the next event"},
	)
	for _, w := range calls {
		endsSaying(t, w, 0, "waiting for ")
	}
	for _, w := range calls {
		endsSaying(t, w, 20*time.Millisecond, w.says)
	}
	held := append(heldUpCalls(t, leader),
		waiting{"Raft.WaitApplied", func(ctx context.Context) error { return leader.WaitApplied(ctx, 1000) }, "the read needs those up to 1000"})
	for _, w := range held {
		endsSaying(t, w, 0, "")
	}
	if err := leader.Inspect(t.Context(), func(*engine.View) { // the node does nothing else meanwhile
		for _, w := range held {
			endsSaying(t, w, 20*time.Millisecond, w.says)
		}
	}); err != nil {
		t.Fatal(err)
	}

	var tested []string
	for _, w := range append(calls, held...) {
		tested = append(tested, w.name)
	}
	tested = append(tested, slices.Collect(maps.Keys(silentEnds))...)
	for _, name := range takeContexts(t) {
		if !slices.Contains(tested, name) {
			t.Errorf("%s takes a context; add what it says when that ends", name)
		}
	}
}

// cutOffCalls returns calls that wait for other nodes, on a leader that is cut off.
func cutOffCalls(leader *engine.Raft, s *engine.Session, serial uint64, lead engine.LeaderID, x []byte, others []engine.NodeID) []waiting {
	commit, quorum := "waiting for a proposal to be committed and applied", "no write quorum has answered"
	nothing := func() error { return nil }
	return []waiting{
		{"Trigger.Accept", func(ctx context.Context) error { return testbed.Err(leader.Trigger().Accept(ctx)) }, "waiting for the acceptance to be applied"},
		{"Raft.TrustClock", func(ctx context.Context) error { return testbed.Err(leader.TrustClock(ctx)) }, "waiting for the time to be committed"},
		{"Raft.Propose", func(ctx context.Context) error { return testbed.Err(leader.Propose(ctx, x)) }, commit},
		{"Raft.ProposeBatch", func(ctx context.Context) error { return testbed.Err(leader.ProposeBatch(ctx, [][]byte{x, x})) }, commit},
		{"Raft.Submit", func(ctx context.Context) error { return testbed.Err(leader.Submit(ctx, engine.Proposal{Data: x})) }, commit},
		{"Raft.OpenSession", func(ctx context.Context) error { return testbed.Err(leader.OpenSession(ctx)) }, commit},
		{"Session.Retry", func(ctx context.Context) error { return testbed.Err(s.Retry(ctx, serial, x)) }, commit},
		{"Session.Do", func(ctx context.Context) error { return testbed.Err(s.Do(ctx, x)) }, commit},
		{"Session.Close", s.Close, commit},
		{"Raft.ProposeOnce", func(ctx context.Context) error { return testbed.Err(leader.ProposeOnce(ctx, s.ID(), 500, x)) }, commit},
		{"Raft.Barrier", func(ctx context.Context) error { return testbed.Err(leader.Barrier(ctx)) }, "waiting for the barrier to be applied"},
		{"Raft.ReadIndex", func(ctx context.Context) error { return testbed.Err(leader.ReadIndex(ctx)) }, quorum},
		{"Raft.EnsureLinearizable", func(ctx context.Context) error { return testbed.Err(leader.EnsureLinearizable(ctx)) }, quorum},
		{"Raft.Export", func(ctx context.Context) error { return testbed.Err(leader.Export(ctx, "never made")) }, quorum},
		//lint:ignore SA1019 it must go on working
		{"Raft.ExportLatest", func(ctx context.Context) error { return testbed.Err(leader.ExportLatest(ctx, "never made")) }, quorum},
		{"Raft.WriteExport", func(ctx context.Context) error { return testbed.Err(leader.WriteExport(ctx, io.Discard)) }, quorum},
		{"Raft.ReadStale", func(ctx context.Context) error { return testbed.Err(leader.ReadStale(ctx, 0)) }, quorum},
		{"Raft.WaitCaughtUp", func(ctx context.Context) error { return leader.WaitCaughtUp(ctx, 9) }, "node 9 can't become a voter yet"},
		{"Raft.ChangeMembership", func(ctx context.Context) error {
			return testbed.Err(leader.ChangeMembership(ctx, engine.Demote(others[0])))
		},
			"waiting for the membership to be changed"},
		{"Raft.TransferLeadership", func(ctx context.Context) error { return leader.TransferLeadership(ctx, others[1]) }, "not transferred to node"},
		{"Raft.LeaseRead", func(ctx context.Context) error { return leader.LeaseRead(ctx, nothing) }, quorum},
	}
}

// heldUpCalls returns calls that wait for the node's loop.
func heldUpCalls(t *testing.T, r *engine.Raft) []waiting {
	m, dir := r.Membership().Membership, t.TempDir()
	return []waiting{
		{"Raft.Alive", r.Alive, "does not answer"},
		{"Raft.Ready", r.Ready, "does not answer"},
		{"Raft.Wait", func(ctx context.Context) error { return testbed.Err(r.Wait(ctx, engine.LeaderIs(7))) }, "waiting for node 7 to lead"},
		{"Raft.Inspect", func(ctx context.Context) error { return r.Inspect(ctx, func(*engine.View) {}) }, "waiting for the node to finish a step"},
		{"Raft.Initialize", func(ctx context.Context) error { return r.Initialize(ctx, m) }, "waiting for the first membership to be durable"},
		{"Raft.Restore", func(ctx context.Context) error { return testbed.Err(r.Restore(ctx, bytes.NewReader(nil))) }, "waiting for the restore to begin"},
		{"Raft.ExportStale", func(ctx context.Context) error { return testbed.Err(r.ExportStale(ctx, filepath.Join(dir, "new"))) }, "waiting for a snapshot to be taken"},
		{"Raft.ReadLog", func(ctx context.Context) error { return testbed.Err(testbed.ReadAll(ctx, r, 1, 0)) }, "reading the log"},
		{"Trigger.Snapshot", func(ctx context.Context) error { return testbed.Err(r.Trigger().Snapshot(ctx)) }, "waiting for a snapshot to be taken"},
		{"Trigger.Purge", func(ctx context.Context) error { return r.Trigger().Purge(ctx, 1) }, "waiting for the log to be purged"},
		{"Trigger.LiftFloor", func(ctx context.Context) error { return r.Trigger().LiftFloor(ctx) }, "waiting for the floor to be lifted"},
		{"Trigger.FreeSpace", func(ctx context.Context) error { return testbed.Err(r.Trigger().FreeSpace(ctx)) }, "waiting for space to be freed"},
	}
}

// endsSaying ends a call's context after a time, or before the call for 0, and checks the error.
func endsSaying(t *testing.T, w waiting, after time.Duration, says string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), after)
	defer cancel()
	err := w.call(ctx)
	// A leader gives up to hand over at the same moment as its caller.
	if !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, replica.ErrTransferEnded) || !strings.Contains(err.Error(), says) || strings.HasPrefix(err.Error(), "context") {
		t.Errorf("%s: %v, want the context's error, and %q", w.name, err, says)
	}
}

// takeContexts lists the exported functions and methods of package engine that take a context.
func takeContexts(t *testing.T) (names []string) {
	t.Helper()
	files, err := filepath.Glob("../../*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || strings.HasSuffix(name, "_test.go") || !f.Name.IsExported() || len(f.Type.Params.List) == 0 ||
				types.ExprString(f.Type.Params.List[0].Type) != "context.Context" {
				continue
			}
			name := f.Name.Name
			if f.Recv != nil {
				name = strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") + "." + name
			}
			if ast.IsExported(name) {
				names = append(names, name)
			}
		}
	}
	if len(names) < 25 {
		t.Fatalf("only %d calls take a context: %v", len(names), names)
	}
	return names
}
