package snapshots

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/door"
	"github.com/millrace/millrace/wal/vfs"
)

func rewordedProgram() *account { return &account{remark: func() string { return " euros" }} }

// varyingProgram returns a program that has another remark in each result.
func varyingProgram() func() *account {
	var calls atomic.Int64
	return func() *account { return &account{remark: func() string { return fmt.Sprint("#", calls.Add(1)) }} }
}

// recorded is enough for a write to get its record, and for all nodes to know what follows from it.
const recorded = 10 * time.Second

func (b *bank) accept() {
	b.T.Helper()
	if _, err := b.Leader().Trigger().Accept(b.T.Context()); err != nil {
		b.T.Fatal(err)
	}
	testbed.Until(b.T, "all nodes to have the acceptance", func() bool {
		return !slices.ContainsFunc(b.Others(), func(id codec.NodeID) bool { return b.Nodes[id].Metrics().Withheld })
	})
}

func TestEveryCallWithholdsTheState(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		b := startBank(t, testbed.Options{Nodes: 1, Adjust: func(cfg *engine.Config) { cfg.LeaseReads = true }}, oldProgram)
		b.deposit(1)
		b.restart(hastyProgram, 1)
		n, ctx := b.Leader(), t.Context()
		_, early := n.Propose(ctx, []byte("before the verdict is known"))
		last := n.Metrics().Last
		session := engine.SessionState{ID: 1, Next: 1}
		for name, err := range map[string]error{
			"an early write":     early,
			"Propose":            testbed.Err(n.Propose(ctx, nil)),
			"Session.Do":         testbed.Err(testbed.Resume(t, n, session).Do(ctx, nil)),
			"Ready":              n.Ready(ctx),
			"EnsureLinearizable": testbed.Err(n.EnsureLinearizable(ctx)),
			"ReadStale":          testbed.Err(n.ReadStale(ctx, time.Hour)),
			"LeaseRead":          n.LeaseRead(ctx, func() error { return nil }),
			"WaitApplied":        n.WaitApplied(ctx, 1),
			"Export":             testbed.Err(n.Export(ctx, t.TempDir())),
			"ExportStale":        testbed.Err(n.ExportStale(ctx, t.TempDir())),
			"WriteExport":        testbed.Err(n.WriteExport(ctx, io.Discard)),
			"Snapshot":           testbed.Err(n.Trigger().Snapshot(ctx)),
			"Restore":            testbed.Err(n.Restore(ctx, bytes.NewBufferString("5"))),
		} {
			if !errors.As(err, new(*engine.DivergedError)) || (engine.FateOf(err) == engine.FateNotDone) == (name == "WaitApplied") {
				t.Errorf("%s returns %v", name, err)
			}
		}
		if now := n.Metrics().Last; now != last || len(b.accounts[1].seen) != 1 {
			t.Errorf("the log has grown from %v to %v, and Apply got %d entries", last, now, len(b.accounts[1].seen))
		}
		if _, err := n.Barrier(ctx); !errors.As(err, new(*engine.DivergedError)) || n.Alive(ctx) != nil {
			t.Errorf("Barrier returns %v, and Alive %v", err, n.Alive(ctx))
		}
	})
}

func TestOneAcceptanceServesAllNodesAndTheirRestarts(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		b := startBank(t, testbed.Options{Nodes: 3}, oldProgram)
		b.deposit(10)
		time.Sleep(recorded)
		began := time.Now()
		b.restart(rewordedProgram, 1, 2, 3)
		b.Leader()
		if took := time.Since(began); took >= 4*time.Second { // as long as a node that loads its state would wait
			t.Errorf("the first election takes %v", took)
		}
		for id := range b.Nodes {
			withholds(b.Cluster, id)
		}
		away := b.Others(b.Leader().NodeID())[0]
		b.Close(away)
		b.accept()
		b.Open(away)
		b.wantBalance(1000)
		b.restart(rewordedProgram, 1, 2, 3)
		b.wantBalance(1000)

		b.deposit(1) // the first write after it is compared again
		time.Sleep(recorded)
		b.restart(oldProgram, 1, 2, 3)
		for id := range b.Nodes {
			withholds(b.Cluster, id)
		}
	})
}

