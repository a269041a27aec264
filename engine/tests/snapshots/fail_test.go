package snapshots

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestStateThatCannotBeRestoredStopsTheNode, and the same snapshot works when it is opened again,
// also for an on-disk state machine that was interrupted.
func TestStateThatCannotBeRestoredStopsTheNode(t *testing.T) {
	t.Parallel()
	for _, onDisk := range []bool{false, true} {
		testbed.RunVirtually(t, fmt.Sprintf("onDisk=%v", onDisk), func(t *testing.T) {
			var failing atomic.Bool
			broken := errors.New("out of paper")
			o := testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.Still}
			if onDisk {
				o, _ = testbed.OnDisks(o)
			} else {
				o, _ = testbed.Kept(o)
			}
			machine := o.Machine
			o.Machine = func(id codec.NodeID) (engine.StateMachine, *testbed.Register) {
				sm, r := machine(id)
				if disk, ok := sm.(engine.OnDisk); ok {
					return failingOnDisk{disk, &failing, broken}, r
				}
				return failingRestore{sm.(engine.Snapshotter), &failing, broken}, r
			}
			c := testbed.Start(t, o)
			leader := c.Leader().NodeID()
			away := c.Others(leader)[0]
			c.Propose("first")
			c.Agree(1)
			c.Close(away)
			c.Fill(20)
			c.Purge(leader)
			failing.Store(true)
			c.Open(away)
			<-c.Nodes[away].Done()
			var failed *engine.StateMachineError
			if err := c.Nodes[away].Err(); !errors.As(err, &failed) || failed.Call != "Restore" || !errors.Is(err, broken) {
				t.Fatalf("the node stops with %v, want that Restore failed with %v", err, broken)
			}
			delete(c.Nodes, away)
			c.Propose("meanwhile")
			failing.Store(false)
			c.Open(away)
			c.Agree(22)
			if m := c.Nodes[away].Metrics().Snapshots; m.Installed != 0 || m.RestoredBytes == 0 {
				t.Fatalf("%+v, want the snapshot that came before it stopped", m)
			}
		})
	}
}

// failingRestore fails when told to.
type failingRestore struct {
	engine.Snapshotter
	failing *atomic.Bool
	err     error
}

func (f failingRestore) Restore(r io.Reader) error {
	state, err := io.ReadAll(r)
	if f.failing.Load() && len(state) > 1<<10 { // not the empty state of a start
		return f.err
	}
	return errors.Join(err, f.Snapshotter.Restore(bytes.NewReader(state)))
}

type failingOnDisk struct {
	engine.OnDisk
	failing *atomic.Bool
	err     error
}

func (f failingOnDisk) Restore(r io.Reader) error {
	state, err := io.ReadAll(r)
	if f.failing.Load() && len(state) > 1<<10 { // not the empty state of a start
		return f.err
	}
	return errors.Join(err, f.OnDisk.Restore(bytes.NewReader(state)))
}

// TestStateMachineThatFailsWhileSnapshotsMove ends the node, with the snapshots that it sends and
// receives.
func TestStateMachineThatFailsWhileSnapshotsMove(t *testing.T) {
	testbed.Virtually(t, testStateMachineThatFailsWhileSnapshotsMove)
}

func testStateMachineThatFailsWhileSnapshotsMove(t *testing.T) {
	o, machines := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) {
		testbed.Still(cfg)
		cfg.SnapshotChunkBytes, cfg.SnapshotWindowBytes, cfg.SnapshotBytesPerSecond = 4<<10, 16<<10, 100<<10
	}})
	c := testbed.Start(t, o)
	leader := c.Leader().NodeID()
	away, other := c.Others(leader)[0], c.Others(leader)[1]
	c.Close(away)
	c.Fill(60)
	c.Purge(leader, other)
	c.Open(away)
	testbed.Until(t, "some of it", func() bool { return c.Nodes[away].Metrics().Snapshots.Receiving.Held >= 8<<10 })
	machines[leader].Register.Mu.Lock()
	machines[leader].Fail = errors.New("broken")
	machines[leader].Register.Mu.Unlock()
	if err := c.Nodes[leader].SubmitAsync(context.Background(), engine.Proposal{Data: []byte("x")}, func(engine.Result, error) {}); err != nil {
		t.Fatal(err)
	}
	<-c.Nodes[leader].Done()
	if err := c.Nodes[leader].Err(); !errors.As(err, new(*engine.StateMachineError)) {
		t.Fatalf("the leader stops with %v", err)
	}
	delete(c.Nodes, leader)
	c.Open(leader)
	c.Propose("all") // "x" may be committed or not
	n := len(c.States()[leader])
	c.Agree(n)
}
