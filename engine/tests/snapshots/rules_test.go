package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// account adds 100 for each entry. With a fee, it takes 1 of that: for all entries, or, if it has
// declared version 2, for those under that version. A result is the balance, and a remark.
type account struct {
	fee, declared bool
	remark        func() string
	balance       atomic.Int64
	seen          []engine.Entry
}

func (a *account) RuleVersions() (oldest, newest engine.RuleVersion) {
	if a.declared {
		return 1, 2
	}
	return 1, 1
}

func (a *account) Apply(entries []engine.Entry, results []engine.Result) error {
	for i, e := range entries {
		amount := int64(100)
		if a.fee && (!a.declared || e.RuleVersion >= 2) {
			amount--
		}
		results[i].Data = fmt.Append(nil, a.balance.Add(amount))
		if a.remark != nil {
			results[i].Data = append(results[i].Data, a.remark()...)
		}
	}
	a.seen = append(a.seen, entries...)
	return nil
}

func (a *account) Snapshot() (engine.SnapshotSource, error) {
	balance := a.balance.Load()
	return engine.SnapshotFunc(func(w io.Writer) error { _, err := fmt.Fprint(w, balance); return err }), nil
}

func (a *account) Restore(r io.Reader) error {
	var balance int64
	_, err := fmt.Fscan(r, &balance)
	a.balance.Store(balance)
	return err
}

// bank is a cluster whose nodes start with the program that next returns.
type bank struct {
	*testbed.Cluster
	next     func() *account
	accounts map[codec.NodeID]*account
}

func oldProgram() *account   { return &account{} }
func hastyProgram() *account { return &account{fee: true} }
func newProgram() *account   { return &account{fee: true, declared: true} }

func startBank(t *testing.T, o testbed.Options, first func() *account) *bank {
	return bankOf(t, testbed.Start, o, first)
}

func bankOf(t *testing.T, cluster func(testing.TB, testbed.Options) *testbed.Cluster, o testbed.Options, first func() *account) *bank {
	b := &bank{next: first, accounts: map[codec.NodeID]*account{}}
	o.Machine = func(id codec.NodeID) (engine.StateMachine, *testbed.Register) {
		b.accounts[id] = b.next()
		return b.accounts[id], testbed.NewRegister()
	}
	b.Cluster = cluster(t, o)
	return b
}

func (b *bank) deposit(times int) {
	for range times {
		b.Propose("deposit")
	}
}

// restart closes nodes, and opens them with a program.
func (b *bank) restart(program func() *account, ids ...codec.NodeID) {
	b.next = program
	for _, id := range ids {
		if b.Nodes[id] != nil {
			b.Close(id)
		}
	}
	for _, id := range ids {
		b.Open(id)
	}
}

// wantBalance checks the nodes once they are ready.
func (b *bank) wantBalance(want int64) {
	b.T.Helper()
	for id, n := range b.Nodes {
		testbed.Until(b.T, fmt.Sprint("node ", id, " to be ready"), func() bool { return n.Ready(b.T.Context()) == nil })
		if a := b.accounts[id]; a != nil && a.balance.Load() != want {
			b.T.Fatalf("node %d has the balance %d, want %d", id, a.balance.Load(), want)
		}
	}
}

// refuseHastyProgram restarts all nodes with a changed rule, after ten deposits. None may serve its
// state, and the old program must run again.
func (b *bank) refuseHastyProgram() {
	all := b.Others()
	b.restart(hastyProgram, all...)
	for _, id := range all {
		ctx, cancel := context.WithTimeout(b.T.Context(), 10*time.Second)
		if _, err := b.Nodes[id].EnsureLinearizable(ctx); err == nil {
			b.T.Errorf("node %d serves the balance %d", id, b.accounts[id].balance.Load())
		}
		cancel()
		withholds(b.Cluster, id)
	}
	b.restart(oldProgram, all...)
	b.wantBalance(1000)
}

// A program that changes a rule without a version serves nothing, and the old one runs again.
func TestNoNodeServesARewrittenHistory(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		testbed.RunVirtually(t, fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			b := startBank(t, testbed.Options{Nodes: nodes}, oldProgram)
			b.deposit(4)
			b.Snapshot(1) // in the middle of what one record covers
			b.deposit(6)
			if nodes > 1 {
				time.Sleep(time.Second)
			}
			b.refuseHastyProgram()
		})
	}
}