// Followers that agree with each other are no sign of chance, nor is the only follower.
func TestFollowersWithTheSameNewRuleWithhold(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		testbed.RunVirtually(t, fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			b := startBank(t, testbed.Options{Nodes: nodes}, oldProgram)
			leader := b.Leader()
			for _, id := range b.Others(leader.NodeID()) {
				b.restart(hastyProgram, id)
				b.wantBalance(0)
			}
			for range 3 {
				b.deposit(2)
				time.Sleep(recorded)
			}
			for _, id := range b.Others(leader.NodeID()) {
				withholds(b.Cluster, id)
			}
			if result, err := leader.Propose(t.Context(), nil); err != nil || string(result.Data) != "700" {
				t.Errorf("the leader answers %q, %v", result.Data, err)
			}
		})
	}
}

// quietAccount answers only the command "balance".
type quietAccount struct{ *account }

func (q quietAccount) Apply(entries []engine.Entry, results []engine.Result) error {
	err := q.account.Apply(entries, results)
	for i := range entries {
		if string(entries[i].Data) != "balance" {
			results[i].Data = nil
		}
	}
	return err
}

// Each follower begins the new rule at another entry, so the next balance has three values.
func TestNewRuleWithoutResultsIsNoVariation(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		next := oldProgram
		c := testbed.Start(t, testbed.Options{Nodes: 3, Machine: func(codec.NodeID) (engine.StateMachine, *testbed.Register) {
			return quietAccount{next()}, testbed.NewRegister()
		}})
		followers := c.Others(c.Leader().NodeID())
		next = hastyProgram
		for _, id := range followers {
			c.Propose("deposit")
			time.Sleep(recorded)
			c.Snapshot(id)
			c.Close(id)
			cfg := c.Configs[id]
			door.Of(&cfg).Program = 2
			c.Configs[id] = cfg
			c.Open(id)
		}
		time.Sleep(recorded)
		c.Propose("balance")
		time.Sleep(recorded)
		for _, id := range followers {
			withholds(c, id)
		}
	})
}

// An acceptance does not excuse a difference long after it.
func TestOnlyFollowerThatDiffersMuchLaterWithholds(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		b := startBank(t, testbed.Options{Nodes: 2}, oldProgram)
		_, follower := b.Follower()
		id := follower.NodeID()
		for range 2 {
			b.accounts[id].balance.Add(1)
			b.deposit(1)
			time.Sleep(recorded)
			withholds(b.Cluster, id)
			b.accounts[id].balance.Add(-1)
			b.accept()
			for range 10 {
				b.deposit(1)
				time.Sleep(time.Second)
			}
		}
	})
}

func TestOnlyFollowerWhoseResultsVaryNeedsOneAcceptance(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		program := varyingProgram()
		b := startBank(t, testbed.Options{Nodes: 2}, program)
		b.deposit(1)
		_, follower := b.Follower()
		withholds(b.Cluster, follower.NodeID())
		b.accept()
		for range 3 {
			b.deposit(1)
			time.Sleep(recorded)
		}
		b.wantBalance(400)
		b.restart(program, 1, 2)
		b.wantBalance(400)
	})
}

func TestResultsThatVaryWhileAMemberIsDown(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		program := varyingProgram()
		b := startBank(t, testbed.Options{Nodes: 3}, program)
		followers := b.Others(b.Leader().NodeID())
		b.Close(followers[0])
		b.deposit(1)
		withholds(b.Cluster, followers[1])
		b.Open(followers[0])
		b.wantBalance(100)
		b.restart(program, 1, 2, 3)
		b.wantBalance(100)
	})
}

// Results that vary from some entry on excuse no earlier difference.
func TestLaterVariationHidesNoChangedRule(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		var varies atomic.Bool
		var calls atomic.Int64
		remark := func() string {
			if varies.Load() {
				return fmt.Sprint(calls.Add(1))
			}
			return ""
		}
		b := startBank(t, testbed.Options{Nodes: 4}, func() *account { return &account{remark: remark} })
		b.deposit(1)
		time.Sleep(recorded)
		odd := b.Others(b.Leader().NodeID())[0]
		b.restart(hastyProgram, odd)
		withholds(b.Cluster, odd)
		varies.Store(true)
		b.deposit(1)
		time.Sleep(recorded)
		for _, id := range b.Others(odd) {
			if err := b.Nodes[id].Ready(t.Context()); err != nil {
				t.Errorf("node %d: %v", id, err)
			}
		}
		withholds(b.Cluster, odd)
	})
}

// storedAccount is an account on disk, which outlives its node.
type storedAccount struct {
	*account
	last *engine.LogID
}

func (s storedAccount) Apply(entries []engine.Entry, results []engine.Result) error {
	*s.last = entries[len(entries)-1].ID
	return s.account.Apply(entries, results)
}

