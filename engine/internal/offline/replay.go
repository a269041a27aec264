package offline

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/internal/fault"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal/vfs"
)

// Replayed has the fields of engine.Replayed, which explains them.
type Replayed struct {
	Snapshot, Last codec.LogID
	Agreed         uint64
}

// Replay gives the node's data to a state machine, through the applier of a running node.
func (n Source) Replay(ctx context.Context, sm contract.StateMachine) (done Replayed, err error) {
	s, err := OpenMember(vfs.OS{}, n)
	if err != nil {
		return done, err
	}
	defer s.Files.Close() // nothing was written
	if err := s.checkReplay(sm); err != nil {
		return done, err
	}
	collector, err := snapshots.NewCollector(s.Files.Owner.Node)
	if err != nil {
		return done, err
	}
	var failure error
	applier, err := pipeline.NewApplier(sm, pipeline.ApplierStart{
		Manual: true, Collector: collector, Node: s.Files.Owner.Node, Compare: contract.CompareAsRecorded,
	}, pipeline.ApplierEvents{Room: func() {}, Failed: func(err error) { failure = err }})
	if err != nil {
		return done, err
	}
	// pump applies what was pushed.
	pump := func() error {
		applier.Pump()
		done.Last, done.Agreed = applier.AppliedID(), applier.Agreed()
		if d := applier.Difference(); failure == nil && d != (pipeline.Span{}) {
			return &contract.DivergedError{Node: s.Files.Owner.Node, First: d.First, Last: d.Last}
		}
		return errors.Join(failure, ctx.Err())
	}
	if done.Snapshot, err = s.restore(applier); err == nil {
		err = pump()
	}
	last := s.Core.Status().Commit
	if n.UpTo != 0 {
		last = n.UpTo
	}
	for next := done.Snapshot.Index + 1; err == nil && next <= last; next = done.Last.Index + 1 {
		var f codec.Frame
		if f, err = s.frame(next); err == nil {
			// A snapshot, a truncation or UpTo may cut a frame.
			meta, _ := s.Core.FrameAt(next)
			if end := min(meta.Last(), last); f.Meta().First != next || f.Meta().Last() != end {
				f, err = codec.CutFrame(f, next, end)
			}
		}
		if err == nil {
			applier.Push(f, nil)
			err = pump()
		}
	}
	if closeErr := applier.Close(); failure == nil {
		err = errors.Join(err, closeErr)
	}
	return done, err
}

func (s *Member) checkReplay(sm contract.StateMachine) error {
	if err := s.Lacks(); err != nil {
		return err
	}
	if s.NeedsStateFiles() {
		return fault.Argument("StoppedNode.Replay", "a node whose state is only in the files of its state machine",
			"one with a whole log, or with a snapshot from Export")
	}
	disk, onDisk := sm.(contract.OnDisk)
	if !onDisk {
		return nil
	}
	held, err := pipeline.AskApplied(disk)
	if err == nil && !held.IsZero() {
		err = fault.Argument("StoppedNode.Replay", fmt.Sprintf("a state machine that holds entry %v", held), "an empty one")
	}
	return err
}

// restore queues the newest snapshot with a state, and returns its last entry, or zero for none.
func (s *Member) restore(applier *pipeline.Applier) (codec.LogID, error) {
	n := len(s.Snapshots)
	if n == 0 || s.Snapshots[n-1].Stateless {
		return codec.LogID{}, nil
	}
	info := s.Snapshots[n-1]
	r, err := s.store.Open(info)
	if err != nil {
		return codec.LogID{}, err
	}
	base, sessions := snapshots.ForApplier(info.Base, r.Sessions())
	applier.Restore(base, sessions, func() (io.ReadCloser, error) { return s.store.Open(info) }, func(error) {})
	return info.Base.ID, r.Close()
}
