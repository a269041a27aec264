package storage

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/repair"
	"github.com/millrace/millrace/wal"
)

// A node whose log is damaged or lost can't go on under its ID. If it has found its cluster by
// itself, it can do so again: it sets its data aside, and joins under a new ID. Before that, each
// of its groups must show that it goes on without this node, whose disk may still be of use. This
// file decides that, and package repair moves the files. Damaged snapshots need no repair, since
// the leader sends another.

// Repair is a repair that was finished at this start.
type Repair struct {
	Cause error
	// Dir has the old data, unless a full disk needed its space. It is "" if there was none.
	Dir    string
	groups []codec.GroupID // in ascending order
}

// Had reports whether the node was a member of a group before the repair. r may be nil.
func (r *Repair) Had(group codec.GroupID) bool {
	if r == nil {
		return false
	}
	_, found := slices.BinarySearch(r.groups, group)
	return found
}

// lostLog returns an error if the directories have files of a log that is gone.
func lostLog(files repair.Node) error {
	// If a directory can't be read, opening the node reports that.
	orphan, _ := files.Orphan()
	if orphan == "" {
		return nil
	}
	return fmt.Errorf("%s has no log, but %s belongs to one; mount the volume of that log, or delete the snapshots "+
		"and the rest of the node's data if it is permanently lost: %w", files.Dir, orphan, wal.ErrNoLog)
}

// repair locks the directories and repairs them. damage is nil if the log was not opened. The
// result is nil if another process has done the work meanwhile.
func (c *Config) repair(files repair.Node, damage error) (_ *Repair, err error) {
	unlock, err := files.Lock()
	if err != nil {
		return nil, errors.Join(damage, err)
	}
	defer func() { err = errors.Join(err, unlock()) }()

	// Start has looked without the lock. Another process may have begun or finished a repair since.
	var cause error
	if !files.Begun() {
		cause = damage
		if cause == nil {
			cause = lostLog(files)
		}
		if cause == nil {
			return nil, nil
		}
		err = c.beginRepair(files, repair.Reason{Cause: cause.Error(), LogLost: damage == nil})
		if err != nil {
			return nil, fmt.Errorf("%w; the node can't rejoin the cluster: %w", cause, err)
		}
	}
	result, err := files.Finish()
	if err != nil {
		return nil, fmt.Errorf("the repair of %s is not finished, and continues at the next start: %w", files.Dir, err)
	}
	if cause == nil {
		cause = earlierCause(result.Reason)
	}
	c.WAL.Logger.Error("the log is damaged, so this node joins the cluster again under a new ID; "+
		`delete the old data once you don't need it; check the disk, and see "Self-repair" in docs/operations.md`,
		"dir", strings.Join(result.Folders, ", "), "error", cause)
	done := &Repair{Cause: cause, groups: result.Groups}
	if len(result.Folders) > 0 {
		done.Dir = result.Folders[0]
	}
	return done, nil
}

// earlierCause is the cause of a repair that an earlier process began.
type earlierCause repair.Reason

func (c earlierCause) Error() string { return c.Cause }

func (c earlierCause) Unwrap() error {
	if c.LogLost {
		return wal.ErrNoLog
	}
	return codec.ErrCorrupt
}

// beginRepair decides the repair, or returns why the node must keep its data.
func (c *Config) beginRepair(files repair.Node, why repair.Reason) error {
	data, err := files.Read()
	if err != nil {
		return err
	}
	why.Groups = data.Groups()
	if c.OnlyGroup != 0 {
		if slices.ContainsFunc(why.Groups, func(group codec.GroupID) bool { return group != c.OnlyGroup }) {
			return fmt.Errorf("its files belong to groups %v, which need OpenHost", why.Groups)
		}
		why.Groups = []codec.GroupID{c.OnlyGroup}
	}
	if err := data.CheckManual(); err != nil {
		return err
	}
	// The interval and the list of groups protect only a log that still exists.
	if !why.LogLost {
		if err := c.checkGivingUpLog(files, data); err != nil {
			return err
		}
	}
	// Snapshots of another cluster mean a wrong SnapshotDir, whose files must not be moved.
	if _, err := c.newestSnapshots(data.SnapshotGroups()); err != nil {
		return err
	}
	// The network comes last, since it takes longest and its answer gets stale.
	if err := c.AwaitLeaders(why.Groups); err != nil {
		return err
	}
	return files.Begin(c.Now(), why)
}

// checkGivingUpLog returns an error if a log that still exists must stay.
func (c *Config) checkGivingUpLog(files repair.Node, data repair.Data) error {
	if err := files.CheckInterval(c.Now()); err != nil {
		return err
	}
	if c.OnlyGroup != 0 {
		return nil
	}
	// A damaged log can't name its groups. Without a complete list, one of them could lose the last
	// copy of an entry without having been asked.
	return data.CheckListed()
}
