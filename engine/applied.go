package engine

import (
	"context"

	"github.com/millrace/millrace/pipeline"
)

// WaitApplied returns once this node's state machine has applied all entries up to index, or has
// restored a snapshot that includes them. Pass the LogID.Index of a write's [Result] to read that
// write on this node, whichever node of the group took it. Unlike [Raft.EnsureLinearizable], it
// does not wait for the later writes of other clients.
//
// It sends nothing, and [Config].CallsMax does not apply. Give ctx a deadline, since a node that is
// cut off, or an index that no write has returned, can make it wait forever.
//
// Don't let many watchers wait for the next index, since every write would wake them all. Use one
// dispatcher for the node; see "Following changes" in docs/guide.md.
//
// On a witness, it returns an error that wraps [ErrNoState]. Elsewhere it always succeeds if the
// index is already applied. The other errors say nothing about the write, so don't repeat that:
//
//   - a [LagError], which wraps the context's error;
//   - a [RemovedError], an [OtherClusterError] or an [IncarnationError] if the node gets no more
//     entries;
//   - one that wraps [ErrStopped].
func (r *Raft) WaitApplied(ctx context.Context, index Index) error {
	if r.cfg.Witness {
		return r.noState()
	}
	// Check the index again after a failed wait: if it was applied meanwhile, the call succeeds.
	var err error
	for r.loop.Applier.Applied() < index {
		if err != nil {
			return err
		}
		err = r.awaitProgress(ctx, index)
	}
	return nil
}

// awaitProgress returns nil when an index may have been applied, or why the caller should stop
// waiting.
func (r *Raft) awaitProgress(ctx context.Context, index Index) error {
	applier, now := r.loop.Applier, r.publishedStatus.Load()
	if err := now.RemovedOrExcluded(); err != nil {
		return err
	}
	progress := applier.Progress(index)
	if progress == nil {
		return nil
	}
	select {
	case <-progress:
	case <-now.changed:
	case <-ctx.Done():
		return &LagError{
			Node: r.cfg.NodeID, Index: index, Applied: applier.Applied(),
			Cause: pipeline.ContextEnded(ctx), Group: r.groupInErrors(),
		}
	case <-r.stopped:
		return r.stoppedErr()
	}
	return nil
}
