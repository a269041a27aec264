package snapshots

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// halting is an on-disk state machine whose WriteTo waits in the middle for the error to return, or
// nil to go on.
type halting struct {
	engine.OnDisk
	goOn chan error
}

func (h halting) Snapshot() (contract.SnapshotSource, error) {
	source, err := h.OnDisk.Snapshot()
	return haltingSource{source, h.goOn}, err
}

type haltingSource struct {
	contract.SnapshotSource
	goOn chan error
}

func (s haltingSource) WriteTo(w io.Writer) (int64, error) {
	var state bytes.Buffer
	if _, err := s.SnapshotSource.WriteTo(&state); err != nil {
		return 0, err
	}
	if state.Len() < 1<<10 { // the empty state of a start
		return state.WriteTo(w)
	}
	half, err := w.Write(state.Next(state.Len() / 2))
	if err = errors.Join(err, <-s.goOn); err != nil {
		return int64(half), err
	}
	rest, err := state.WriteTo(w)
	return int64(half) + rest, err
}

// withHaltingLeader starts node 1 with 100 KB of state and a purged log. Learners that are added
// get a snapshot whose writing halts.
func withHaltingLeader(t *testing.T) (*testbed.Cluster, chan error) {
	goOn := make(chan error)
	o, _ := testbed.OnDisks(testbed.Options{Nodes: 1, TCP: true, Adjust: func(cfg *engine.Config) {
		testbed.Still(cfg)
		cfg.SnapshotChunkBytes, cfg.SnapshotsSentMax = 4<<10, 3
	}})
	machine := o.Machine
	o.Machine = func(id codec.NodeID) (engine.StateMachine, *testbed.Register) {
		sm, r := machine(id)
		return halting{sm.(engine.OnDisk), goOn}, r
	}
	c := testbed.Start(t, o)
	t.Cleanup(func() { close(goOn) })
	c.Fill(100)
	c.Purge(1)
	return c, goOn
}

func awaitDraft(t *testing.T, c *testbed.Cluster, id codec.NodeID) {
	t.Helper()
	testbed.Until(t, "the first half to arrive", func() bool { return c.Nodes[id].Metrics().Snapshots.Receiving.Held >= 40<<10 })
}

// TestSnapshotIsSentWhileItIsWritten to each peer that can read that. Others get it afterwards.
func TestSnapshotIsSentWhileItIsWritten(t *testing.T) {
	testbed.Virtually(t, testSnapshotIsSentWhileItIsWritten)
}

func testSnapshotIsSentWhileItIsWritten(t *testing.T) {
	c, goOn := withHaltingLeader(t)
	for id := codec.NodeID(2); id <= 4; id++ {
		c.Change(engine.AddLearner(c.Add(id)))
	}
	awaitDraft(t, c, 2)
	awaitDraft(t, c, 3)
	awaitDraft(t, c, 4)
	c.Close(3)
	c.Open(3)
	awaitDraft(t, c, 3)
	goOn <- nil
	c.Agree(100)
}

// TestWriteFailsWhileItIsSent: the peer gets the next snapshot.
func TestWriteFailsWhileItIsSent(t *testing.T) {
	testbed.Virtually(t, testWriteFailsWhileItIsSent)
}

func testWriteFailsWhileItIsSent(t *testing.T) {
	c, goOn := withHaltingLeader(t)
	c.Change(engine.AddLearner(c.Add(2)))
	awaitDraft(t, c, 2)
	ends := testbed.Events(t, c.Nodes[1], engine.EventSnapshotSendEnded)
	broken := errors.New("out of paper")
	goOn <- broken
	testbed.AwaitEvent(t, ends, func(e engine.SnapshotSendEnded) bool { return e.Cause != nil })
	goOn <- nil
	c.Agree(100)
}
