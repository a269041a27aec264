package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/engine/internal/repair"
	"github.com/millrace/millrace/internal/origin"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
)

// Snapshots belong to the log with which they were taken or received. This file keeps a node from
// starting with those of another log, as after a start at which the data volume was not mounted.
// If the log is empty, the membership in the snapshots shows that they are foreign. If a log
// returns after another one has used its directory for snapshots, the claim shows that: it is a
// file that names the last log.

var errOtherLog = errors.New("the snapshots were taken with another log")

// checkClaim returns an error that wraps errOtherLog if another log has claimed
// [Config].SnapshotDir, and has left a snapshot there that can't be this node's. Otherwise it takes
// the claim over.
func (c *Config) checkClaim(files repair.Node) (err error) {
	if c.SnapshotDir == "" || !c.TakesSnapshots {
		return nil
	}
	owner, err := wal.ReadOwner(files.FS, files.Dir)
	if err != nil {
		// Opening the log creates it, or says what is wrong.
		return nil
	}
	otherNode := c.WAL.Node != 0 && c.WAL.Node != owner.Node
	if owner.ClusterID != c.WAL.ClusterID || otherNode {
		// Opening the log reports the mismatch.
		return nil
	}
	claim := files.OtherClaim(owner.Incarnation)
	if claim == "" {
		return nil
	}
	unlock, err := files.Lock()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	data, err := files.Read()
	if err != nil {
		return err
	}
	// The claim alone proves nothing, because the other log may never have taken a snapshot.
	bases, err := c.newestSnapshots(data.SnapshotGroups())
	if err != nil {
		return err
	}
	for _, base := range bases {
		cause := foreignSnapshot(&base, owner.Node, owner.Incarnation)
		if cause != nil {
			return fmt.Errorf("node %d in %s: %w, according to %s: mount the volume of that log, or correct "+
				"SnapshotDir; if that log is permanently lost, remove the node's data and snapshots, and add it under "+
				"a new ID, or use Recover if it was the only voter: %w", owner.Node, files.Dir, errOtherLog, claim, cause)
		}
	}
	c.claim(owner.Incarnation)
	return nil
}

// claim records that [Config].SnapshotDir, which the caller has locked, belongs to a log. A node
// must open on a full disk, so a failure is only logged.
func (c *Config) claim(log codec.Incarnation) {
	if c.SnapshotDir == "" || !c.hasLogFiles() {
		return
	}
	err := c.files().Claim(log)
	if err != nil {
		c.SnapshotLogger.Warn("the directory of the snapshots could not be marked as this log's; "+
			"the next start tries again", "dir", c.SnapshotDir, "error", err)
	}
}

// claimUnlessInDoubt claims the snapshots before any member has checked them. An empty log must not
// claim those of another: with its own name in the claim, it would pass [Config.checkClaim] later.
func (s *Storage) claimUnlessInDoubt() {
	c := &s.cfg
	if c.SnapshotDir == "" || !c.hasLogFiles() {
		return
	}
	if logged, _ := host.Groups(s.log); len(logged) > 0 || c.hasOnlyImports() {
		c.claim(s.log.Incarnation())
	}
}

// hasOnlyImports reports whether all snapshots, if there are any, are imported states, which belong
// to no log yet.
func (c *Config) hasOnlyImports() bool {
	data, err := c.files().Read()
	if err != nil {
		return false
	}
	groups := data.SnapshotGroups()
	bases, err := c.newestSnapshots(groups)
	if err != nil || len(bases) != len(groups) {
		return false
	}
	takenWithLog := func(b codec.LogBase) bool { return !origin.IsLeaderless(b.ID) }
	return !slices.ContainsFunc(bases, takenWithLog)
}

// Started is called once the member has accepted its snapshots, whose directory it has locked. If
// it is the only one, that settles to which log they belong.
func (g *Group) Started() {
	s := g.storage
	switch {
	case s.cfg.OnlyGroup == 0:
		g.endStart()
	case s.cfg.TakesSnapshots:
		s.cfg.claim(s.log.Incarnation())
	}
}

// newestSnapshots describes the newest snapshot of each group that has one. It returns an error for
// snapshots of another cluster or a newer version, as when SnapshotDir names the wrong directory.
func (c *Config) newestSnapshots(groups []codec.GroupID) (bases []codec.LogBase, err error) {
	place := c.SnapshotPlace()
	for _, group := range groups {
		store, err := snapshot.Open(snapshot.Config{
			FS: place.FS, Dir: filepath.Join(place.Dir, fmt.Sprint(group)), Cluster: c.WAL.ClusterID, Group: group,
			Logger: c.SnapshotLogger, SettledLater: true, // so that it deletes no snapshot
		})
		if err != nil {
			return nil, err
		}
		newest, found := store.Newest()
		if found {
			bases = append(bases, newest.Base)
		}
		err = store.Close()
		if err != nil {
			return nil, err
		}
	}
	return bases, nil
}

// foreignSnapshot returns nil if a snapshot's membership may include a node with this log, or if
// the snapshot is that of an import.
func foreignSnapshot(base *codec.LogBase, id codec.NodeID, log codec.Incarnation) error {
	member, isMember := base.Membership.Membership.Node(id)
	switch {
	case origin.IsLeaderless(base.ID):
		return nil
	case !isMember:
		return wal.ErrNoLog
	case member.Incarnation.IsZero() || member.Incarnation == log:
		return nil
	}
	return &contract.IncarnationError{Node: id, Seen: member.Incarnation, Got: log}
}

// CheckSnapshot rejects a member with an empty log and a snapshot that was taken with another log,
// under any node ID, as when a volume is not mounted. As the only voter it would lead at once,
// without the acknowledged writes since the snapshot. Under a new ID it would take itself for
// removed. It could also bring the state of an old cluster into a new one with the same name.
//
// A node without a data directory is exempt: its log, such as one in memory, may be empty at every
// start.
func (g *Group) CheckSnapshot(state *codec.LogState) error {
	c, base := &g.storage.cfg, &state.Snapshot
	emptyLog := c.WAL.Dir != "" && state.Vote.IsZero() && state.Base.ID.IsZero() && !holdsFrames(state)
	id := c.WAL.Node
	cause := foreignSnapshot(base, id, g.log.Incarnation())
	if !emptyLog || cause == nil {
		return nil
	}
	if !base.Membership.Membership.IsOnlyVoter(id) {
		return fmt.Errorf("node %d: its log is empty, but its snapshot of %v was taken with another log: mount the "+
			"volume of that log, or put its files back; if it is permanently lost, or the cluster was created again, "+
			"remove the snapshots too, and add the node under a new ID: %w", id, base.ID, cause)
	}
	return fmt.Errorf("node %d: its log is empty, but its snapshot of %v was taken with another log, which had the "+
		"later entries: mount the volume of that log, or put its files back; if it is permanently lost, create a new "+
		"cluster from the snapshot with Recover, or from an export with Import: %w", id, base.ID, cause)
}

func holdsFrames(state *codec.LogState) bool {
	for range state.All() {
		return true
	}
	return false
}
