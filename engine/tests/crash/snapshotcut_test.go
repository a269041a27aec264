package crash

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"maps"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// keptMachine is a machine with snapshots.
type keptMachine struct{ *machine }

// machineState is the contents of a snapshot.
type machineState struct {
	Puts    map[[2]uint64]codec.LogID // by client and serial
	Last    map[uint64]uint64
	Applied codec.LogID // only of a diskMachine
}

func (m keptMachine) Snapshot() (engine.SnapshotSource, error) { return m.capture(), nil }

func (m keptMachine) capture() *machineState {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := machineState{Puts: map[[2]uint64]codec.LogID{}, Last: map[uint64]uint64{}}
	for id, at := range m.at {
		s.Puts[[2]uint64{id.client, id.serial}] = at
	}
	maps.Copy(s.Last, m.last)
	return &s
}

func (s *machineState) WriteTo(w io.Writer) (int64, error) {
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(s); err != nil {
		return 0, err
	}
	return b.WriteTo(w)
}

func (s *machineState) Close() error { return nil }

func readState(r io.Reader) (*machineState, error) {
	b, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	s := &machineState{Last: map[uint64]uint64{}}
	return s, gob.NewDecoder(bytes.NewReader(b)).Decode(s)
}

func (m keptMachine) Restore(r io.Reader) error {
	s, err := readState(r)
	if err == nil {
		m.load(s)
	}
	return err
}

func (m keptMachine) load(s *machineState) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.at, m.last = map[identity]codec.LogID{}, s.Last
	for id, at := range s.Puts {
		m.at[identity{id[0], id[1]}] = at
	}
	close(m.changed)
	m.changed = make(chan struct{})
}

const snapshotDir = "/snapshots"

// keep makes a node take snapshots on its disk, small ones in many pieces.
func (g *grid) keep(i int, cfg *engine.Config) {
	cfg.SnapshotFS, cfg.SnapshotDir = g.disks[i], snapshotDir
	cfg.SnapshotChunkBytes, cfg.SnapshotWindowBytes = 1<<10, 4<<10
	cfg.Snapshot, cfg.Keep = g.policy, g.kept
}

// checkKept checks that a node can start from what a cut left: there is an intact snapshot that
// reaches the beginning of the log, or a log from the first entry on.
func checkKept(node codec.NodeID, disk *vfs.Mem) error {
	l, err := readLog(node, disk)
	if err != nil {
		return err
	}
	if _, err := disk.Stat(snapshotDir + "/1"); err != nil && l.state.Base.ID.IsZero() {
		return nil
	}
	store, err := snapshot.Open(snapshot.Config{FS: disk.Crash(vfstest.KeepAll()), Dir: snapshotDir + "/1", Cluster: clusterID, Group: group})
	if err != nil {
		return err
	}
	for _, info := range store.List() {
		if err := store.Verify(info); err != nil {
			return fmt.Errorf("snapshot of %v: %w", info.Base.ID, err)
		}
		if err := checkStored(store, info, disk); err != nil {
			return fmt.Errorf("snapshot of %v: %w", info.Base.ID, err)
		}
	}
	newest, _ := store.Newest()
	if newest.Base.ID.Index < l.state.Base.ID.Index {
		return fmt.Errorf("the log begins behind %v, and the newest snapshot is of %v", l.state.Base.ID, newest.Base.ID)
	}
	return store.Close()
}

// TestPowerCutWithSnapshots cuts the power under load while nodes take snapshots, purge their logs,
// and send snapshots to nodes that were away too long.
func TestPowerCutWithSnapshots(t *testing.T) { cutWithSnapshots(t, inMemory) }

// TestPowerCutWithStateOnDisk does the same while state machines sync their own files in the
// background.
func TestPowerCutWithStateOnDisk(t *testing.T) { cutWithSnapshots(t, onDisk) }

// statePlace says where state machines keep their state.
type statePlace string

const (
	inMemory statePlace = "in memory"
	onDisk   statePlace = "on disk"
)

