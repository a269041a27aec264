package offline

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/internal/origin"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// State is the state with which a group begins.
type State struct {
	Group   codec.GroupID
	Machine contract.Snapshotter
	Reader  io.Reader
	At      codec.Index       // the log begins after it
	Clock   []byte            // from [pipeline.OnlyTime]; nil for no time
	Level   codec.Level       // of the first membership
	Version codec.RuleVersion // of the state
}

// Begin makes the only member of a new cluster, in which each group's log begins after an index
// with a state from a reader.
//
// A group looks as if a leader of term 1 had written entries up to there, and they were purged. So
// the protocol needs no rule for it, and nodes of every version can join. That leader's ID and the
// cluster's fingerprint are random: no other cluster has them, even if it begins with the same
// index and member.
//
// Each state passes through its state machine. That checks it, and gives the snapshot of an
// [contract.OnDisk] its log ID.
func (t *Target) Begin(fsys vfs.FS, member codec.Node, states []State) error {
	// After an error the program repeats the call with all readers, so each [ReadState] encloses the rest.
	var read func(guarded, rest []State) error
	read = func(guarded, rest []State) error {
		if len(rest) == 0 {
			return t.begin(fsys, member, guarded)
		}
		s := rest[0]
		return ReadState("ImportState", Destination{t.Snapshots.Cluster, s.Group}, s.Reader, func(r io.Reader) error {
			s.Reader = r
			return read(append(guarded, s), rest[1:])
		})
	}
	return read(nil, states)
}

func (t *Target) begin(fsys vfs.FS, member codec.Node, states []State) error {
	if err := t.ClearUnfinished(fsys); err != nil {
		return err
	}
	// Loading a state replaces the data of a state machine on disk. So check the directories and
	// all state machines before loading the first.
	if err := t.mustBeEmpty(fsys); err != nil {
		return err
	}
	for _, s := range states {
		if err := mustBeUnused(s.Machine); err != nil {
			return inGroup(s.Group, len(states), err)
		}
	}
	leader := origin.StateImporter(rand.Uint64())
	for _, s := range states {
		if err := pipeline.LoadForeign(s.Machine, s.Reader, codec.LogID{Leader: leader, Index: s.At}); err != nil {
			return inGroup(s.Group, len(states), err)
		}
	}
	return t.make(fsys, func(log *wal.Log) error {
		member.Incarnation = log.Incarnation()
		registry := identity.NewRegistry(member.ID, log)
		for _, s := range states {
			id := codec.LogID{Leader: leader, Index: s.At}
			m := codec.NewMembership(codec.SeveralLeadersPerTerm, member)
			m.Level = s.Level
			m.InheritVersion(s.Version)
			base := codec.LogBase{ID: id, Membership: codec.MembershipRecord{ID: id, Membership: m}}
			if err := t.writeFirstSnapshot(&s, base); err != nil {
				return inGroup(s.Group, len(states), err)
			}
			// A fingerprint of 0 would mean none. This one is durable once the log is closed.
			registry.Metadata(s.Group, func(codec.NodeID) {}).SaveFingerprint(rand.Uint64() | 1)
			first := codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: leader}, Jump: &base}
			if err := writeGroup(log, s.Group, &first); err != nil {
				return err
			}
		}
		return nil
	})
}

// inGroup adds the group to an error if there are several.
func inGroup(group codec.GroupID, groups int, err error) error {
	if groups == 1 {
		return err
	}
	return fmt.Errorf("group %d: %w", group, err)
}

// mustBeUnused protects the database of a node whose directory was mistyped. One that holds nothing
// but an import may be replaced, so that an import can be repeated.
func mustBeUnused(sm contract.StateMachine) error {
	disk, onDisk := sm.(contract.OnDisk)
	if !onDisk {
		return nil
	}
	held, err := pipeline.AskApplied(disk)
	if err != nil || held.IsZero() || origin.IsImportedState(held) {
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

func (t *Target) writeFirstSnapshot(s *State, base codec.LogBase) error {
	var states pipeline.StateWriter
	err := t.writeState(&states, s, base)
	if errors.Is(err, pipeline.ErrBufferReset) {
		err = t.writeState(&states, s, base)
	}
	return err
}

func (t *Target) writeState(states *pipeline.StateWriter, s *State, base codec.LogBase) (err error) {
	source, err := pipeline.AskSnapshot(s.Machine, s.At)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, pipeline.Guard("Close", s.At, s.At, source.Close)) }()
	store, err := snapshot.Open(t.snapshots(s.Group))
	if err != nil {
		return err
	}
	w, err := store.Create(snapshot.Meta{
		Base: base, Sessions: snapshots.ClockAt(base.ID, s.Clock), Past: peers.RandomDigest(rand.Uint64()),
	})
	if err == nil {
		err = states.Write(source, base.ID.Index, w)
		if err == nil {
			_, err = w.Commit()
		}
		w.Abort()
	}
	return errors.Join(err, store.Close())
}

// writeGroup makes one write to a group that is not open, and waits until that is durable.
func writeGroup(log *wal.Log, group codec.GroupID, w *codec.LogWrite) (err error) {
	c := &logCopy{progress: make(chan flushReport, 1)}
	if c.group, _, err = log.Group(group, c.report); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.group.Close()) }()
	if err := c.submit(w); err != nil {
		return err
	}
	return c.flush()
}