// The writes of a new cluster are recorded even while one of its members has never started.
func TestWritesBeforeALateNodeAreNotRewritten(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		b := bankOf(t, testbed.New, testbed.Options{Nodes: 3}, oldProgram)
		first := engine.NewMembership(b.Add(1), b.Add(2), b.Add(3))
		b.Close(3)
		if err := b.Nodes[1].Initialize(t.Context(), first); err != nil {
			t.Fatal(err)
		}
		b.deposit(10)
		b.Open(3)
		b.wantBalance(1000)
		time.Sleep(time.Second)
		b.refuseHastyProgram()
	})
}

// A follower that has nothing to replay differs with the next write, and is then not ready.
func TestFollowerThatDiffersIsNotReady(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		b := startBank(t, testbed.Options{Nodes: 3}, oldProgram)
		leader, odd := b.Follower()
		b.restart(hastyProgram, odd.NodeID())
		b.wantBalance(0)
		b.deposit(1)
		time.Sleep(10 * time.Second)
		odd = b.Nodes[odd.NodeID()]
		if err := odd.Ready(t.Context()); !errors.As(err, new(*engine.DivergedError)) || odd.Metrics().Diverged == nil {
			t.Errorf("Ready returns %v, and the metrics have %v", err, odd.Metrics().Diverged)
		}
		if err := leader.Ready(t.Context()); err != nil || odd.Err() != nil {
			t.Errorf("the leader is not ready with %v, or the follower has stopped with %v", err, odd.Err())
		}
	})
}

// The rest of such a replay is never committed, so the node can't know whether a later record
// excuses it.
func TestRewrittenStateIsNotSavedWithoutAQuorum(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		b := startBank(t, testbed.Options{Nodes: 3}, oldProgram)
		b.deposit(10)
		time.Sleep(2 * time.Second)
		b.deposit(1)
		leader := b.Leader().NodeID()
		for _, id := range b.Others(leader) {
			b.Close(id)
		}
		b.restart(hastyProgram, leader)
		time.Sleep(10 * time.Second)
		if _, err := b.Nodes[leader].Trigger().Snapshot(t.Context()); !errors.As(err, new(*engine.DivergedError)) {
			t.Errorf("a snapshot of the balance %d: %v", b.accounts[leader].balance.Load(), err)
		}
		b.restart(oldProgram, 1, 2, 3)
		b.wantBalance(1100)
	})
}

// oddBank returns a cluster with a follower that has just begun to differ, and its other follower.
func oddBank(t *testing.T, before func(b *bank, other codec.NodeID)) (b *bank, odd *engine.Raft, other codec.NodeID) {
	b = startBank(t, testbed.Options{Nodes: 3}, oldProgram)
	followers := b.Others(b.Leader().NodeID())
	b.restart(hastyProgram, followers[0])
	b.wantBalance(0)
	before(b, followers[1])
	b.deposit(1)
	time.Sleep(10 * time.Second)
	return b, b.Nodes[followers[0]], followers[1]
}

// A follower that is down says nothing about whether results differ by design.
func TestDifferenceWhileAFollowerIsDown(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		b, odd, other := oddBank(t, func(b *bank, other codec.NodeID) { b.Close(other) })
		if err := odd.Ready(t.Context()); !errors.As(err, new(*engine.DivergedError)) {
			t.Errorf("the follower that differs: %v", err)
		}
		if _, err := odd.Export(t.Context(), t.TempDir()); !errors.As(err, new(*engine.DivergedError)) {
			t.Errorf("its export: %v", err)
		}
		b.restart(oldProgram, odd.NodeID(), other)
		b.wantBalance(100)
		time.Sleep(2 * time.Second)
		b.restart(hastyProgram, other)
		withholds(b.Cluster, other)
	})
}