func cutWithSnapshots(t *testing.T, place statePlace) {
	logSyncs(t)
	seed := newSeed(t)
	testbed.Watched(t, func(t *testing.T) {
		g := newGrid(seed)
		g.keeps, g.policy, g.kept = true, engine.SnapshotPolicy{Entries: 40}, engine.LogKeep{Entries: 10}
		g.onDisk = place == onDisk
		lacksEffect := func() bool { return g.snapshots == 0 || g.installs == 0 || (g.onDisk && g.overlaps.Load() == 0) }
		g.underLoad(t, seed, func(ctx context.Context) error {
			least := rounds(15, 40)
			for n := 1; n <= least || (lacksEffect() && n <= 10*least); n++ { // some rounds need no snapshot
				if err := g.round(ctx); err != nil {
					return fmt.Errorf("seed %d, round %d: %w", seed, n, err)
				}
			}
			return nil
		})
		acked, _ := g.answerLog.counts()
		t.Logf("%d power cuts, %d of them while a node was opened; %d took %d bytes; %d snapshots taken, %d installed; %d puts acknowledged",
			g.cuts, g.repairs, g.takers, g.taken, g.snapshots, g.installs, acked)
		if lacksEffect() {
			t.Errorf("too few effects: %d snapshots were taken, %d installed, %d synced beside Apply", g.snapshots, g.installs, g.overlaps.Load())
		}
	})
}

// TestPowerCutAtEachStepOfAnInstall cuts the power of a node that receives a snapshot before each
// disk operation in turn, from its opening until it has caught up.
func TestPowerCutAtEachStepOfAnInstall(t *testing.T) {
	logSyncs(t)
	seed := newSeed(t)
	cuts, stride := 0, 1
	if testing.Short() {
		stride = 7
	}
	for step := 1; ; step += stride {
		cut := false
		testbed.Watched(t, func(t *testing.T) {
			var err error
			if cut, err = installWithCut(t.Context(), seed, step); err != nil {
				t.Fatalf("seed %d, cut before operation %d: %v", seed, step, err)
			}
		})
		if t.Failed() {
			return
		}
		if !cut {
			break
		}
		cuts++
	}
	t.Logf("%d cuts", cuts)
	if cuts < 25/stride {
		t.Errorf("%d cuts, want one for each operation of an install", cuts)
	}
}

// installWithCut sends a node a snapshot and cuts its power before an operation. It reports whether
// there was such an operation.
func installWithCut(ctx context.Context, seed uint64, step int) (cut bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	g := newGrid(seed)
	g.keeps, g.policy, g.kept = true, engine.SnapshotPolicy{Bytes: -1}, engine.LogKeep{Entries: -1}
	defer func() { err = g.end(err) }()
	if err := g.found(ctx); err != nil {
		return false, err
	}
	put := func(from, to uint64) error {
		for serial := from; serial <= to; serial++ {
			if err := putUntil(ctx, &g.seats, g.answerLog, identity{1, serial}); err != nil {
				return err
			}
		}
		return nil
	}
	if err := put(1, 10); err != nil {
		return false, err
	}
	leader, err := g.seats.leader(ctx, 0)
	if err != nil {
		return false, err
	}
	away := int(leader.NodeID()) % 3
	if err := g.seats[away].Load().Close(); err != nil {
		return false, err
	}
	g.seats[away].Store(nil)
	if err := put(11, 300); err != nil {
		return false, err
	}
	for i := range g.seats {
		if n := g.seats[i].Load(); n != nil {
			if _, err := n.Trigger().Snapshot(ctx); err != nil {
				return false, err
			}
		}
	}
	g.insert(away, g.disks[away].mem)
	g.disks[away].cutAt(step)
	last := identity{1, 300}
	err = g.open(away)
	if err == nil {
		err = g.machines[away].awaitOr(ctx, last, g.disks[away].tripped)
	}
	if last.serial++; err == nil {
		if err = put(last.serial, last.serial); err == nil { // after the snapshot
			err = g.machines[away].awaitOr(ctx, last, g.disks[away].tripped)
		}
	} else if errors.Is(err, errPowerOff) {
		last.serial--
	}
	if err != nil && !errors.Is(err, errPowerOff) {
		return false, err
	}
	g.disks[away].cutAt(0)
	select {
	case <-g.disks[away].tripped:
	default:
		return false, g.machines[away].await(ctx, last)
	}
	if err := g.stop(away); err != nil {
		return true, err
	}
	left, _, err := g.disks[away].afterCut(vfstest.RandomCrash(seed + uint64(step)))
	if err != nil {
		return true, err
	}
	if err := checkKept(codec.NodeID(away+1), left); err != nil {
		return true, err
	}
	for range 2 { // once with what the cut left, and again with what the node made of it
		g.insert(away, left)
		if err := g.open(away); err != nil {
			return true, fmt.Errorf("after the cut: %w", err)
		}
		if err := g.machines[away].await(ctx, last); err != nil {
			return true, err
		}
		if err := g.machines[away].holds(g.answerLog.promises()); err != nil {
			return true, err
		}
		if err := g.seats[away].Load().Close(); err != nil {
			return true, err
		}
		left = g.disks[away].mem
		left.Kill()
	}
	g.seats[away].Store(nil)
	return true, nil
}

