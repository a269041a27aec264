package engine

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/engine/internal/repair"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
)

// Snapshots belong to the log with which they were taken or received. This file keeps a node from
// starting with those of another log, as after a start at which the data volume was not mounted.

var errOtherLog = errors.New("the snapshots were taken with another log")

// checkClaim returns an error that wraps errOtherLog if another log has claimed [Config].SnapshotDir,
// and has left a snapshot there that can't be this node's. Otherwise it takes the claim over.
func (p *repairer) checkClaim(files repair.Node) (err error) {
	_, takesSnapshots := p.sm.(pipeline.Snapshotter)
	if files.SnapshotDir == "" || !(p.host || takesSnapshots) {
		return nil
	}
	owner, err := wal.ReadOwner(files.FS, files.Dir)
	ours := err == nil && owner.ClusterID == p.cfg.ClusterID && (p.cfg.NodeID == 0 || p.cfg.NodeID == owner.Node)
	if !ours { // opening the log creates it, or says what is wrong
		return nil
	}
	claim := files.OtherClaim(owner.Incarnation)
	if claim == "" {
		return nil
	}
	cfg, err := p.checkedConfig()
	if err != nil {
		return err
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
	bases, err := cfg.newestSnapshots(data.SnapshotGroups())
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
	cfg.claimSnapshots(owner.Incarnation)
	return nil
}

// claimSnapshots records that [Config].SnapshotDir, which the caller has locked, belongs to a log. A
// node must open on a full disk, so a failure is only logged.
func (c *Config) claimSnapshots(log codec.Incarnation) {
	if c.SnapshotDir == "" || !c.hasLogFiles() {
		return
	}
	err := c.nodeFiles().Claim(log)
	if err != nil {
		c.logger(ComponentSnapshots).Warn("the directory of the snapshots could not be marked as this log's; "+
			"the next start tries again", "dir", c.SnapshotDir, "error", err)
	}
}

// claimForHost is [Config.claimSnapshots] before any group is open. An empty log must not claim the
// snapshots that it finds.
func (c *Config) claimForHost(log pipeline.Log) {
	if c.SnapshotDir == "" || !c.hasLogFiles() {
		return
	}
	logged, _ := host.Groups(log)
	if len(logged) == 0 {
		data, err := c.nodeFiles().Read()
		if err != nil || len(data.SnapshotGroups()) > 0 {
			return
		}
	}
	c.claimSnapshots(log.Incarnation())
}

// newestSnapshots describes the newest snapshot of each group that has one. It returns an error for
// snapshots of another cluster or a newer version, as when SnapshotDir names the wrong directory.
func (c *Config) newestSnapshots(groups []GroupID) (bases []codec.LogBase, err error) {
	fsys, dir := c.snapshotPlace()
	for _, group := range groups {
		store, err := snapshot.Open(snapshot.Config{
			FS: fsys, Dir: filepath.Join(dir, fmt.Sprint(group)), Cluster: c.ClusterID, Group: group,
			SettledLater: true, // so that it deletes no snapshot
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

// foreignSnapshot returns nil if a snapshot's membership may include a node with this log, or if the
// snapshot is that of an [Import], which no leader has proposed.
func foreignSnapshot(base *codec.LogBase, id NodeID, log codec.Incarnation) error {
	member, isMember := base.Membership.Membership.Node(id)
	switch {
	case base.ID.Leader.Term == 0:
		return nil
	case !isMember:
		return wal.ErrNoLog
	case member.Incarnation.IsZero() || member.Incarnation == log:
		return nil
	}
	return &IncarnationError{Node: id, Seen: member.Incarnation, Got: log}
}

// checkSnapshotsBelong rejects a node with an empty log and snapshots that were taken with another log,
// under any node ID, as when a volume is not mounted. As the only voter it would lead at once, without
// the acknowledged writes since the snapshot. Under a new ID it would take itself for removed. It could
// also bring the state of an old cluster into a new one with the same name.
//
// A log of the program's own, such as one in memory, may begin anew each time.
func (l *loop) checkSnapshotsBelong(state *codec.LogState) error {
	id, base := l.cfg.NodeID, &state.Snapshot
	emptyLog := l.cfg.Dir != "" && state.Vote.IsZero() && state.Base.ID.IsZero() && !holdsFrames(state)
	cause := foreignSnapshot(base, id, l.raft.log.Incarnation())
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
