package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/repair"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// flip changes a byte of the first record in a node's log, which was durable long ago.
func (j *joining) flip(i int) {
	j.t.Helper()
	segments, err := filepath.Glob(filepath.Join(j.data(i), "wal", "0*"))
	if err != nil || len(segments) == 0 {
		j.t.Fatalf("%d segments, %v", len(segments), err)
	}
	b, err := os.ReadFile(segments[0])
	if err != nil {
		j.t.Fatal(err)
	}
	b[10] ^= 1
	if err := os.WriteFile(segments[0], b, 0o600); err != nil {
		j.t.Fatal(err)
	}
}

// refuses checks that a damaged node stays closed and keeps its data, and says why.
func (j *joining) refuses(i int, why string) {
	j.t.Helper()
	r, err := j.open(j.config(i), testbed.NewRegister())
	if err == nil {
		j.nodes[i] = r
		j.t.Fatal("the node opened")
	}
	if !errors.Is(err, codec.ErrCorrupt) || !strings.Contains(err.Error(), why) {
		j.t.Errorf("error %q, want the damage and %q", err, why)
	}
	if _, err := os.Stat(filepath.Join(j.data(i), "wal")); err != nil {
		j.t.Errorf("its log is gone: %v", err)
	}
}

// TestDamagedNodeJoinsAgain: a node with a damaged log sets it aside and takes its old place, but
// not twice a day, and not while the others have no leader without it.
func TestDamagedNodeJoinsAgain(t *testing.T) { testbed.Virtually(t, testDamagedNodeJoinsAgain) }

func testDamagedNodeJoinsAgain(t *testing.T) {
	j := newJoining(t, 3, 3)
	for i := range 3 {
		j.start(i)
	}
	j.await()
	written, stopped := j.write()
	j.sms[2].Await(t, 1)
	stopped()

	damaged := j.nodes[2].NodeID()
	j.stop(2)
	j.flip(2)
	j.stop(1)
	j.refuses(2, noLeader)
	j.start(1)
	all := j.join
	for i, r := range j.nodes[:2] { // the leader need not be in Config.Join
		if leader, err := r.WaitLeader(t.Context()); err != nil {
			t.Fatal(err)
		} else if leader.ID != r.NodeID() {
			j.join, j.expect = all[i:i+1], 0
		}
	}
	again := j.start(2)
	j.join, j.expect = all, 3
	heard := testbed.Events(t, again, engine.EventRejoined)
	if again.NodeID() == damaged {
		t.Errorf("it has its old ID %d", damaged)
	}
	e := testbed.AwaitEvent(t, heard, testbed.AnyEvent[engine.Rejoined])
	if _, err := os.Stat(filepath.Join(e.Dir, "wal")); err != nil || !errors.Is(e.Cause, codec.ErrCorrupt) {
		t.Errorf("the event is %+v; its old log: %v", e, err)
	}
	j.await()
	j.sms[2].Await(t, int(written.Load()))

	j.stop(2)
	j.flip(2)
	must(t, os.RemoveAll(e.Dir)) // the limit does not depend on the old data
	j.refuses(2, "it may again at ")
}

// formed returns a cluster of three whose last node is stopped, and has a snapshot.
func formed(t *testing.T, adjust func(i int, cfg *engine.Config)) *joining {
	t.Helper()
	j := newJoining(t, 3, 3)
	j.adjust = adjust
	for i := range 3 {
		j.startKept(i)
	}
	j.await()
	if _, err := j.nodes[2].Wait(t.Context(), engine.When("an applied entry", func(m engine.Metrics) bool {
		return m.Applied >= j.nodes[2].Membership().LogID.Index
	})); err != nil {
		t.Fatal(err)
	}
	if _, err := j.nodes[2].Trigger().Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	j.stop(2)
	return j
}

func snapshotsApart(_ int, cfg *engine.Config) { cfg.SnapshotDir = cfg.Dir + "-snapshots" }

// fails returns the error of a start that must fail.
func (j *joining) fails(cfg engine.Config) error {
	j.t.Helper()
	sm, _ := testbed.KeptMachine(0)
	r, err := j.open(cfg, sm)
	if err == nil {
		j.t.Fatalf("the node opened; closing it: %v", r.Close())
	}
	return err
}

// startKept starts a node that takes snapshots. A repair needs a stable leader, which a busy
// machine may delay.
func (j *joining) startKept(i int) {
	j.t.Helper()
	for range 10 {
		sm, register := testbed.KeptMachine(0)
		r, err := j.open(j.config(i), sm)
		if err == nil {
			j.nodes[i], j.sms[i] = r, register
			return
		}
		if !strings.Contains(err.Error(), noLeader) {
			j.t.Fatal(err)
		}
	}
	j.t.Fatal("the others have no leader")
}

