package writes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
)

// must fails unless err is the named error with this outcome.
func must(t *testing.T, err error, name string, fate engine.Fate) {
	t.Helper()
	if !called(err, name) || engine.FateOf(err) != fate {
		t.Errorf("the call ended with %v, %v; want %s, %v", err, engine.FateOf(err), name, fate)
	}
}

// TestFatesOfCommands: a done command is in the state once, and one that is not done isn't.
func TestFatesOfCommands(t *testing.T) {
	t.Parallel()
	sm := testbed.NewRegister()
	r := testbed.OpenAlone(t, sm, func(cfg *engine.Config) { cfg.SessionsMax, cfg.SessionBytesMax = 1, 1 })
	s, ctx := testbed.OpenSession(t, r), t.Context()
	for range 4 {
		if _, err := s.Reserve(); err != nil {
			t.Fatal(err)
		}
	}
	for _, serial := range []uint64{2, 3, 4} { // of whose answers, of one byte each, the last one is kept
		if _, err := s.Retry(ctx, serial, fmt.Append(nil, serial)); err != nil {
			t.Fatal(err)
		}
	}
	_, err := s.Retry(ctx, 2, []byte("2"))
	must(t, err, "SessionAnsweredError", engine.FateUnknown) // of this attempt; the first one has its answer
	restarted := testbed.Resume(t, r, engine.SessionState{ID: s.ID(), Next: 5, Open: []uint64{1, 2}})
	_, err = restarted.Retry(ctx, 2, []byte("2"))
	must(t, err, "AppliedError", engine.FateDone)
	testbed.OpenSession(t, r) // takes the place of the first
	_, err = restarted.Retry(ctx, 1, []byte("1"))
	must(t, err, "SessionExpiredError", engine.FateUnknown)
	if want := strings.Fields("2 3 4"); !slices.Equal(sm.Datas, want) {
		t.Errorf("the state is %v, want %v", sm.Datas, want)
	}
}

// TestFatesWhileBusy: outcomes while the loop or the state machine is blocked.
func TestFatesWhileBusy(t *testing.T) { testbed.Watched(t, testFatesWhileBusy) }

func testFatesWhileBusy(t *testing.T) {
	sm := newGatedRegister()
	r := testbed.OpenAlone(t, sm, func(cfg *engine.Config) { cfg.IntakeBytesMax, cfg.ProposalBytesMax = 1<<10, 1<<10 })
	s, ctx := testbed.OpenSession(t, r), t.Context()
	serial, err := s.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	short, cancel := context.WithCancel(ctx)
	unknown := make(chan error, 1)
	go func() {
		_, err := s.Retry(short, serial, []byte("command"))
		unknown <- err
	}()
	<-sm.entered
	_, err = s.Retry(ctx, serial, []byte("command"))
	must(t, err, "ErrInFlight", engine.FateNotDone)
	cancel()
	must(t, <-unknown, "OpenCommandError", engine.FateUnknown)
	for wait := 20 * time.Millisecond; ; wait *= 2 { // until there was time to find out how far the node must be
		soon, end := context.WithTimeout(ctx, wait)
		err := testbed.Err(r.EnsureLinearizable(soon))
		end()
		if _, ok := errors.AsType[*engine.QuorumError](err); !ok {
			must(t, err, "LagError", engine.FateNotDone)
			break
		}
	}

	answered := make(chan error, 1)
	if err := r.Inspect(ctx, func(*engine.View) { // it takes nothing meanwhile
		if err := r.SubmitAsync(context.Background(), engine.Proposal{Data: make([]byte, 800)}, func(_ engine.Result, err error) { answered <- err }); err != nil {
			t.Error(err)
		}
		err := r.SubmitAsync(context.Background(), engine.Proposal{Data: make([]byte, 801)}, func(engine.Result, error) { t.Error("a refused proposal is answered") })
		must(t, err, "BusyError", engine.FateNotDone)
		must(t, err, "ErrBusy", engine.FateNotDone)
	}); err != nil {
		t.Fatal(err)
	}
	close(sm.gate)
	if err := <-answered; err != nil {
		t.Fatal(err)
	}
	if result, err := s.Retry(ctx, serial, []byte("command")); err != nil || string(result.Data) != "1" {
		t.Errorf("the command's answer: %s, %v", result.Data, err)
	}
	if got := sm.Len(); got != 2 {
		t.Errorf("%d entries were applied, want the command once, and the proposal that found room", got)
	}
}

// TestFatesOfStates: outcomes of snapshots, purges, exports and restores.
func TestFatesOfStates(t *testing.T) { testbed.Watched(t, testFatesOfStates) }

