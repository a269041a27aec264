package space

import (
	"path/filepath"

	"github.com/millrace/millrace/wal/vfs"
)

// Place is a directory on a file system. It is zero for data in memory, and for a log of the
// program's own.
type Place struct {
	FS  vfs.FS
	Dir string
}

// FreeBytes returns the free space on the volume of the directory, or false if that is unknown. It
// asks the operating system, so a node's loop must not call it.
func (p Place) FreeBytes() (free int64, known bool) {
	if p.Dir == "" {
		return 0, false
	}
	free, known = vfs.FreeBytes(p.FS, p.Dir)
	if known {
		return free, true
	}
	// Only the first snapshot creates the directory. One that exists may be a volume without a
	// size, about which its parent says nothing.
	if _, err := p.FS.Stat(p.Dir); err == nil {
		return 0, false
	}
	return vfs.FreeBytes(p.FS, filepath.Dir(p.Dir))
}

// lacks reports whether the volume is known to have less than some free space.
func (p Place) lacks(bytes int64) bool {
	free, known := p.FreeBytes()
	return known && free < bytes
}

const (
	// sharedSlack is by how much the free space of two directories on one volume may differ, since
	// others write and delete meanwhile.
	sharedSlack = 1 << 20
	// sharedTries is how often they are compared, since one large file may exceed that slack.
	sharedTries = 3
)

// sharesSpace reports whether deleting files here may help a full volume. It compares the free
// space, because device numbers don't tell: the datasets of ZFS and the subvolumes of btrfs have
// different ones, and share their space.
func (p Place) sharesSpace(full Place) bool {
	if p.Dir == full.Dir {
		return true
	}
	for range sharedTries {
		before, fullKnown := full.FreeBytes()
		here, known := p.FreeBytes()
		after, _ := full.FreeBytes()
		alike := here >= min(before, after)-sharedSlack && here <= max(before, after)+sharedSlack
		if alike || !known || !fullKnown {
			return true
		}
	}
	return false
}

// files returns the paths of the directory's entries whose names match.
func (p Place) files(match func(name string) bool) (paths []string) {
	if p.Dir == "" {
		return nil
	}
	names, _ := p.FS.ReadDir(p.Dir) // it may not exist yet
	for _, name := range names {
		if match(name) {
			paths = append(paths, filepath.Join(p.Dir, name))
		}
	}
	return paths
}