func (s storedAccount) Applied() (engine.LogID, error) { return *s.last, nil }
func (s storedAccount) Sync() (engine.LogID, error)    { return *s.last, nil }

func (s storedAccount) Snapshot() (engine.SnapshotSource, error) {
	state := fmt.Append(engine.AppendLogID(nil, *s.last), s.balance.Load())
	return engine.SnapshotFunc(func(w io.Writer) error { _, err := w.Write(state); return err }), nil
}

func (s storedAccount) Restore(r io.Reader) error {
	id := engine.AppendLogID(nil, engine.LogID{})
	_, err := io.ReadFull(r, id)
	if err == nil {
		*s.last, err = engine.DecodeLogID(id)
	}
	return errors.Join(err, s.account.Restore(r))
}

func newStoredAccount() storedAccount { return storedAccount{oldProgram(), new(engine.LogID)} }

func TestVerdictOnAStoredStateOutlastsRestarts(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		disks := map[codec.NodeID]storedAccount{1: newStoredAccount(), 2: newStoredAccount(), 3: newStoredAccount()}
		c := testbed.Start(t, testbed.Options{Nodes: 3, Machine: func(id codec.NodeID) (engine.StateMachine, *testbed.Register) {
			return disks[id], testbed.NewRegister()
		}})
		odd := c.Others(c.Leader().NodeID())[0]
		restart := func(fee bool) {
			c.Close(odd)
			disks[odd].fee = fee
			c.Open(odd)
			time.Sleep(recorded)
		}
		restart(true)
		c.Propose("deposit")
		withholds(c, odd)
		for _, fee := range []bool{true, false} {
			restart(fee)
			withholds(c, odd)
		}
		if _, err := c.Leader().Trigger().Accept(t.Context()); err != nil {
			t.Fatal(err)
		}
		restart(false)
		if err := c.Nodes[odd].Ready(t.Context()); err != nil {
			t.Errorf("after the acceptance: %v", err)
		}
	})
}

// tightDisk always has little more than the reserve of a log.
type tightDisk struct{ vfs.FS }

func (tightDisk) FreeBytes(string) (int64, error) { return 36<<20 + 512<<10, nil }

// brittle is a stored account whose Restore fails while refuses is set, except at its first start.
type brittle struct {
	storedAccount
	refuses *atomic.Bool
}

func (s brittle) Restore(r io.Reader) error {
	if s.refuses.Load() && !s.last.IsZero() {
		return errors.New("no space left")
	}
	return s.storedAccount.Restore(r)
}

// A node that withholds can't purge its log, so it gets the leader's state. Only that ends its verdict,
// and not the arrival of the snapshot.
func TestWithholdingNodeThatNeedsSpace(t *testing.T) {
	for _, interrupted := range []bool{false, true} {
		testbed.RunVirtually(t, fmt.Sprint("interrupted ", interrupted), func(t *testing.T) {
			var refuses atomic.Bool
			refuses.Store(interrupted)
			disks := map[codec.NodeID]storedAccount{1: newStoredAccount(), 2: newStoredAccount(), 3: newStoredAccount()}
			c := testbed.Start(t, testbed.Options{Nodes: 3, Adjust: func(cfg *engine.Config) {
				cfg.SnapshotDir, cfg.SnapshotFS = "snapshots", tightDisk{vfs.NewMem()}
				cfg.Snapshot.Bytes, cfg.Keep.Bytes = 1<<20, 1<<20
			}, Machine: func(id codec.NodeID) (engine.StateMachine, *testbed.Register) {
				return brittle{disks[id], &refuses}, testbed.NewRegister()
			}})
			odd := c.Others(c.Leader().NodeID())[0]
			disks[odd].balance.Add(1)
			c.Propose("deposit")
			withholds(c, odd)
			c.Propose(strings.Repeat("x", 900<<10))
			c.Propose(strings.Repeat("x", 900<<10))
			time.Sleep(recorded)
			if !interrupted {
				if err := c.Nodes[odd].Ready(t.Context()); err != nil || disks[odd].balance.Load() != 300 {
					t.Errorf("the node has the balance %d, and is not ready with %v", disks[odd].balance.Load(), err)
				}
				return
			}
			if err := c.Nodes[odd].Close(); !errors.As(err, new(*engine.StateMachineError)) {
				t.Fatalf("the node ends with %v, want the failure of Restore", err)
			}
			refuses.Store(false)
			c.Open(odd)
			time.Sleep(recorded)
			if err := c.Nodes[odd].Ready(t.Context()); err == nil && disks[odd].balance.Load() != 300 {
				t.Errorf("the node serves the balance %d", disks[odd].balance.Load())
			}
		})
	}
}

