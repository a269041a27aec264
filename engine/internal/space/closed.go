package space

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal/snapshot"
)

// Closed describes the groups that have a folder of snapshots but are not open. Such a group may be
// opened at any moment.
type Closed struct {
	// Cluster is the ID that their snapshots must have.
	Cluster string
	// Base returns the last entry that a group has durably purged, or 0 if that is unknown.
	Base func(codec.GroupID) codec.Index
	// WhileClosed calls free and returns its result, and keeps the group from being opened
	// meanwhile. It returns false if the group is open or is being opened.
	WhileClosed func(id codec.GroupID, free func() bool) bool
}

// groups returns the open and the starting groups, and then a closed one for each folder that is
// not an open group's.
func (o *Order) groups() []Group {
	if o.Closed == nil || o.Snapshots.Dir == "" {
		return slices.Concat(o.Groups, o.Starting)
	}
	open := map[string]bool{}
	for _, g := range o.Groups {
		open[g.Folder()] = true
	}
	all := slices.Concat(o.Groups, o.Starting)
	names, _ := o.Snapshots.FS.ReadDir(o.Snapshots.Dir) // only the first snapshot creates the folder
	for _, name := range names {
		id, err := strconv.ParseUint(name, 10, 64)
		folder := filepath.Join(o.Snapshots.Dir, name)
		if err == nil && datadir.IsGroupFolder(name) && !open[folder] {
			all = append(all, closedGroup{o, codec.GroupID(id), folder})
		}
	}
	return all
}

// closedGroup implements [Group] with the files of a group that is not open.
type closedGroup struct {
	order  *Order
	id     codec.GroupID
	folder string
}

func (g closedGroup) Folder() string { return g.folder }

// FreeDeleted deletes a temporary file that a crash has left, as opening the group would.
func (g closedGroup) FreeDeleted() bool {
	return g.deleteFile(func(name string) bool { return datadir.IsSnapshotFile(name) && !datadir.IsSnapshot(name) })
}

// GiveWay deletes a snapshot that was received in part.
func (g closedGroup) GiveWay() bool {
	return g.deleteFile(func(name string) bool { return datadir.IsSnapshot(name) && strings.HasSuffix(name, ".part") })
}

// deleteFile deletes a file of a kind that an open group would be writing.
func (g closedGroup) deleteFile(match func(name string) bool) bool {
	folder := Place{g.order.Snapshots.FS, g.folder}
	return slices.ContainsFunc(folder.files(match), func(path string) bool {
		return g.order.Closed.WhileClosed(g.id, func() bool { return folder.FS.Remove(path) == nil })
	})
}

func (g closedGroup) DeleteUnreachable() bool {
	return g.deleted(snapshot.DeleteUnreachable(g.store(), g.order.Closed.Base(g.id)))
}

func (g closedGroup) DeleteOlder() bool { return g.deleted(snapshot.DeleteOlder(g.store())) }

func (g closedGroup) store() snapshot.Config {
	o := g.order
	return snapshot.Config{FS: o.Snapshots.FS, Dir: g.folder, Cluster: o.Closed.Cluster, Group: g.id, Logger: o.Logger}
}

// deleted logs the deletion of a snapshot, if there was one, and returns ok.
func (g closedGroup) deleted(info snapshot.Info, ok bool) bool {
	if ok {
		g.order.Logger.Warn("disk is full, so an older snapshot is deleted",
			"dir", g.folder, "snapshot", info.Base.ID, "bytes", info.Size)
	}
	return ok
}
