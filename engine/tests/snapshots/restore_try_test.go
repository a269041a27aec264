package snapshots

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// wrongStates are states that a program may pass by mistake.
func wrongStates(t *testing.T) map[string][]byte {
	good := testbed.ForeignState(t, "new", strings.Repeat("x", restorePart))
	return map[string][]byte{
		"empty": nil, "another file": []byte("PK\x03\x04 an archive"), "cut off": good[:len(good)-100],
	}
}

// TestWrongStateIsRefused by the leader: no node loads it, and the cluster continues and accepts a
// correct one.
func TestWrongStateIsRefused(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.Still
		o, _ = testbed.Kept(o)
		c := testbed.Start(t, o)
		c.Propose("old")
		for name, state := range wrongStates(t) {
			id, err := c.Leader().Restore(t.Context(), bytes.NewReader(state))
			if !errors.Is(err, engine.ErrRestoreGivenUp) || engine.FateOf(err) != engine.FateNotDone || !errors.As(err, new(*engine.StateMachineError)) {
				t.Fatalf("%s: %v, %v, want the state machine's error, and that nothing was done", name, id, err)
			}
		}
		c.Propose("kept")
		c.WantStates("old", "kept")
		if _, err := c.Leader().Restore(t.Context(), bytes.NewReader(testbed.ForeignState(t, "new"))); err != nil {
			t.Fatal(err)
		}
		c.WantStates("new")
		for id := range c.Nodes {
			c.Snapshot(id)
			if left, _ := filepath.Glob(filepath.Join(c.Dir, "*", "snapshot*", "1", "[a-z]*.TEMP")); len(left) > 0 {
				t.Errorf("left over: %v", left)
			}
		}
	})
}

// checked is a state machine that implements [StateChecker].
type checked struct {
	testbed.KeptRegister
	checks int
}

func (c *checked) CheckState(r io.Reader) error {
	c.checks++
	return newKept().Restore(r)
}

func newKept() *testbed.KeptRegister {
	return &testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}}
}

// TestStateCheckerIsAsked, and keeps its own state meanwhile.
func TestStateCheckerIsAsked(t *testing.T) {
	t.Parallel()
	sm := &checked{KeptRegister: testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}}}
	r := testbed.OpenAloneIn(t, t.TempDir(), sm, nil)
	testbed.Put(t, r, []byte("old"))
	if _, err := r.Restore(t.Context(), strings.NewReader("wrong")); !errors.Is(err, engine.ErrRestoreGivenUp) {
		t.Errorf("a wrong state: %v", err)
	}
	if sm.checks != 1 || sm.Restores != 0 {
		t.Errorf("%d checks and %d restores, want the check alone", sm.checks, sm.Restores)
	}
	if _, err := r.Restore(t.Context(), bytes.NewReader(testbed.ForeignState(t, "new"))); err != nil || sm.checks != 2 || sm.Restores != 1 {
		t.Errorf("a good state: %v, %d checks, %d restores", err, sm.checks, sm.Restores)
	}
}

// fragile is a state machine that is unusable after a state that it can't read.
type fragile struct {
	testbed.KeptRegister
	panics, broken bool
}

var errBroken = errors.New("broken for good")

func (f *fragile) Restore(r io.Reader) error {
	err := f.KeptRegister.Restore(r)
	if f.panics && err != nil {
		panic(err)
	}
	if f.broken = f.broken || err != nil; f.broken {
		return errors.Join(errBroken, err)
	}
	return nil
}

// TestTrialThatBreaksTheLeader: the leader stops, the others continue, and so does the node when it
// is opened again.
func TestTrialThatBreaksTheLeader(t *testing.T) {
	testbed.Virtually(t, testTrialThatBreaksTheLeader)
}

func testTrialThatBreaksTheLeader(t *testing.T) {
	for _, panics := range []bool{true, false} {
		c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.Still, Machine: func(codec.NodeID) (engine.StateMachine, *testbed.Register) {
			sm := &fragile{KeptRegister: testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}}, panics: panics}
			return sm, &sm.Register
		}})
		c.Propose("old")
		c.Agree(1)
		leader := c.Leader()
		if _, err := leader.Restore(t.Context(), strings.NewReader("wrong")); err == nil {
			t.Fatal("a wrong state was taken")
		}
		<-leader.Done()
		if err := leader.Err(); !errors.As(err, new(*engine.StateMachineError)) {
			t.Errorf("the leader ended with %v", err)
		}
		_ = leader.Close()
		id := leader.NodeID()
		delete(c.Nodes, id)
		c.LeaderAmong(c.Others(id))
		c.Open(id)
		c.Propose("kept")
		c.WantStates("old", "kept")
	}
}

