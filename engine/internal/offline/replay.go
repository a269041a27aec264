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
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// Replayed has the fields of engine.Replayed, which explains them.
type Replayed struct {
	Snapshot, Last codec.LogID
	Agreed         uint64
}

// Replay gives the node's data to a state machine, through the applier of a running node. It begins
// with an export, unless that is "".
func (n Source) Replay(ctx context.Context, export string, sm contract.StateMachine) (done Replayed, err error) {
	s, err := OpenMember(vfs.OS{}, n)
	if err != nil {
		return done, err
	}
	defer s.Files.Close() // nothing was written
	if err := s.checkReplay(sm, export); err != nil {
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
		return errors.Join(failure, ctx.Err())
	}
	if export == "" {
		done.Snapshot, err = s.restore(applier)
	} else {
		done.Snapshot, err = s.restoreExport(applier, export)
	}
	if err == nil {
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
	// A difference comes first, since a later failure may follow from it.
	if d := applier.Difference(); d != (pipeline.Span{}) {
		err = errors.Join(&contract.DivergedError{Node: s.Files.Owner.Node, First: d.First, Last: d.Last}, err)
	}
	return done, err
}

func (s *Member) checkReplay(sm contract.StateMachine, export string) error {
	if err := s.Lacks(); err != nil {
		return err
	}
	if export == "" && s.NeedsStateFiles() {
		return fault.Argument("StoppedNode.Replay", "a node whose state is only in the files of its state machine",
			"one with a whole log; or call ReplayFrom with an export")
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

// restoreExport queues the state of an export, and returns its last entry.
func (s *Member) restoreExport(applier *pipeline.Applier, dir string) (codec.LogID, error) {
	open := func() (io.ReadCloser, error) { return snapshot.OpenExport(vfs.OS{}, dir) }
	r, err := snapshot.OpenExport(vfs.OS{}, dir)
	if err != nil {
		return codec.LogID{}, err
	}
	defer r.Close() // it was only read
	last, now := r.Info().Base.ID, s.Core.Status()
	if cluster, group := r.Cluster(); cluster != s.Files.Owner.ClusterID || group != s.ID {
		return codec.LogID{}, fault.Argument("StoppedNode.ReplayFrom", fmt.Sprintf("an export of cluster %q, group %d", cluster, group),
			fmt.Sprintf("one of cluster %q, group %d", s.Files.Owner.ClusterID, s.ID))
	}
	if id, held := s.Core.LogIDAt(last.Index); !held || id != last {
		return codec.LogID{}, fault.Argument("StoppedNode.ReplayFrom", fmt.Sprintf("an export up to entry %v", last),
			fmt.Sprintf("one that ends with an entry of this log, from %v to %v", now.Purged, now.LastLog))
	}
	base, sessions := snapshots.ForApplier(r.Info().Base, r.Sessions())
	applier.Restore(base, sessions, open, func(error) {})
	return last, nil
}
