package snapshots

import (
	"io"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/progress"
	"github.com/millrace/millrace/wal/snapshot"
)

// Meters log the long steps of a start. The groups of a host share them. The zero value logs
// nothing.
type Meters struct {
	Checking, Restoring, Replaying *progress.Meter
	// Group names this group in the records. It is 0 on a lone node.
	Group codec.GroupID
}

// checkState reads a snapshot to its end, which verifies it.
func (g *Group) checkState(r *snapshot.Reader) error {
	var read byteCounter
	meters := &g.env.Meters
	task := meters.Checking.Begin(progress.Work{Group: meters.Group, Bytes: r.Info().StateBytes, Done: read.Load})
	defer task.End()
	_, err := io.Copy(&read, r)
	return err
}

// byteCounter counts and discards the bytes that are written to it.
type byteCounter struct{ atomic.Int64 }

func (c *byteCounter) Write(p []byte) (int, error) {
	c.Add(int64(len(p)))
	return len(p), nil
}

// replaying logs how far the state machine has come with the entries that the start found
// committed.
//
// Owner: the member's rounds.
type replaying struct {
	// work is zero if there is nothing to replay, or once task has begun.
	work progress.Work
	task *progress.Task
}

// measureReplay finds the committed entries after an index. It leaves out the rest of the log,
// which waits for a leader rather than for the state machine, and may never be applied.
func (g *Group) measureReplay(log *codec.LogState, after codec.Index) {
	status := g.member.Core().Status()
	if g.cfg.Witness || status.WantsSnapshot {
		return
	}
	commit := status.Commit
	if m := g.member.Core().Membership(); m != nil && m.IsOnlyVoter(g.cfg.Node) {
		commit = status.LastLog.Index // it needs no other node to commit the rest
	}
	last, bytes := after, int64(0)
	for f := range log.All() {
		if f.Last() > after && f.Last() <= commit {
			last = f.Last()
			bytes += int64(f.Size)
		}
	}
	applier := g.applier
	g.replay.work = progress.Work{
		Group: g.env.Meters.Group, Bytes: bytes, Entries: int64(last - after),
		Done: func() int64 { return int64(min(max(applier.Applied(), after), last) - after) },
	}
}

// beginReplay is called when the state machine is ready for entries. Only the first call counts.
func (g *Group) beginReplay() {
	if g.replay.work.Entries > 0 && g.ending.Err() == nil {
		g.replay = replaying{task: g.env.Meters.Replaying.Begin(g.replay.work)}
	}
}