// TestFollowerWithoutRoomForAState stops when the state is complete, and loads it when it is opened
// with more room.
func TestFollowerWithoutRoomForAState(t *testing.T) {
	testbed.Virtually(t, testFollowerWithoutRoomForAState)
}

func testFollowerWithoutRoomForAState(t *testing.T) {
	full := map[codec.NodeID]*atomic.Bool{}
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) {
		testbed.Still(cfg)
		if full[cfg.NodeID] == nil {
			full[cfg.NodeID] = &atomic.Bool{}
		}
		disk := vfstest.NewFault(vfs.NewMem())
		disk.InjectIf(vfstest.OpWrite, full[cfg.NodeID].Load, vfstest.Fail, syscall.ENOSPC)
		cfg.SnapshotFS, cfg.SnapshotDir = disk, "/snapshots"
	}})
	c := testbed.Start(t, o)
	c.Propose("old")
	c.Agree(1)
	leader, follower := c.Follower()
	id := follower.NodeID()
	full[id].Store(true)
	if _, err := leader.Restore(t.Context(), bytes.NewReader(testbed.ForeignState(t, "new"))); err != nil {
		t.Fatal(err)
	}
	<-follower.Done()
	if err := follower.Close(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("the follower ended with %v", err)
	}
	delete(c.Nodes, id)
	full[id].Store(false)
	c.Open(id)
	c.WantStates("new")
}

// TestLeaderWithoutRoomForAState ends the restore at the first part that it can't store, before the
// rest fills the logs.
func TestLeaderWithoutRoomForAState(t *testing.T) {
	t.Parallel()
	var full atomic.Bool
	disk := vfstest.NewFault(vfs.NewMem())
	disk.InjectIf(vfstest.OpWrite, full.Load, vfstest.Fail, syscall.ENOSPC)
	sm := newKept()
	r := testbed.OpenAloneIn(t, t.TempDir(), sm, func(cfg *engine.Config) { cfg.SnapshotFS, cfg.SnapshotDir = disk, "/snapshots" })
	testbed.Put(t, r, []byte("old"))
	full.Store(true)
	state := bytes.NewReader(make([]byte, 4*restorePart))
	_, err := r.Restore(t.Context(), io.MultiReader(state)) // which is not rewound
	if !errors.Is(err, syscall.ENOSPC) || !errors.Is(err, engine.ErrRestoreGivenUp) || !strings.Contains(err.Error(), "node 1 could not store") ||
		strings.Contains(err.Error(), "state machine") {
		t.Errorf("the restore ended with %v", err)
	}
	if left := state.Len(); left != 3*restorePart {
		t.Errorf("%d bytes of the state were left, want all but the first part", left)
	}
	full.Store(false)
	if _, err := r.Restore(t.Context(), bytes.NewReader(testbed.ForeignState(t, "new"))); err != nil {
		t.Error(err)
	}
}

// TestStateThatCantBeKept: a leader that can't save its own state tries out no other one.
func TestStateThatCantBeKept(t *testing.T) {
	t.Parallel()
	sm := newKept()
	dir := t.TempDir()
	r := testbed.OpenAloneIn(t, dir, sm, nil)
	testbed.Put(t, r, []byte("old"))
	sm.HooksMu.Lock()
	sm.Failing = fs.ErrPermission
	sm.HooksMu.Unlock()
	if _, err := r.Restore(t.Context(), bytes.NewReader(testbed.ForeignState(t, "new"))); !errors.Is(err, fs.ErrPermission) || !errors.Is(err, engine.ErrRestoreGivenUp) {
		t.Errorf("a state machine that can't write its state down: %v", err)
	}
	testbed.Put(t, r, []byte("kept"))
	if sm.Restores != 0 || len(sm.Datas) != 2 {
		t.Errorf("%d restores, %q", sm.Restores, sm.Datas)
	}
	if _, err := os.Stat(filepath.Join(dir, "snapshot", "1", "own.TEMP")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("its file is left: %v", err)
	}
}