// Only the follower that differs has the last entries. It is elected, and hands over.
func TestFollowerThatDiffersHandsOver(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		b, odd, other := oddBank(t, func(*bank, codec.NodeID) {})
		b.Close(other)
		time.Sleep(10 * time.Second)
		if err := odd.Ready(t.Context()); !errors.As(err, new(*engine.DivergedError)) {
			t.Errorf("while the other follower is down: %v", err)
		}
		b.deposit(1) // so that only the odd one can follow the leader
		time.Sleep(time.Second)
		b.Close(b.Leader().NodeID())
		b.restart(oldProgram, other)
		testbed.Until(t, "a write", func() bool {
			result, err := b.Nodes[other].Submit(t.Context(), engine.Proposal{Data: []byte("deposit"), Forward: true})
			if (err == nil && string(result.Data) != "300") || engine.FateOf(err) == engine.FateUnknown {
				t.Fatalf("the write returns %q, %v; want the balance 300", result.Data, err)
			}
			return err == nil
		})
		withholds(b.Cluster, odd.NodeID())
	})
}

func TestResultsThatDifferByDesignStopNobody(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		var calls atomic.Int64
		program := func() *account { return &account{remark: func() string { return fmt.Sprint("#", calls.Add(1)) }} }
		b := startBank(t, testbed.Options{Nodes: 3}, program)
		for round := range int64(3) {
			b.deposit(1)
			time.Sleep(3 * time.Second)
			b.deposit(1)
			if b.Leader().Metrics().Diverged == nil {
				t.Error("the leader reports no difference")
			}
			b.wantBalance(200 * (round + 1))
			b.restart(program, b.Others()...)
		}
	})
}

func TestIdleGroupRecordsNothing(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		b := startBank(t, testbed.Options{Nodes: 3}, oldProgram)
		at := b.Propose("deposit").LogID.Index
		time.Sleep(time.Minute)
		if m := b.Leader().Metrics(); m.Last.Index != at+1 || m.Agreed != 1 {
			t.Errorf("after a write at %d the log ends at %d, with %d records agreed; want one record", at, m.Last.Index, m.Agreed)
		}
	})
}

// The fee begins once the last node has it and nobody holds it back, whatever happens on the way.
func TestRollingUpgradeToANewRule(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		b := startBank(t, testbed.WithWitness(testbed.Options{Nodes: 4, Cables: true}), oldProgram)
		states := slices.DeleteFunc(b.Others(), func(id codec.NodeID) bool { return b.Configs[id].Witness })
		hold := func(version engine.RuleVersion) {
			cfg := b.Configs[states[0]]
			cfg.RuleVersionMax = version
			b.Configs[states[0]] = cfg
		}
		b.deposit(2)
		hold(1)
		for _, id := range states {
			b.restart(newProgram, id)
			b.deposit(1)
			testbed.Until(t, "a state for the snapshot", func() bool { return b.Nodes[id].Ready(t.Context()) == nil })
			b.Snapshot(id)
			b.restart(newProgram, slices.Compact([]codec.NodeID{id, b.Leader().NodeID()})...)
		}
		b.restart(oldProgram, states[1]) // the way down is open
		b.deposit(1)
		b.wantBalance(100 * int64(3+len(states)))

		b.Close(states[1])
		hold(0)
		b.restart(newProgram, states[0])
		b.deposit(1) // a member that is down holds the version back too
		b.restart(newProgram, states[1])
		before := 100 * int64(4+len(states))
		b.wantBalance(before)
		testbed.Until(t, "version 2", func() bool { return b.Leader().Metrics().RuleVersions.Group == 2 })
		b.deposit(1)
		b.restart(newProgram, b.Others()...)
		b.wantBalance(before + 99)
	})
}

// history leaves a stopped node with two deposits without the fee and two with it, one of each in a
// session, and returns what its last state machine was given.
func history(t *testing.T) (dir string, seen []engine.Entry) {
	dir = filepath.Join(t.TempDir(), "data")
	for i, a := range []*account{oldProgram(), newProgram()} {
		node := testbed.OpenAloneIn(t, dir, a, func(cfg *engine.Config) { cfg.EntryTime = time.Hour })
		testbed.Until(t, "the program's version", func() bool { return node.Metrics().RuleVersions.Group == engine.RuleVersion(i+1) })
		testbed.Put(t, node, []byte("plain"))
		session := testbed.OpenSession(t, node)
		for range 2 {
			state := engine.SessionState{ID: session.ID(), Next: 2, Open: []uint64{1}}
			if _, err := testbed.Resume(t, node, state).Retry(t.Context(), 1, []byte("once")); err != nil {
				t.Fatal(err)
			}
		}
		if err := node.Close(); err != nil {
			t.Fatal(err)
		}
		seen = a.seen
	}
	return dir, seen
}

