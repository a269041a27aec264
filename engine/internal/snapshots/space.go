package snapshots

import (
	"github.com/millrace/millrace/codec"
)

// The methods that implement [space.Group] may be called from any goroutine.

// publishNeeded tells other goroutines which snapshots the node still needs.
func (g *Group) publishNeeded() {
	purged, newest := uint64(g.member.Status().Purged.Index), uint64(g.newest.Base.ID.Index)
	if g.purged.Load() != purged || g.startsFrom.Load() != newest {
		g.purged.Store(purged)
		g.startsFrom.Store(newest)
	}
}

// Folder implements [space.Group].
func (g *Group) Folder() string { return g.cfg.dir() }

// hasFiles reports whether the group has snapshots that take up space on a disk.
func (g *Group) hasFiles() bool { return g.store != nil && g.cfg.Dir != "" }

// FreeDeleted implements [space.Group].
func (g *Group) FreeDeleted() bool { return g.hasFiles() && g.store.FreeDeleted() }

// DeleteUnreachable implements [space.Group].
func (g *Group) DeleteUnreachable() bool { return g.deleteBefore(codec.Index(g.purged.Load())) }

// DeleteOlder implements [space.Group].
func (g *Group) DeleteOlder() bool { return g.deleteBefore(codec.Index(g.startsFrom.Load())) }

func (g *Group) deleteBefore(index codec.Index) bool {
	if !g.hasFiles() {
		return false
	}
	info, deleted := g.store.DeleteBefore(index)
	if deleted {
		g.log.Warn("disk is full, so an older snapshot is deleted", "snapshot", info.Base.ID, "bytes", info.Size)
	}
	return deleted
}

// GiveWay implements [space.Group].
func (g *Group) GiveWay() bool { return g.hasFiles() && g.store.GiveWay() }

// KeptUpTo returns the last entry that the log keeps although a snapshot contains it, 0 for none.
// It may be called from any goroutine.
func (g *Group) KeptUpTo() codec.Index {
	if newest := g.startsFrom.Load(); newest > g.purged.Load() {
		return codec.Index(newest)
	}
	return 0
}

// MakeRoom frees space for another snapshot like the newest one, and tells done whether there is
// enough. It is called in a round. done must not block.
func (g *Group) MakeRoom(done func(enough bool)) {
	if !g.hasFiles() {
		done(true)
		return
	}
	size := g.newest.Size
	g.env.Run(func() { done(g.store.MakeRoom(size)) })
}
