package space

import (
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace/millrace/engine/internal/repair"
	"github.com/millrace/millrace/internal/datadir"
)

// Order frees space for the log and the snapshots of a node or a host. Its fields don't change, and
// any goroutine may use it.
type Order struct {
	// Log is the folder of the log's segments, and Snapshots the folder that holds one for each
	// group.
	Log, Snapshots Place
	// Data is the data directory, which has the log's small files.
	Data Place
	// LogWriteBytes is the most space that one write of the log needs.
	LogWriteBytes int64
	// Roots are the directories in which a repair sets data aside.
	Roots []Place
	// FreeSpares deletes the log's spare files, and reports whether there were any.
	FreeSpares func() bool
	// Groups are the open groups.
	Groups []Group
	// Starting are the groups that have yet to pick a snapshot to start from. Only such a group can
	// free its temporary files, but it gives up no snapshot, so it also counts as closed.
	Starting []Group
	// Closed describes all other groups. If it is nil, their files stay.
	Closed *Closed
	// PurgeKept purges all entries that snapshots contain, waits for their space, and reports
	// whether there were any.
	PurgeKept func() bool
	Logger    *slog.Logger
}

// Group has the snapshots of one group. Each method that returns a bool frees some space and
// reports whether it did.
type Group interface {
	// FreeDeleted frees the space of deleted snapshots at once.
	FreeDeleted() bool
	// DeleteUnreachable deletes a snapshot that ends before the log begins.
	DeleteUnreachable() bool
	// DeleteOlder deletes a snapshot other than the one that the node would start from.
	DeleteOlder() bool
	// GiveWay gives up the snapshots that are being written or received.
	GiveWay() bool
	// Folder returns the folder of the snapshots, "" if there is none on a disk.
	Folder() string
}

// smallFileBytes is the free space below which a volume counts as full even for small files.
const smallFileBytes = 1 << 20

// ForLog frees space after a write of the log has failed, and returns false if nothing is left. The
// log also writes small files in the data directory, which may be on another volume than its
// segments.
func (o *Order) ForLog() bool {
	dataFull := o.Data.lacks(smallFileBytes) && !o.Data.sharesSpace(o.Log)
	if !dataFull {
		return o.freeAll(o.Log)
	}
	return o.freeAll(o.Data) || (o.Log.lacks(o.LogWriteBytes) && o.freeAll(o.Log))
}

// ForOpen frees space after a start or a repair has failed, and returns false if nothing is left.
// Any write may have failed, also one of the state machine, so it touches only volumes that it
// finds full.
func (o *Order) ForOpen() bool {
	return (o.Data.lacks(smallFileBytes) && o.freeAll(o.Data)) ||
		(o.Snapshots.lacks(smallFileBytes) && o.freeAll(o.Snapshots)) ||
		(o.Log.lacks(o.LogWriteBytes) && o.freeAll(o.Log))
}

// ForSnapshot frees space for a snapshot, and returns false if nothing is left. It may wait for the
// log.
func (o *Order) ForSnapshot() bool {
	return o.freeUnneeded(o.Snapshots, o.groups()) || (o.Log.sharesSpace(o.Snapshots) && o.PurgeKept())
}

// freeAll is [Order.freeUnneeded], and finally gives up unfinished snapshots.
func (o *Order) freeAll(full Place) bool {
	groups := o.snapshotsWith(full)
	return o.freeUnneeded(full, groups) || slices.ContainsFunc(groups, Group.GiveWay)
}

// DeleteLogTemp implements FreeSpares for a log that is not open. It deletes one of the temporary
// files that opening the log would.
func (o *Order) DeleteLogTemp() bool {
	return slices.ContainsFunc(o.Log.files(datadir.IsLogTemp), func(path string) bool { return o.Log.FS.Remove(path) == nil })
}

// freeUnneeded takes the first step that frees something on a full volume without a write. groups
// have their snapshots there.
func (o *Order) freeUnneeded(full Place, groups []Group) bool {
	return (o.Log.sharesSpace(full) && o.FreeSpares()) ||
		slices.ContainsFunc(groups, Group.FreeDeleted) ||
		slices.ContainsFunc(groups, Group.DeleteUnreachable) ||
		o.deleteRepaired(full) ||
		o.deleteBroken(full, groups) ||
		slices.ContainsFunc(groups, Group.DeleteOlder)
}

// snapshotsWith returns the groups if their snapshots share the space of a full volume.
func (o *Order) snapshotsWith(full Place) []Group {
	if !o.Snapshots.sharesSpace(full) {
		return nil
	}
	return o.groups()
}

// deleteRepaired deletes the oldest folder that a repair has left on a full volume.
func (o *Order) deleteRepaired(full Place) bool {
	for _, root := range o.Roots {
		folders, err := repair.List(root.FS, root.Dir)
		if err != nil {
			o.Logger.Warn("the data that a repair has set aside could not be listed", "dir", root.Dir, "error", err)
		}
		for _, f := range folders {
			if (Place{root.FS, f.Path}).sharesSpace(full) && o.deleted(f.Path, repair.Delete(root.FS, f)) {
				return true
			}
		}
	}
	return false
}

// deleteBroken deletes a copy of a torn write, or a damaged snapshot.
func (o *Order) deleteBroken(full Place, groups []Group) bool {
	if o.Log.sharesSpace(full) && o.deleteBrokenIn(o.Log, datadir.IsLogFile) {
		return true
	}
	return slices.ContainsFunc(groups, func(g Group) bool {
		return o.deleteBrokenIn(Place{o.Snapshots.FS, g.Folder()}, datadir.IsSnapshot)
	})
}

func (o *Order) deleteBrokenIn(p Place, isOurs func(name string) bool) bool {
	isBroken := func(name string) bool { return isOurs(name) && strings.HasSuffix(name, ".broken") }
	return slices.ContainsFunc(p.files(isBroken), func(path string) bool { return o.deleted(path, p.FS.Remove(path)) })
}

// deleted logs the deletion of data that was set aside, and reports whether it succeeded.
func (o *Order) deleted(path string, err error) bool {
	if err != nil {
		o.Logger.Warn("disk is full, and damaged data that was set aside could not be deleted", "file", path, "error", err)
		return false
	}
	o.Logger.Warn("disk is full, so damaged data that was set aside is deleted", "file", path)
	return true
}