const noLeader = "no member in Config.Join has led the cluster for long enough"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestSnapshotsOfALostLog: no node starts from the snapshots of another log. One that may replace
// itself sets them aside, but not if they may be the last copy, or belong to another cluster.
func TestSnapshotsOfALostLog(t *testing.T) { testbed.Virtually(t, testSnapshotsOfALostLog) }

func testSnapshotsOfALostLog(t *testing.T) {
	j := formed(t, snapshotsApart)
	snapshots := j.config(2).SnapshotDir
	before := testbed.Contents(t, snapshots)

	j.lose(2)
	named := j.config(2)
	named.NodeID = 9
	if err := j.fails(named); !errors.Is(err, wal.ErrNoLog) {
		t.Errorf("under a new ID of the program: %v, want an error about the log", err)
	}
	j.lose(2)
	foreign := j.config(2)
	foreign.ClusterID = "other"
	if err := j.fails(foreign); !errors.Is(err, snapshot.ErrForeign) {
		t.Errorf("for another cluster: %v, want an error about the snapshots", err)
	}
	j.stop(1)
	if err := j.fails(j.config(2)); !errors.Is(err, wal.ErrNoLog) || !strings.Contains(err.Error(), noLeader) {
		t.Errorf("without a leader: %v, want an error that says so", err)
	}
	if !maps.Equal(before, testbed.Contents(t, snapshots)) {
		t.Error("a refused start has changed the snapshots")
	}

	j.startKept(1)
	j.startKept(2)
	j.await()
	if aside, _ := filepath.Glob(filepath.Join(snapshots, "damaged-*", "1", "*.snapshot")); len(aside) != 1 {
		t.Errorf("snapshots set aside: %q, want one", aside)
	}
}

// TestLogIsNotMounted: that is no damage, and the node keeps its ID once the volume is there.
func TestLogIsNotMounted(t *testing.T) { testbed.Virtually(t, testLogIsNotMounted) }

func testLogIsNotMounted(t *testing.T) {
	j := formed(t, nil)
	id, err := wal.NodeOf(j.data(2))
	must(t, err)
	log, volume := filepath.Join(j.data(2), "wal"), filepath.Join(j.dir, "volume")
	must(t, os.Rename(log, volume))
	for range 2 { // without the mount point, and with it
		before := testbed.Contents(t, j.data(2))
		err := j.fails(j.config(2))
		if !errors.Is(err, wal.ErrNoLog) || errors.Is(err, codec.ErrCorrupt) || engine.ClassOf(err) != engine.ClassRefused {
			t.Errorf("error %q, want only that the log is missing", err)
		}
		if !maps.Equal(before, testbed.Contents(t, j.data(2))) {
			t.Error("the files have changed")
		}
		must(t, os.MkdirAll(log, 0o700))
	}
	must(t, errors.Join(os.Remove(log), os.Rename(volume, log)))
	j.startKept(2)
	if got := j.nodes[2].NodeID(); got != id {
		t.Errorf("node %d comes back as %d", id, got)
	}
}

// TestInterruptedRepairsEnd: a node joins after each state in which a repair can be interrupted.
func TestInterruptedRepairsEnd(t *testing.T) {
	t.Parallel()
	moved := func(names ...string) func(*testing.T, string) { // as version 0.4 does
		return func(t *testing.T, dir string) {
			aside := filepath.Join(dir, "damaged-unfinished")
			must(t, os.Mkdir(aside, 0o700))
			for _, name := range names {
				must(t, os.Rename(filepath.Join(dir, name), filepath.Join(aside, name)))
			}
		}
	}
	for name, interrupt := range map[string]func(*testing.T, string){
		"the identity was moved": moved("IDENTITY"),
		"the log was moved":      moved("wal"),
		"only JOIN is left":      moved("IDENTITY", "wal", "snapshot"),
		"the marker was written": func(t *testing.T, dir string) {
			must(t, repair.Node{FS: vfs.OS{}, Dir: dir}.Begin(time.Now(), repair.Reason{Cause: "test"}))
			if _, err := (engine.StoppedNode{Dir: dir}).Examine(); !errors.Is(err, wal.ErrIdentity) {
				t.Errorf("examining it: %v, want a refusal", err)
			}
		},
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			j := formed(t, nil)
			interrupt(t, j.data(2))
			j.startKept(2)
			j.await()
			if kept, _ := filepath.Glob(filepath.Join(j.data(2), "damaged-*", "wal", "0*")); len(kept) == 0 {
				t.Error("the old log is gone")
			}
		})
	}
}

// TestRepairThatMustNotBegin: the files stay as they are if the start would fail anyway, or another
// process uses them.
func TestRepairThatMustNotBegin(t *testing.T) { testbed.Virtually(t, testRepairThatMustNotBegin) }

