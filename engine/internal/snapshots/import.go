package snapshots

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal/snapshot"
)

// Import writes the snapshot from which a node of a new cluster starts: the state of an export, under a log ID derived
// from that state and the membership, without sessions. Time goes on from there. There is no log yet; the node installs the snapshot when it is opened. cfg is
// where the node keeps its snapshots. Errors are [codec.ErrCorrupt] for an export without a state, and those of the
// store.
func Import(cfg snapshot.Config, from *snapshot.Reader, m codec.Membership) error {
	return importState(cfg, from, m, true)
}

// ImportWithoutTime is [Import] for a cluster whose first leader sets the time anew.
func ImportWithoutTime(cfg snapshot.Config, from *snapshot.Reader, m codec.Membership) error {
	return importState(cfg, from, m, false)
}

// InheritedLevel returns the Level of a new cluster's membership, if its log or time comes from a
// cluster with this one. The time needs level 2, and level 3 is only for data on the old members.
func InheritedLevel(old *codec.Membership) codec.Level { return min(old.Level, codec.Level2) }

func importState(cfg snapshot.Config, from *snapshot.Reader, m codec.Membership, keepTime bool) error {
	if from.Info().Stateless {
		return fmt.Errorf("the export holds no state: %w", codec.ErrCorrupt)
	}
	sessions, err := pipeline.OnlyTime(from.Sessions())
	if err != nil {
		return err
	}
	hash := from.Info().Hash
	state := binary.LittleEndian.Uint64(hash[:])
	if !keepTime && sessions != nil {
		sessions, state = nil, ^state // the time is part of the state, and equal log IDs mean equal states
	}
	if sessions != nil {
		old := from.Info().Base.Membership.Membership
		m.Level = max(m.Level, InheritedLevel(&old))
	}
	store, err := snapshot.Open(cfg)
	if err != nil {
		return err
	}
	id := peers.ImportLogID(&m, state)
	base := codec.LogBase{ID: id, Membership: codec.MembershipRecord{ID: id, Membership: m}}
	w, err := store.Create(snapshot.Meta{Base: base, Sessions: sessions})
	if err == nil {
		if _, err = io.Copy(w, from); err == nil {
			_, err = w.Commit()
		}
		w.Abort()
	}
	return errors.Join(err, store.Close())
}