func TestReplayGivesWhatApplyGot(t *testing.T) {
	t.Parallel()
	dir, live := history(t)
	files, a := testbed.Contents(t, dir), newProgram()
	done, err := engine.StoppedNode{Dir: dir}.Replay(t.Context(), a)
	if err != nil || done.Agreed == 0 || a.balance.Load() != 398 || fmt.Sprint(a.seen) != fmt.Sprint(live) {
		t.Errorf("the replay ends with %+v, %v, the balance %d and the entries\n%v, want\n%v", done, err, a.balance.Load(), a.seen, live)
	}
	a = newProgram()
	if _, err := (engine.StoppedNode{Dir: dir, UpTo: live[2].ID.Index}).Replay(t.Context(), a); err != nil || a.balance.Load() != 299 {
		t.Errorf("up to the third deposit, the replay ends with %v and the balance %d", err, a.balance.Load())
	}
	var diverged *engine.DivergedError
	if _, err := (engine.StoppedNode{Dir: dir}).Replay(t.Context(), hastyProgram()); !errors.As(err, &diverged) ||
		diverged.First > live[0].ID.Index || diverged.Last >= live[2].ID.Index {
		t.Errorf("a program that changes the past ends with %v, want a difference from entry %v on", err, live[0].ID)
	}
	if fmt.Sprint(testbed.Contents(t, dir)) != fmt.Sprint(files) {
		t.Error("the replays have changed the files")
	}
}

// The version is part of the data, wherever that goes.
func TestVersionFollowsTheData(t *testing.T) {
	t.Parallel()
	dir, _ := history(t)
	config := func(name string) engine.Config {
		return engine.Config{NodeID: 1, ClusterID: name, Dir: filepath.Join(t.TempDir(), name), Listen: "127.0.0.1:0"}
	}
	// open checks that only the new program runs on a directory.
	open := func(cfg engine.Config) *engine.Raft {
		t.Helper()
		var lacks *engine.RuleVersionError
		if _, err := engine.Open(cfg, oldProgram()); !errors.As(err, &lacks) || lacks.Required != 2 {
			t.Fatalf("%s: the old program opens with %v", cfg.ClusterID, err)
		}
		a := newProgram()
		node, err := engine.Open(cfg, a)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { node.Close() })
		if _, err := node.EnsureLinearizable(t.Context()); err != nil || a.balance.Load() != 398 {
			t.Fatalf("%s has the balance %d, %v; want 398", cfg.ClusterID, a.balance.Load(), err)
		}
		return node
	}
	recovered, imported, export := config("recovered"), config("imported"), filepath.Join(t.TempDir(), "export")
	if err := engine.Recover(recovered, engine.StoppedNode{Dir: dir}, ""); err != nil {
		t.Fatal(err)
	}
	if _, err := open(recovered).Export(t.Context(), export); err != nil {
		t.Fatal(err)
	}
	if err := engine.Import(imported, export, engine.NewMembership(engine.Node{ID: 1})); err != nil {
		t.Fatal(err)
	}
	open(imported)

	state, err := engine.OpenExport(export)
	if err != nil {
		t.Fatal(err)
	}
	defer state.Close()
	if _, err := testbed.OpenAloneIn(t, t.TempDir(), oldProgram(), nil).Restore(t.Context(), state); !errors.As(err, new(*engine.ArgumentError)) {
		t.Errorf("a group of version 1 restores the export with %v", err)
	}
}

// laterAccount has dropped version 1.
type laterAccount struct{ account }

func (*laterAccount) RuleVersions() (oldest, newest engine.RuleVersion) { return 2, 3 }

func TestSettingsMustReachTheOldestVersion(t *testing.T) {
	cfg := engine.Config{ClusterID: "bank", Dir: t.TempDir(), Listen: "127.0.0.1:0", RuleVersionMax: 1}
	node, err := engine.Open(cfg, &laterAccount{})
	if refused, ok := errors.AsType[*engine.ConfigError](err); !ok || refused.Field != "RuleVersionMax" {
		t.Errorf("Open returns %v, want a ConfigError for RuleVersionMax", err)
	}
	if err == nil {
		node.Close()
	}
}
