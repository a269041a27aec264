package engine_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing/synctest"

	"github.com/millrace/millrace/wal/vfs"
)

// listingDisk is a disk in memory that can be full, and lists its operations.
//
// Owner: none; mu guards the fields, and makes the order of the list that of the operations.
type listingDisk struct {
	*vfs.Mem
	folders *vfs.Mem // has a file for each folder that is locked, since [vfs.Mem] locks only files
	mu      sync.Mutex
	caller  string // the goroutine in [listingDisk.watch]; "" if there is none
	ops     []fileOp
	ballast string              // the disk is full until this file is removed; "" if it has room
	seen    map[string][]string // the random names of each kind, in the order of their first use
}

type fileOp struct {
	text     string
	byCaller bool
}

func newListingDisk() *listingDisk {
	return &listingDisk{Mem: vfs.NewMem(), folders: vfs.NewMem(), seen: map[string][]string{}}
}

func goroutineID() string {
	var b [64]byte
	return strings.Fields(string(b[:runtime.Stack(b[:], false)]))[1]
}

// watch returns the operations from the beginning of a call until all goroutines rest after it.
func (d *listingDisk) watch(call func() error) ([]fileOp, error) {
	synctest.Wait()
	d.mu.Lock()
	d.caller, d.ops = goroutineID(), nil
	d.mu.Unlock()
	err := call()
	synctest.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.caller = ""
	return d.ops, err
}

// fillUntilRemoved makes the disk refuse all writes and new names until a file is removed.
func (d *listingDisk) fillUntilRemoved(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ballast = name
}

// randomNames are the parts of names that differ between runs. They are numbered instead, so that
// a list still tells an older snapshot from a newer one.
var randomNames = map[string]*regexp.Regexp{
	"snapshot": regexp.MustCompile(`(\d{20}-){3}[0-9a-f]{16}\b`),
	"log":      regexp.MustCompile(`\b[0-9a-f]{32}\b`),
	"time":     regexp.MustCompile(`\d{8}T\d{6}Z`),
}

func (d *listingDisk) withoutRandomNames(text string) string {
	for kind, pattern := range randomNames {
		text = pattern.ReplaceAllStringFunc(text, func(name string) string {
			if !slices.Contains(d.seen[kind], name) {
				d.seen[kind] = append(d.seen[kind], name)
			}
			return fmt.Sprintf("<%s %d>", kind, slices.Index(d.seen[kind], name)+1)
		})
	}
	return text
}

// do runs an operation and lists it with its outcome.
func (d *listingDisk) do(verb, name string, run func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := run()
	text := d.withoutRandomNames(verb + " " + name)
	if d.caller == "" || strings.Contains(name, "/spare-") {
		return err
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		text += ": missing"
	case errors.Is(err, syscall.ENOSPC):
		text += ": disk full"
	case err != nil:
		text += ": failed"
	}
	op := fileOp{text, goroutineID() == d.caller}
	// The number of writes in a row depends only on the sizes of buffers.
	if verb == "write" {
		for _, last := range slices.Backward(d.ops) {
			if last == op {
				return err
			}
			if last.byCaller == op.byCaller {
				break
			}
		}
	}
	d.ops = append(d.ops, op)
	return err
}

// checkRoom returns the error of a full disk. The caller holds mu.
func (d *listingDisk) checkRoom(name string) error {
	if d.ballast == "" {
		return nil
	}
	return &fs.PathError{Op: "write", Path: name, Err: syscall.ENOSPC}
}

// checkRoomFor is checkRoom for an operation that needs room only if the name is new.
func (d *listingDisk) checkRoomFor(name string) error {
	if _, err := d.Mem.Stat(name); err == nil {
		return nil
	}
	return d.checkRoom(name)
}

func (d *listingDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	verb := "open"
	switch {
	case flag&os.O_CREATE != 0:
		verb = "create"
	case flag&(os.O_WRONLY|os.O_RDWR) != 0:
		verb = "open-to-write"
	}
	f := &listedFile{disk: d, name: name}
	err := d.do(verb, name, func() (err error) {
		if verb == "create" {
			err = d.checkRoomFor(name)
		}
		if err == nil {
			f.File, err = d.Mem.OpenFile(name, flag, perm)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (d *listingDisk) ReadDir(name string) (names []string, err error) {
	// The log's goroutines create files as soon as it is open. Let them finish, or what the
	// caller finds, and does next, would depend on who is faster.
	d.mu.Lock()
	byCaller := d.caller == goroutineID()
	d.mu.Unlock()
	if byCaller {
		synctest.Wait()
	}
	err = d.do("list", name, func() error {
		names, err = d.Mem.ReadDir(name)
		return err
	})
	return names, err
}

func (d *listingDisk) Stat(name string) (info vfs.Info, err error) {
	err = d.do("stat", name, func() error {
		info, err = d.Mem.Stat(name)
		return err
	})
	return info, err
}

func (d *listingDisk) FreeBytes(dir string) (free int64, err error) {
	err = d.do("free-bytes", dir, func() error {
		if d.ballast == "" {
			free = 1 << 40
		}
		_, err := d.Mem.Stat(dir)
		return err
	})
	return free, err
}

func (d *listingDisk) Mkdir(name string, perm fs.FileMode) error {
	return d.do("mkdir", name, func() error {
		if err := d.checkRoomFor(name); err != nil {
			return err
		}
		return d.Mem.Mkdir(name, perm)
	})
}

func (d *listingDisk) Remove(name string) error {
	return d.do("remove", name, func() error {
		if name == d.ballast {
			d.ballast = ""
		}
		return d.Mem.Remove(name)
	})
}

func (d *listingDisk) Rename(from, to string) error {
	return d.do("rename", from+" "+to, func() error { return d.Mem.Rename(from, to) })
}

func (d *listingDisk) SyncDir(name string) error {
	return d.do("sync-dir", name, func() error { return d.Mem.SyncDir(name) })
}

func (d *listingDisk) Lock(name string, perm fs.FileMode) (io.Closer, error) {
	l := &listedLock{disk: d, name: name}
	err := d.do("lock", name, func() (err error) {
		if info, _ := d.Mem.Stat(name); info.Dir {
			l.held, err = d.folders.Lock("/"+url.PathEscape(name), perm)
			return err
		}
		l.held, err = d.Mem.Lock(name, perm)
		return err
	})
	if err != nil {
		return nil, err
	}
	return l, nil
}

type listedLock struct {
	held io.Closer
	disk *listingDisk
	name string
}

func (l *listedLock) Close() error { return l.disk.do("unlock", l.name, l.held.Close) }

type listedFile struct {
	vfs.File
	disk *listingDisk
	name string
}

func (f *listedFile) WriteAt(b []byte, offset int64) (n int, err error) {
	err = f.disk.do("write", f.name, func() error {
		if err = f.disk.checkRoom(f.name); err == nil {
			n, err = f.File.WriteAt(b, offset)
		}
		return err
	})
	return n, err
}

func (f *listedFile) Truncate(size int64) error {
	return f.disk.do("truncate", f.name, func() error { return f.File.Truncate(size) })
}

func (f *listedFile) Sync() error { return f.disk.do("sync", f.name, f.File.Sync) }