func testRepairThatMustNotBegin(t *testing.T) {
	j := formed(t, snapshotsApart)
	cfg := j.config(2)
	must(t, os.WriteFile(filepath.Join(cfg.Dir, "IDENTITY"), []byte("rotten"), 0o600))
	before := testbed.Contents(t, cfg.Dir)
	if _, err := j.open(cfg, nil); !errors.As(err, new(*engine.ConfigError)) {
		t.Errorf("without a state machine: %v, want a ConfigError", err)
	}
	for _, name := range []string{cfg.Dir + "/LOCK", cfg.Dir + "/wal", cfg.SnapshotDir + "/LOCK"} {
		lock, err := vfs.OS{}.Lock(name, 0o600)
		must(t, err)
		if err := j.fails(cfg); !errors.Is(err, vfs.ErrLocked) {
			t.Errorf("%s is locked: %v, want an error that says so", name, err)
		}
		must(t, lock.Close())
	}
	if !maps.Equal(before, testbed.Contents(t, cfg.Dir)) {
		t.Error("the files have changed")
	}
}

// TestHostRepairsItself: but only once none of its groups needs it, or has a state machine on disk.
func TestHostRepairsItself(t *testing.T) { testbed.Virtually(t, testHostRepairsItself) }

func testHostRepairsItself(t *testing.T) {
	j := newJoining(t, 3, 3)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	openHost := func(i int) (*engine.Host, error) {
		cfg := j.config(i)
		h, err := testbed.OpenHostOn(j.machine(cfg), cfg)
		if err == nil {
			t.Cleanup(func() { must(t, h.Close()) })
		}
		return h, err
	}
	openGroup := func(h *engine.Host, group engine.GroupID, sm engine.StateMachine) *engine.Raft {
		r, err := h.Open(group, engine.GroupConfig{}, sm)
		must(t, err)
		return r
	}
	var hosts []*engine.Host
	groups := []engine.GroupID{1, 7}
	awaitVoters := func() {
		want := slices.Sorted(slices.Values([]engine.NodeID{hosts[0].NodeID(), hosts[1].NodeID(), hosts[2].NodeID()}))
		for _, h := range hosts {
			for _, group := range groups {
				r, _ := h.Group(group)
				must(t, testbed.Err(r.Wait(ctx, engine.When(fmt.Sprint("the voters ", want), func(engine.Metrics) bool {
					m := r.Membership()
					return m.Committed && !m.Transient && len(m.Nodes) == 3 && slices.Equal(m.Configs[0].Voters, want)
				}))))
			}
		}
	}
	for i := range 3 {
		h, err := openHost(i)
		must(t, err)
		for _, group := range groups {
			openGroup(h, group, testbed.NewRegister())
		}
		hosts = append(hosts, h)
	}
	awaitVoters()
	refused := func(why string) {
		t.Helper()
		j.flip(2)
		if _, err := openHost(2); !errors.Is(err, codec.ErrCorrupt) || !strings.Contains(err.Error(), why) {
			t.Fatalf("error %v, want the damage and %q", err, why)
		}
		j.flip(2) // back
	}

	alone := openGroup(hosts[2], 9, testbed.NewDiskRegister(new(testbed.RegisterDisk)))
	must(t, alone.Initialize(ctx, engine.NewMembership(engine.Node{ID: alone.NodeID(), Address: alone.Addr()})))
	must(t, hosts[2].Close())
	refused("group 9 keeps its state on disk")
	h, err := openHost(2)
	must(t, err)
	openGroup(h, 9, testbed.NewRegister())
	must(t, h.Close())
	refused(noLeader)
	h, err = openHost(2)
	must(t, err)
	must(t, errors.Join(h.Abandon(9), h.Close()))

	j.flip(2)
	hosts[2], err = openHost(2)
	for err != nil && strings.Contains(err.Error(), noLeader) && ctx.Err() == nil { // a busy machine may delay an election
		hosts[2], err = openHost(2)
	}
	must(t, err)
	if hosts[2].NodeID() == h.NodeID() {
		t.Errorf("it has its old ID %d", h.NodeID())
	}
	events, err := hosts[2].Events(engine.EventRejoined)
	must(t, err)
	defer events.Close()
	for _, group := range groups {
		openGroup(hosts[2], group, testbed.NewRegister())
	}
	awaitVoters()
	var reported []engine.GroupID
	for range groups {
		e, err := events.Next(ctx)
		must(t, err)
		reported = append(reported, e.Group)
	}
	slices.Sort(reported)
	if !slices.Equal(reported, groups) {
		t.Errorf("groups %v have reported the repair, want %v", reported, groups)
	}
}