// TestPowerCutAtEachStepOfASnapshot cuts the power before each operation in turn while a node takes
// a snapshot, purges its log, and takes another snapshot.
func TestPowerCutAtEachStepOfASnapshot(t *testing.T) {
	t.Parallel()
	for _, place := range []statePlace{inMemory, onDisk} {
		t.Run(string(place), func(t *testing.T) { cutAtEachStepOfASnapshot(t, place) })
	}
}

func cutAtEachStepOfASnapshot(t *testing.T, place statePlace) {
	logSyncs(t)
	seed := newSeed(t)
	cuts := 0
	for step := 1; ; step++ {
		cut := false
		testbed.Watched(t, func(t *testing.T) {
			var err error
			if cut, err = snapshotWithCut(t.Context(), seed, step, place); err != nil {
				t.Fatalf("seed %d, cut before operation %d: %v", seed, step, err)
			}
		})
		if t.Failed() {
			return
		}
		if !cut {
			break
		}
		cuts++
	}
	t.Logf("%d cuts", cuts)
	if cuts < 15 {
		t.Errorf("%d cuts, want one for each operation of two snapshots", cuts)
	}
}

func snapshotWithCut(ctx context.Context, seed uint64, step int, place statePlace) (cut bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	g := newGrid(seed)
	g.onDisk = place == onDisk
	g.keeps, g.policy, g.kept = true, engine.SnapshotPolicy{Bytes: -1}, engine.LogKeep{Entries: -1}
	defer func() { err = g.end(err) }()
	if err := g.found(ctx); err != nil {
		return false, err
	}
	for serial := uint64(1); serial <= 30; serial++ {
		if err := putUntil(ctx, &g.seats, g.answerLog, identity{1, serial}); err != nil {
			return false, err
		}
	}
	leader, err := g.seats.leader(ctx, 0)
	if err != nil {
		return false, err
	}
	hurt := int(leader.NodeID()) % 3
	node, last := g.seats[hurt].Load(), identity{1, 30}
	if err := g.machines[hurt].await(ctx, last); err != nil {
		return false, err
	}
	g.disks[hurt].cutAt(step)
	for n := range 2 {
		if _, err := node.Trigger().Snapshot(ctx); err != nil {
			break
		}
		last.serial++
		if err := putUntil(ctx, &g.seats, g.answerLog, last); err != nil {
			return false, err
		}
		if err := g.machines[hurt].awaitOr(ctx, last, g.disks[hurt].tripped); err != nil {
			return false, fmt.Errorf("snapshot %d: %w", n, err)
		}
	}
	g.disks[hurt].cutAt(0)
	select {
	case <-g.disks[hurt].tripped:
	default:
		return false, nil
	}
	if err := g.stop(hurt); err != nil {
		return true, err
	}
	left, _, err := g.disks[hurt].afterCut(vfstest.RandomCrash(seed + uint64(step)))
	if err != nil {
		return true, err
	}
	if err := checkKept(codec.NodeID(hurt+1), left); err != nil {
		return true, err
	}
	g.insert(hurt, left)
	if err := g.open(hurt); err != nil {
		return true, fmt.Errorf("after the cut: %w", err)
	}
	last.serial++ // a state on disk may have the earlier puts before its node has applied any
	if err := putUntil(ctx, &g.seats, g.answerLog, last); err != nil {
		return true, err
	}
	if err := g.machines[hurt].await(ctx, last); err != nil {
		return true, err
	}
	if _, err := g.seats[hurt].Load().Trigger().Snapshot(ctx); err != nil {
		return true, err
	}
	return true, g.machines[hurt].holds(g.answerLog.promises())
}
