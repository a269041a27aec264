package loopdisk

import (
	"errors"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Format is [Make] or [MakeXFS].
type Format func(file, dir string, bytes int64) (*Disk, error)

// Cached is a file system on a disk with a volatile write cache. A power cut also loses data that
// the file system has written to the device, unless it has flushed the device since.
//
// Its image lies on another [Disk], the medium. A loop device writes to the page cache of its
// image, and syncs the image when it is flushed. So that page cache is the disk's cache, and
// cutting the power of the medium empties it.
//
// Owner: one goroutine.
type Cached struct {
	// Dir is where the file system is mounted.
	Dir    string
	disk   *Disk
	medium *Disk
}

// MakeCached creates a file system and its directory, on a mounted medium that has room for it. It
// doesn't mount it.
func MakeCached(format Format, medium *Disk, dir string, bytes int64) (*Cached, error) {
	disk, err := format(filepath.Join(medium.Dir, "cached.img"), dir, bytes)
	if err != nil {
		return nil, err
	}
	top, err := medium.Open()
	if err != nil {
		return nil, err
	}
	return &Cached{Dir: dir, disk: disk, medium: medium}, errors.Join(unix.Syncfs(int(top.Fd())), top.Close())
}

// Mount mounts the file system.
func (c *Cached) Mount() error { return c.disk.Mount() }

// Unmount unmounts the file system if it is mounted, but not the medium.
func (c *Cached) Unmount() error { return c.disk.Unmount() }

// Cut cuts the power. Data that was not synced, or not flushed, is lost.
func (c *Cached) Cut() (err error) {
	dir, err := c.disk.Open()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()

	// The medium goes first, so that the file system can't flush anything as it shuts down.
	if err := c.medium.Cut(); err != nil {
		return err
	}
	return shutDown(dir)
}

// PowerOn mounts the file system again, as it was on the medium. As with [Disk.PowerOn], the disk
// can be used after [ErrNothingTaken].
func (c *Cached) PowerOn() error {
	if err := c.disk.Unmount(); err != nil {
		return err
	}
	err := c.medium.PowerOn()
	if err != nil && !errors.Is(err, ErrNothingTaken) {
		return err
	}
	if failed := c.disk.Mount(); failed != nil {
		return failed
	}
	return err
}