func testFatesOfStates(t *testing.T) {
	sm := &testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}}
	r := testbed.OpenAlone(t, sm, testbed.ManualSnapshots)
	ctx, dir := t.Context(), t.TempDir()
	if _, err := r.Propose(ctx, []byte("x")); err != nil {
		t.Fatal(err)
	}
	sm.Failing = errors.New("of the state machine")
	must(t, testbed.Err(r.Trigger().Snapshot(ctx)), "StateMachineError", engine.FateNotDone)
	must(t, testbed.Err(r.Export(ctx, filepath.Join(dir, "none"))), "StateMachineError", engine.FateNotDone)
	if taken := r.Metrics().Snapshots.Newest; !taken.IsZero() {
		t.Errorf("a snapshot of %v was taken", taken)
	}
	_, err := engine.OpenExport(filepath.Join(dir, "none"))
	must(t, err, "fs.ErrNotExist", engine.FateNotDone)
	sm.Failing = nil

	hold := make(chan struct{})
	sm.HooksMu.Lock()
	sm.Hold = hold
	sm.HooksMu.Unlock()
	short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	must(t, testbed.Err(r.Trigger().Snapshot(short)), "UnknownError", engine.FateUnknown)
	must(t, testbed.Err(r.Export(short, filepath.Join(dir, "late"))), "context.DeadlineExceeded", engine.FateNotDone)
	close(hold) // and it is taken
	if _, err := r.Wait(ctx, engine.SnapshotAtLeast(r.Metrics().Applied)); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Wait(ctx, engine.PurgedAtLeast(1)); err != nil {
		t.Fatal(err)
	}
	_, err = testbed.ReadAll(ctx, r, 1, 0)
	must(t, err, "PurgedError", engine.FateNotDone)
	must(t, err, "ErrPurged", engine.FateNotDone)

	out := filepath.Join(dir, "export")
	if _, err := r.Export(ctx, out); err != nil {
		t.Fatal(err)
	}
	must(t, testbed.Err(r.Export(ctx, out)), "fs.ErrExist", engine.FateNotDone)
	testbed.Damage(t, filepath.Join(out, "state.snapshot"))
	_, err = engine.OpenExport(out)
	must(t, err, "codec.ErrCorrupt", engine.FateNotDone)
	must(t, engine.Import(engine.Config{NodeID: 1, ClusterID: "other", Dir: filepath.Join(dir, "import"), Listen: "127.0.0.1:0"}, out,
		codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1})), "codec.ErrCorrupt", engine.FateNotDone)

	last := errors.New("the last of it is missing")
	must(t, testbed.Err(r.Restore(ctx, &brokenReader{bytes.NewReader(testbed.ForeignState(t, "new")), last})), "ErrRestoreGivenUp", engine.FateNotDone)
	if _, err := r.Propose(ctx, []byte("y")); err != nil || !slices.Equal(sm.Datas, []string{"x", "y"}) {
		t.Errorf("the state is %v, %v", sm.Datas, err)
	}
}

// brokenReader returns an error at the end of its data.
type brokenReader struct {
	of  *bytes.Reader
	err error
}

func (b *brokenReader) Read(p []byte) (int, error) {
	if b.of.Len() == 0 {
		return 0, b.err
	}
	return b.of.Read(p)
}

