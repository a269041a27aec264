package engine

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/engine/internal/offline"
	"github.com/millrace/millrace/internal/fault"
	"github.com/millrace/millrace/pipeline"
)

// Replayed describes a finished [StoppedNode.Replay].
type Replayed struct {
	// Snapshot is the last entry of the snapshot or export that the state machine has loaded, zero for none.
	// Last is the last entry of the replay.
	Snapshot, Last LogID
	// Agreed counts the log's records with which the state machine has agreed; see
	// [Config].Compare. With 0, as when Apply returns no results, the replay has proved nothing.
	Agreed uint64
}

// Replay runs a state machine over the data of a stopped node, or of a copy, and changes nothing.
// Use it to try a new version against real data, or to see why an entry had its result.
//
// sm must be empty. It loads the newest snapshot that does not go beyond [StoppedNode].UpTo, and
// gets the entries up to there. With 0, it gets those that the node knew to be committed. Apply and
// Tick get exactly what they got in the running node: commands of sessions unwrapped and only once,
// with the same times and versions.
//
// The results are compared with those that the log records, or the digests if the cluster compared
// those. A record follows its entries by up to a second, so the last ones before UpTo may have none.
// The replay goes on after a difference, so that you can compare the final states of two programs.
//
// Errors: a [DivergedError] for the first difference that was not accepted; a [StateMachineError]; a
// [RuleVersionError]; an [ArgumentError] if sm is nil, or is [OnDisk] and not empty, or if the state is
// only in the files of such a state machine, for which there is [StoppedNode.ReplayFrom];
// [ErrWitnessLog]; the context's; those of [StoppedNode.Examine].
func (n StoppedNode) Replay(ctx context.Context, sm StateMachine) (Replayed, error) {
	return n.replay(ctx, "", sm)
}

// ReplayFrom is like [StoppedNode.Replay], but begins with the state in an export of the node's group,
// such as a directory of millrace backup. So it also works for an [OnDisk] state machine, whose
// snapshots have no state. The node's log must still have the entries after the export; see
// [Config].Keep.
//
// Errors: those of Replay and [OpenExport]; an [ArgumentError] if the log does not continue the export.
func (n StoppedNode) ReplayFrom(ctx context.Context, export string, sm StateMachine) (Replayed, error) {
	if export == "" {
		return Replayed{}, fault.Argument("StoppedNode.ReplayFrom", export, "the directory of an export")
	}
	return n.replay(ctx, export, sm)
}

func (n StoppedNode) replay(ctx context.Context, export string, sm StateMachine) (Replayed, error) {
	if sm == nil {
		return Replayed{}, fault.Argument("StoppedNode.Replay", "a nil state machine", "an empty one")
	}
	if err := pipeline.VersionsOf(sm).Validate(sm); err != nil {
		return Replayed{}, err
	}
	done, err := offline.Source(n).Replay(ctx, export, sm)
	if err != nil {
		err = ownRefusal(fmt.Errorf("replaying %s: %w", n.Dir, err))
	}
	return Replayed(done), err
}