// The release has a new version, and also changes the old rule by mistake.
func TestVersionWaitsForNodesThatWithhold(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		b := startBank(t, testbed.Options{Nodes: 3}, oldProgram)
		b.deposit(1)
		time.Sleep(recorded)
		last := b.Others(b.Leader().NodeID())[0]
		b.restart(newProgram, b.Others(last)...)
		b.restart(func() *account { return &account{declared: true, remark: func() string { return "!" }} }, last)
		withholds(b.Cluster, last)
		time.Sleep(recorded)
		b.restart(oldProgram, last) // which a risen version would refuse
		b.wantBalance(100)
		b.restart(newProgram, last)
		testbed.Until(t, "version 2", func() bool { return b.Leader().Metrics().RuleVersions.Group == 2 })
	})
}

func TestNewMemberGetsTheSnapshotUnlessKeepIsSet(t *testing.T) {
	for _, keep := range []engine.LogKeep{{}, {Entries: 1000}} {
		testbed.RunVirtually(t, fmt.Sprint(keep), func(t *testing.T) {
			b := startBank(t, testbed.Options{Nodes: 1, Adjust: func(cfg *engine.Config) { cfg.Keep = keep }}, oldProgram)
			b.deposit(3)
			b.Snapshot(1)
			b.Change(engine.AddLearner(b.Add(2)))
			b.wantBalance(300)
			if got := len(b.accounts[2].seen); (got == 3) != (keep.Entries > 0) || !b.Nodes[1].Metrics().Purged.IsZero() {
				t.Errorf("the new member has applied %d entries", got)
			}
		})
	}
}

func TestNeededVersionRisesWithASnapshot(t *testing.T) {
	t.Parallel()
	dir, _ := history(t)
	examined := func() engine.RuleVersion {
		data, err := engine.StoppedNode{Dir: dir}.Examine()
		if err != nil {
			t.Fatal(err)
		}
		return data.NeededVersion
	}
	before := examined()
	node := testbed.OpenAloneIn(t, dir, newProgram(), nil)
	running := node.Metrics().RuleVersions.Needed
	err := errors.Join(testbed.Err(node.EnsureLinearizable(t.Context())), testbed.Err(node.Trigger().Snapshot(t.Context())))
	saved := node.Metrics().RuleVersions.Needed
	if err = errors.Join(err, node.Close()); err != nil || before != 1 || running != 1 || saved != 2 || examined() != 2 {
		t.Errorf("the data needs the versions %d and %d, and after a snapshot %d and %d; %v", before, running, saved, examined(), err)
	}
}

func TestReplayFromAnExport(t *testing.T) {
	t.Parallel()
	dir, export, ctx := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "export"), t.Context()
	stale := filepath.Join(t.TempDir(), "stale")
	node := testbed.OpenAloneIn(t, dir, newStoredAccount(), nil)
	write := func(then func(context.Context) (engine.LogID, error)) engine.LogID {
		testbed.Put(t, node, []byte("deposit"))
		id, err := then(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	write(func(ctx context.Context) (engine.LogID, error) { return node.Export(ctx, stale) })
	exported := write(func(ctx context.Context) (engine.LogID, error) { return node.Export(ctx, export) })
	if err := node.Trigger().Purge(ctx, exported.Index); err != nil {
		t.Fatal(err)
	}
	write(node.Barrier)
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	stopped, sound, hasty := engine.StoppedNode{Dir: dir}, newStoredAccount(), newStoredAccount()
	if done, err := stopped.ReplayFrom(ctx, export, sound); err != nil || done.Snapshot != exported || done.Agreed == 0 || sound.balance.Load() != 300 {
		t.Errorf("the replay ends with %+v, %v and the balance %d", done, err, sound.balance.Load())
	}
	hasty.fee = true
	if _, err := stopped.ReplayFrom(ctx, export, hasty); !errors.As(err, new(*engine.DivergedError)) || hasty.balance.Load() != 299 {
		t.Errorf("with a changed rule it ends with %v and the balance %d", err, hasty.balance.Load())
	}
	if _, err := stopped.ReplayFrom(ctx, stale, newStoredAccount()); !errors.As(err, new(*engine.ArgumentError)) {
		t.Errorf("an export from before the log: %v", err)
	}
}
