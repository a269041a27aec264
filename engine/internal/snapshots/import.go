package snapshots

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/internal/origin"
	"github.com/millrace/millrace/internal/session"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal/snapshot"
)

// An imported state is a snapshot that looks as if the log had been purged up to the index of the
// export:
//
//	index 1                      the first membership, whose log ID has the cluster's fingerprint
//	index of the export          the state, under the log ID from [origin.Import]
//
// Nodes of every version can start from it and receive it. It has the time of the export, and no
// sessions.

// Imported describes the snapshot from which a node of a new cluster starts with an export. Equal
// exports and memberships give equal descriptions. Errors are [codec.ErrCorrupt] for an export
// without a state, and those of [pipeline.OnlyTime].
func Imported(from *snapshot.Reader, m codec.Membership) (snapshot.Meta, error) {
	clock, err := pipeline.OnlyTime(from.Sessions())
	if err != nil {
		return snapshot.Meta{}, err
	}
	return describeImport(from, m, clock, hashOf(from))
}

// ImportedWithoutTime is [Imported] for a cluster whose first leader sets the time anew.
func ImportedWithoutTime(from *snapshot.Reader, m codec.Membership) (snapshot.Meta, error) {
	clock, err := pipeline.OnlyTime(from.Sessions())
	if err != nil {
		return snapshot.Meta{}, err
	}
	state := hashOf(from)
	if clock != nil {
		// The time is part of the state, so dropping it must change the cluster's fingerprint.
		state = ^state
	}
	return describeImport(from, m, nil, state)
}

func hashOf(export *snapshot.Reader) uint64 {
	hash := export.Info().Hash
	return binary.LittleEndian.Uint64(hash[:])
}

func describeImport(from *snapshot.Reader, m codec.Membership, clock []byte, state uint64) (snapshot.Meta, error) {
	info := from.Info()
	if info.Stateless {
		return snapshot.Meta{}, fmt.Errorf("the export holds no state: %w", codec.ErrCorrupt)
	}
	// Versions up to 0.9 call Restore for this snapshot, and not Adopt. They then expect a state
	// machine on disk to have the log ID that it had in the old cluster.
	given, err := pipeline.SessionsGiven(from.Sessions())
	if err != nil {
		return snapshot.Meta{}, err
	}
	if clock != nil {
		m.Level = max(m.Level, InheritedLevel(&info.Base.Membership.Membership))
	}
	m.InheritVersion(info.Base.Membership.Membership.RuleVersion)
	// Versions up to 0.9 import the same export at index 1. That is another log, so the index is
	// part of the fingerprint.
	id := origin.Import(info.Base.ID.Index)
	first := origin.FirstOfImport(&m, state+uint64(id.Index))
	return snapshot.Meta{
		Base:     codec.LogBase{ID: id, Membership: codec.MembershipRecord{ID: first, Membership: m}},
		Sessions: ClockAt(given, clock),
		// Exports with different states may have the same index, and so the same log ID.
		Past: peers.RandomDigest(state),
	}, nil
}

// ClockAt returns the encoded sessions of a state machine that was given the entries up to a log
// ID. They hold only a clock, which is a result of [pipeline.OnlyTime].
func ClockAt(given codec.LogID, clock []byte) []byte {
	empty := pipeline.NoSessions(given)
	if clock == nil {
		return empty
	}
	header := len(empty) - len(session.NewTable().AppendTo(nil))
	return append(empty[:header], clock[header:]...)
}

// InheritedLevel returns the Level of a new cluster's membership, if its log or time comes from a
// cluster with this one. Logs with a time had level 2 up to 0.18, and level 3 is only for data on
// the old members.
func InheritedLevel(old *codec.Membership) codec.Level { return min(old.Level, codec.Level2) }

// WriteImport writes the state of an export as a snapshot. cfg is where the node keeps its
// snapshots.
func WriteImport(cfg snapshot.Config, meta snapshot.Meta, from io.Reader) error {
	store, err := snapshot.Open(cfg)
	if err != nil {
		return err
	}
	w, err := store.Create(meta)
	if err == nil {
		if _, err = io.Copy(w, from); err == nil {
			_, err = w.Commit()
		}
		w.Abort()
	}
	return errors.Join(err, store.Close())
}

// ForApplier returns a snapshot's base and sessions as the applier needs them. It gets an import
// under a log ID of term 0, which makes a state machine on disk adopt the state.
func ForApplier(base codec.LogBase, sessions []byte) (codec.LogBase, []byte) {
	if !origin.IsImport(base.ID) {
		return base, sessions
	}
	base.ID = origin.Adopted(&base)
	// Sessions that can't be decoded are passed on unchanged, and the applier reports the error.
	if clock, err := pipeline.OnlyTime(sessions); err == nil {
		sessions = clock
	}
	return base, sessions
}

// needsImport reports whether a state machine on disk, which holds the entries up to a log ID,
// must adopt an imported state. exported is the log ID that this state had in the old cluster.
func needsImport(held, exported codec.LogID, base *codec.LogBase) (bool, error) {
	switch {
	case origin.BeforeElections(held):
		return held != origin.Adopted(base), nil
	case held == exported:
		return true, nil
	case held.Index > base.ID.Index:
		return false, nil
	}
	// The new cluster has no entry at that index. The database is that of another cluster, and may
	// be the only copy of it.
	return false, &contract.StateMachineError{Call: "Applied", First: held.Index, Last: held.Index,
		Cause: fmt.Errorf("it has applied entries up to %v of another cluster, but this one begins with an import at index %d: "+
			"open the node with an empty state machine", held, base.ID.Index)}
}

// Superseded reports whether a snapshot is an import with which a stored log did not begin, and
// which must not replace it.
func Superseded(info *snapshot.Info, log *codec.LogState) bool {
	id := info.Base.ID
	switch {
	case id.Index == log.Base.ID.Index:
		return !origin.Same(&info.Base, &log.Base)
	case !origin.IsImport(id):
		return false
	}
	for f := range log.All() {
		if !origin.IsLeaderless(f.LastID()) {
			return true
		}
	}
	return !origin.IsLeaderless(log.Base.ID)
}

// isOtherImport reports whether a snapshot reaches the running member's log, but is an import with
// which that log did not begin.
func (g *Group) isOtherImport(info *snapshot.Info) bool {
	id := info.Base.ID
	if !origin.IsLeaderless(id) || id.Index < g.member.Status().Purged.Index {
		return false
	}
	own, committed := g.member.Core().BaseAt(id.Index)
	return !committed || !origin.Same(&info.Base, own)
}

// setOtherImportsAside renames the files of such imports, which older versions could take for the
// cluster's state. It waits for a leader's entry on disk, after which the node takes no other
// import.
func (g *Group) setOtherImportsAside() {
	if g.load.installing || origin.IsLeaderless(g.member.Status().Flushed) {
		return
	}
	g.mayHaveOtherImport = false
	for _, info := range g.store.List() {
		if origin.IsImport(info.Base.ID) && g.isOtherImport(&info) {
			g.env.Run(func() { g.putAside(info, errOtherImport) })
		}
	}
}