// TestFatesOfOpen: a failed Open leaves the directory as it was, so that a node can be opened
// there.
func TestFatesOfOpen(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	good := engine.Config{NodeID: 1, ClusterID: "test", Dir: filepath.Join(dir, "node"), Listen: "127.0.0.1:0"}
	open := func(sm engine.StateMachine, change func(*engine.Config)) error {
		cfg := good
		change(&cfg)
		r, err := engine.Open(cfg, sm)
		if err == nil {
			_ = r.Close()
		}
		return err
	}
	must(t, open(nil, func(*engine.Config) {}), "ConfigError", engine.FateNotDone)
	must(t, open(testbed.NewRegister(), func(cfg *engine.Config) { cfg.Listen = "nowhere" }), "ConfigError", engine.FateNotDone)
	must(t, testbed.Err(netio.NewTCP(netio.Config{})), "netio.ErrConfig", engine.FateNotDone)
	must(t, open(testbed.NewRegister(), func(cfg *engine.Config) { cfg.Listen = "0.0.0.0:0" }), "netio.ErrInsecure", engine.FateNotDone)
	r, err := engine.Open(good, testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	must(t, open(testbed.NewRegister(), func(*engine.Config) {}), "vfs.ErrLocked", engine.FateNotDone)
	must(t, testbed.Err(r.Trigger().Snapshot(t.Context())), "ErrNotSnapshotter", engine.FateNotDone)
	if err := r.Initialize(t.Context(), codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1, Address: r.Addr()})); err != nil {
		t.Fatal(err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	must(t, open(testbed.NewRegister(), func(cfg *engine.Config) { cfg.ClusterID = "other" }), "wal.ErrIdentity", engine.FateNotDone)
	must(t, open(nil, func(cfg *engine.Config) { cfg.Witness = true }), "WitnessError", engine.FateNotDone)
	if err := open(testbed.NewRegister(), func(*engine.Config) {}); err != nil {
		t.Errorf("after all those: %v", err)
	}
	for name, misuse := range map[string]func(engine.Transport) error{
		"netio.ErrClosed": engine.Transport.Close, "netio.ErrStarted": func(t engine.Transport) error { return t.Start(deafLink) },
	} {
		log := engine.MemoryLog()
		transport := netio.NewNetwork().Transport(1, "test", log.Incarnation())
		if err := misuse(transport); err != nil {
			t.Fatal(err)
		}
		must(t, open(testbed.NewRegister(), func(cfg *engine.Config) { cfg.Dir, cfg.Listen, cfg.Log, cfg.Transport = "", "", log, transport }), name, engine.FateNotDone)
	}
}

// deafLink ignores everything.
var deafLink = codec.Link{
	Verify: func(codec.NodeID, codec.Incarnation) error { return nil }, Deliver: func([]codec.Packet) {}, Down: func(codec.NodeID, codec.Lane) {},
}

// TestFatesOfSpecialNodes: witnesses, nodes that have applied nothing, and state machines that lack
// a requested method.
func TestFatesOfSpecialNodes(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	open := func(sm engine.StateMachine, change func(*engine.Config)) *engine.Raft {
		log := engine.MemoryLog()
		cfg := engine.Config{NodeID: 1, ClusterID: "test", Log: log, Transport: netio.NewNetwork().Transport(1, "test", log.Incarnation())}
		change(&cfg)
		r, err := engine.Open(cfg, sm)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = r.Close() })
		return r
	}
	witness := open(nil, func(cfg *engine.Config) { cfg.Witness = true })
	_, err := testbed.ReadAll(ctx, witness, 1, 0)
	must(t, err, "ErrHeaderOnly", engine.FateNotDone)
	must(t, testbed.Err(witness.EnsureLinearizable(ctx)), "ErrNoState", engine.FateNotDone)
	fresh := open(&testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}}, func(*engine.Config) {})
	must(t, testbed.Err(fresh.Trigger().Snapshot(ctx)), "ErrNothingApplied", engine.FateNotDone)
	must(t, fresh.LeaseRead(ctx, func() error { return nil }), "ErrLeaseReadsOff", engine.FateNotDone)
	must(t, fresh.ForgetLeader(), "ErrNoLeaderToForget", engine.FateNotDone)

	owner := testbed.OpenAlone(t, testbed.NewDiskRegister(&testbed.RegisterDisk{}), func(*engine.Config) {})
	must(t, testbed.Err(owner.Restore(ctx, strings.NewReader("x"))), "ErrNotAdopter", engine.FateNotDone)
	if err := owner.Close(); err != nil {
		t.Fatal(err)
	}
	for name, err := range map[string]error{
		"Propose": testbed.Err(owner.Propose(ctx, nil)), "ChangeMembership": testbed.Err(owner.ChangeMembership(ctx, engine.Remove(1))),
		"Snapshot": testbed.Err(owner.Trigger().Snapshot(ctx)), "Purge": owner.Trigger().Purge(ctx, 1), "ReadIndex": testbed.Err(owner.ReadIndex(ctx)),
		"Restore": testbed.Err(owner.Restore(ctx, strings.NewReader("x"))), "Elect": owner.Trigger().Elect(),
		"Submit": testbed.Err(owner.Submit(ctx, engine.Proposal{Forward: true})), "TransferLeadership": owner.TransferLeadership(ctx, 0),
		"Export": testbed.Err(owner.Export(ctx, filepath.Join(t.TempDir(), "x"))), "SetSwitches": owner.SetSwitches(engine.Switches{}),
		"WaitLeader": testbed.Err(owner.WaitLeader(ctx)), "Inspect": owner.Inspect(ctx, func(*engine.View) { t.Error("it runs") }),
	} {
		if !errors.Is(err, engine.ErrStopped) || engine.FateOf(err) != engine.FateNotDone {
			t.Errorf("%s on a closed node: %v, %v", name, err, engine.FateOf(err))
		}
	}
	if _, err := os.Stat(filepath.Join(t.TempDir(), "x")); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}
