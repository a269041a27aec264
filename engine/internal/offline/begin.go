package offline

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// Begin makes the only member of a new cluster, whose log begins after an index with a state from a reader.
//
// The node looks as if a leader of term 1 had written entries up to there, and they were purged. So no rule of the protocol knows
// about it, and nodes of every version can join. That leader's ID and the cluster's fingerprint are random: no other cluster has
// them, even if it begins with the same index and member.
//
// The state passes through the state machine. That checks it, and gives the snapshot of an [pipeline.OnDisk] its log ID.
func (t *Target) Begin(fsys vfs.FS, member codec.Node, sm pipeline.Snapshotter, state io.Reader, at codec.Index) error {
	if err := t.mustBeEmpty(fsys); err != nil { // before a state on disk is replaced
		return err
	}
	if err := mustBeUnused(sm); err != nil {
		return err
	}
	id := codec.LogID{Leader: codec.LeaderID{Term: 1, Node: importerMin + rand.N(importerMin)}, Index: at}
	if err := pipeline.LoadForeign(sm, state, id); err != nil {
		return err
	}
	source, err := pipeline.AskSnapshot(sm, at)
	if err != nil {
		return err
	}
	err = t.make(fsys, func(log *wal.Log) error {
		member.Incarnation = log.Incarnation()
		base := codec.LogBase{ID: id, Membership: codec.MembershipRecord{ID: id, Membership: codec.NewMembership(codec.SeveralLeadersPerTerm, member)}}
		if err := t.writeFirstSnapshot(base, source); err != nil {
			return err
		}
		identity.NewBook(member.ID, log, func(codec.NodeID) {}).SaveFingerprint(rand.Uint64() | 1) // durable once the log is closed
		return beginLog(log, &base)
	})
	return errors.Join(err, pipeline.Guard("Close", at, at, source.Close))
}

// importerMin is the least ID of the made-up leader, far above the IDs that nodes draw.
const importerMin codec.NodeID = 1 << 62

// mustBeUnused protects the database of a node whose directory was mistyped. One that holds nothing but an import may be
// replaced, so that an import can be repeated.
func mustBeUnused(sm pipeline.StateMachine) error {
	disk, onDisk := sm.(pipeline.OnDisk)
	if !onDisk {
		return nil
	}
	held, err := pipeline.AskApplied(disk)
	if imported := held.Leader.Term == 1 && held.Leader.Node >= importerMin; err != nil || held.IsZero() || imported {
		return err
	}
	return fmt.Errorf("the state machine has applied entries up to %v, want an empty one: %w", held, fs.ErrExist)
}

func (t *Target) mustBeEmpty(fsys vfs.FS) error {
	if err := MustBeEmpty(fsys, t.Log.Dir); err != nil || !t.Apart {
		return err
	}
	return MustBeEmpty(t.Snapshots.FS, t.Snapshots.Dir)
}

func (t *Target) writeFirstSnapshot(base codec.LogBase, source pipeline.SnapshotSource) error {
	store, err := snapshot.Open(t.snapshots(firstGroup))
	if err != nil {
		return err
	}
	w, err := store.Create(snapshot.Meta{Base: base, Sessions: pipeline.NoSessions(base.ID), Past: peers.RandomDigest(rand.Uint64())})
	if err == nil {
		err = snapshots.WriteState(source, base.ID.Index, w, snapshots.WarnOfCount(t.Urgent))
		if err == nil {
			_, err = w.Commit()
		}
		w.Abort()
	}
	return errors.Join(err, store.Close())
}

// beginLog writes a log without entries, and waits until that is durable.
func beginLog(log *wal.Log, base *codec.LogBase) (err error) {
	c := &logCopy{progress: make(chan flushReport, 1)}
	if c.group, _, err = log.Group(firstGroup, c.report); err != nil {
		return err
	}
	if err := c.submit(&codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: base.ID.Leader}, Jump: base}); err != nil {
		return err
	}
	return c.flush()
}
