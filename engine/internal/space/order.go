package space

import (
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/engine/internal/repair"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal/vfs"
)

// Order frees space for the log and the snapshots of a node or a host. Its fields don't change, and any goroutine may use it.
type Order struct {
	// Log is the folder of the log's segments, and Snapshots the folder that holds one for each group.
	Log, Snapshots Place
	// Roots are the directories in which a repair sets data aside.
	Roots []Place
	// FreeSpares deletes the log's spare files, and reports whether there were any.
	FreeSpares func() bool
	// Groups are the open groups.
	Groups []Group
	// PurgeKept purges all entries that snapshots contain, waits for their space, and reports whether there were any.
	PurgeKept func() bool
	Logger    *slog.Logger
}

// Group has the snapshots of one group. Each method that returns a bool frees some space and reports whether it did.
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

// ForLog frees space after a write of the log has failed, and returns false if nothing is left.
func (o *Order) ForLog() bool {
	snapshots := o.snapshotsWith(o.Log)
	return o.freeUnneeded(o.Log, snapshots) || slices.ContainsFunc(snapshots, Group.GiveWay)
}

// ForSnapshot frees space for a snapshot, and returns false if nothing is left. It may wait for the log.
func (o *Order) ForSnapshot() bool {
	return o.freeUnneeded(o.Snapshots, o.Groups) || (o.Log.sharesSpace(o.Snapshots) && o.PurgeKept())
}

// freeUnneeded takes the first step that frees something on a full volume without a write. groups have their snapshots there.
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
	return o.Groups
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
	if p.Dir == "" {
		return false
	}
	names, _ := p.FS.ReadDir(p.Dir) // only the first snapshot creates its folder
	return slices.ContainsFunc(names, func(name string) bool {
		path := filepath.Join(p.Dir, name)
		return isOurs(name) && strings.HasSuffix(name, ".broken") && o.deleted(path, p.FS.Remove(path))
	})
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

// Place is a directory on a file system. It is zero if that is unknown.
type Place struct {
	FS  vfs.FS
	Dir string
}

// FreeBytes returns the free space on the volume of the directory, or false if that is unknown. It asks the operating system, so
// a node's loop must not call it.
func (p Place) FreeBytes() (free int64, known bool) {
	if p.Dir == "" {
		return 0, false
	}
	free, known = vfs.FreeBytes(p.FS, p.Dir)
	if !known { // only the first snapshot creates the directory
		return vfs.FreeBytes(p.FS, filepath.Dir(p.Dir))
	}
	return free, true
}

// sharedSlack is by how much the free space of two directories on one volume may differ, since others write meanwhile.
const sharedSlack = 1 << 20

// sharesSpace reports whether deleting files here may help a full volume. It compares the free space, because device numbers don't
// tell: the datasets of ZFS and the subvolumes of btrfs have different ones, and share their space.
func (p Place) sharesSpace(full Place) bool {
	if p.Dir == full.Dir {
		return true
	}
	before, fullKnown := full.FreeBytes()
	here, known := p.FreeBytes()
	after, _ := full.FreeBytes()
	return !known || !fullKnown || here <= max(before, after)+sharedSlack
}
