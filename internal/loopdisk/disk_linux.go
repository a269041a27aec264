package loopdisk

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// ext4Shutdown is EXT4_IOC_SHUTDOWN, _IOR('X', 125, __u32). In the mode noLogFlush nothing more
// reaches the disk, not even the open transaction of the journal.
const (
	ext4Shutdown = 0x8004587d
	noLogFlush   = 2
)

// canary is the content of a file that is written just before the power cut and never synced. Its
// name may survive, because a node's own sync writes the journal for all files, but its content
// must not. Each cut uses a new file, because ext4 flushes a file that replaces another one.
var canary = bytes.Repeat([]byte("never synced "), 10_000)

// noCanary lists the errors of a full or broken disk, which can't hold a canary. ext4 returns
// ENOMEM for a block that it can't read.
var noCanary = []error{unix.ENOSPC, unix.EIO, unix.EROFS, unix.ENOMEM}

// Disk is an ext4 or XFS file system in a file, with the directory where it is mounted.
//
// Owner: one goroutine.
type Disk struct {
	File, Dir string
	xfs       bool
	mounted   bool
	cuts      int
}

// create creates an empty image and its mount point.
func create(file, dir string, bytes int64) error {
	f, err := os.OpenFile(file, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(bytes), f.Close(), os.Mkdir(dir, 0o700))
}

// MakeXFS is [Make] for XFS, which needs at least 300 MiB. It shuts down by the same ioctl as ext4.
func MakeXFS(file, dir string, bytes int64) (*Disk, error) {
	if err := create(file, dir, bytes); err != nil {
		return nil, err
	}
	return &Disk{File: file, Dir: dir, xfs: true}, Run("mkfs.xfs", "-q", file)
}

// Make creates an ext4 file system of the given size in a new file, and the directory for it. It
// doesn't mount it.
func Make(file, dir string, bytes int64) (*Disk, error) { return makeExt4(file, dir, bytes) }

func makeExt4(file, dir string, bytes int64, options ...string) (*Disk, error) {
	if err := create(file, dir, bytes); err != nil {
		return nil, err
	}
	// Reserve no blocks for root, or nodes that run as root would find room on a full disk.
	return &Disk{File: file, Dir: dir}, Run("mkfs.ext4", append(options, "-q", "-F", "-m", "0", file)...)
}

// Mount mounts the file system through a loop device that is freed with the mount. ext4's journal
// commits only every five minutes, so that unsynced data isn't on the disk by chance.
func (d *Disk) Mount() error {
	kind, options := "ext4", "loop,commit=300"
	if d.xfs {
		kind, options = "xfs", "loop"
	}
	err := Run("mount", "-t", kind, "-o", options, d.File, d.Dir)
	d.mounted = err == nil
	return err
}

// Unmount unmounts the file system if it is mounted.
func (d *Disk) Unmount() error {
	if !d.mounted {
		return nil
	}
	d.mounted = false
	if err := Unmount(d.Dir); err != nil {
		return err
	}
	// A mount namespace that another process has created meanwhile has a copy of the mount. That
	// keeps the file system alive, and the next mount would get it back as it is, still without
	// power. Removing the mount point detaches all such copies; see mount_namespaces(7).
	return errors.Join(os.Remove(d.Dir), os.Mkdir(d.Dir, 0o700))
}

func (d *Disk) canary() string { return filepath.Join(d.Dir, fmt.Sprint("canary", d.cuts)) }

// Open opens the directory, after checking that the file system in the file is mounted there.
func (d *Disk) Open() (*os.File, error) {
	dir, err := os.Open(d.Dir)
	if err != nil {
		return nil, err
	}
	var here, below unix.Stat_t
	err = errors.Join(unix.Fstat(int(dir.Fd()), &here), unix.Stat(d.File, &below))
	if err == nil && here.Dev == below.Dev {
		err = fmt.Errorf("%s: the disk is not mounted; refusing to use the machine's own file system", d.Dir)
	}
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// Cut cuts the power. Data that was not synced is lost.
func (d *Disk) Cut() error {
	dir, err := d.Open()
	if err != nil {
		return err
	}
	d.cuts++
	if err = os.WriteFile(d.canary(), canary, 0o600); slices.ContainsFunc(noCanary, func(e error) bool { return errors.Is(err, e) }) {
		err = nil
	}
	if err == nil {
		err = shutDown(dir)
	}
	return errors.Join(err, dir.Close())
}

// shutDown stops the file system of a directory.
func shutDown(dir *os.File) error {
	if err := unix.IoctlSetPointerInt(int(dir.Fd()), ext4Shutdown, noLogFlush); err != nil {
		return fmt.Errorf("EXT4_IOC_SHUTDOWN of %s: %w", dir.Name(), err)
	}
	return nil
}

// PowerOn mounts the file system again, as it was on the disk, and checks that the cut removed
// unsynced data. If it didn't, the error is [ErrNothingTaken], and the disk can be used.
func (d *Disk) PowerOn() error {
	if err := d.Unmount(); err != nil {
		return err
	}
	if err := d.Mount(); err != nil {
		return err
	}
	b, err := os.ReadFile(d.canary())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if bytes.Equal(b, canary) {
		err = fmt.Errorf("%s still has all %d bytes of a file that was not synced: %w", d.Dir, len(b), ErrNothingTaken)
	}
	return errors.Join(err, os.Remove(d.canary()))
}
