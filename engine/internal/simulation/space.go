package simulation

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/storage"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// Disks that another program fills for a while. Unlike with [ClassNoSpace], the free space is known
// then, and deleting files helps.

// fill leaves a few kilobytes free at most, until some time.
func (d *disk) fill(r *rand.Rand, until int64) {
	d.filled, d.capacity = until, d.used()+int64(logUniform(r, 1, 16<<10))
}

// overfill may let the other program take more of a filled disk before a start, which would
// otherwise live on the log's reserve.
func (d *disk) overfill() {
	if r := d.s.faults.rolls[ClassFill]; d.isFilled() && r.IntN(2) == 0 {
		d.capacity = d.used() - int64(logUniform(r, 32<<10, 128<<10))
	}
}

func (d *disk) isFilled() bool { return d.s.now < d.filled }

func (d *disk) used() (bytes int64) {
	walk(d.mem, ".", func(_ string, size int64) { bytes += size })
	return bytes
}

// fill fills the disk of the given node, or often that of one with data that was set aside. Half of
// the time a snapshot is due just then, and about as much is missing as files can give, so that
// only a purge may help.
func (f *faults) fill(r *rand.Rand, n *node, until int64) {
	if i := slices.IndexFunc(f.s.nodes, func(o *node) bool { return o.repaired && o.up }); i >= 0 && r.IntN(2) == 0 {
		n = f.s.nodes[i]
	}
	n.disk.fill(r, until)
	if n.up && !n.witness && r.IntN(2) == 0 {
		newest, _ := n.snaps.Store().Newest()
		n.disk.capacity = int64(logUniform(r, 200, 2000)) + newest.Size
		walk(n.disk.mem, ".", func(name string, size int64) {
			if !isSpare(name) && !isDamagedData(name) && !strings.HasPrefix(name, n.snaps.folder()+"/") {
				n.disk.capacity += size
			}
		})
		n.snaps.Ask(false, func(snapshot.Info, error) {})
		n.wake()
	}
}

// take returns an error if a filled disk has no room for the given number of additional bytes.
func (d *disk) take(op, name string, bytes int64) error {
	if bytes <= 0 || d.used()+bytes <= d.capacity {
		return nil
	}
	d.refused++
	d.s.faults.count(ClassFill)
	return &fs.PathError{Op: op, Path: name, Err: errFilled{}}
}

// errFilled is the error of a filled disk.
type errFilled struct{}

func (errFilled) Error() string { return "the disk is filled" }

func (errFilled) Unwrap() error { return syscall.ENOSPC }

// limited is a disk's file system with its capacity.
type limited struct {
	*vfstest.Fault
	d *disk
}

// FreeBytes is used by [vfs.FreeBytes].
func (l limited) FreeBytes(dir string) (int64, error) {
	if !l.d.isFilled() {
		return l.Fault.FreeBytes(dir)
	}
	return max(l.d.capacity-l.d.used(), 0), nil
}

// OpenFile implements [vfs.FS].
func (l limited) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if l.d.isFilled() && flag&os.O_CREATE != 0 && !l.d.has(place{name: name}) {
		if err := l.d.take("create", name, 1); err != nil {
			return nil, err
		}
	}
	f, err := l.Fault.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return &limitedFile{f, l.d, name}, nil
}

type limitedFile struct {
	vfs.File
	d    *disk
	name string
}

// WriteAt implements [vfs.File].
func (f *limitedFile) WriteAt(p []byte, at int64) (int, error) {
	if f.d.isFilled() {
		size, err := f.Size()
		if err == nil {
			err = f.d.take("write", f.name, at+int64(len(p))-size)
		}
		if err != nil {
			return 0, err
		}
	}
	return f.File.WriteAt(p, at)
}

// SyncRange passes on the sync of a direct write. Without it, that would sync the whole file, and
// hide a missing sync of earlier writes.
func (f *limitedFile) SyncRange(offset, bytes int64) error {
	return f.File.(interface{ SyncRange(int64, int64) error }).SyncRange(offset, bytes)
}

// find returns a file that matches and takes up space, or "".
func (d *disk) find(match func(name string) bool) (found string) {
	walk(d.mem, ".", func(name string, size int64) {
		if size > 0 && match(name) {
			found = name
		}
	})
	return found
}

func isSpare(name string) bool { return strings.HasPrefix(name, segmentFolder+"/spare") }

// isDamagedData reports whether a file is kept only for inspection.
func isDamagedData(name string) bool { return isSetAside(name) || path.Ext(name) == ".broken" }

// damagedDataLeft returns a file that is kept only for inspection and could be deleted, or "". The
// last file of a repair's folder may be the only record of that repair. It stays until there is
// room for another record.
func (d *disk) damagedDataLeft() string {
	folder := func(name string) string { return setAsideFolder.FindString(name) }
	files := map[string]int{}
	walk(d.mem, ".", func(name string, _ int64) { files[folder(name)]++ })
	return d.find(func(name string) bool {
		isLast := isSetAside(name) && files[folder(name)] == 1
		return isDamagedData(name) && !isLast
	})
}

var setAsideFolder = regexp.MustCompile(`^.*damaged-[^/]*`)

// checkRemove checks that data which a repair has set aside goes only on a full disk, and after the
// spare files.
func (d *disk) checkRemove(name string) {
	full := d.isFilled() || d.s.now < d.full
	if d.givenUp != nil && full { // it may give way to the repair itself
		for have := range d.givenUp {
			if path.Base(have) == path.Base(name) {
				delete(d.givenUp, have)
			}
		}
	}
	if !isSetAside(name) || d.givenUp != nil {
		return
	}
	if !full {
		d.s.violate("%s is deleted although the disk has room", name)
	} else if spare := d.find(isSpare); spare != "" {
		d.s.violate("%s is deleted to free space while the spare file %s remains", name, spare)
	}
}

// noteGivingWay counts the files that are reported as deleted for their space. It checks that a
// snapshot from which the node could still start was the last to go.
func (d *disk) noteGivingWay(r slog.Record) {
	if !strings.HasPrefix(r.Message, "disk is full, so") {
		return
	}
	d.s.counts[CountGaveWay]++
	r.Attrs(func(a slog.Attr) bool {
		id, isSnapshot := a.Value.Any().(codec.LogID)
		if isSnapshot && d.isContinued(id) {
			if left := d.damagedDataLeft(); left != "" {
				d.s.violate("the snapshot up to %v, which the log continues, is deleted to free space while %s remains", id, left)
			}
		}
		return true
	})
}

// isContinued reports whether the logs of all groups on a disk reach back to an index, since
// reports don't name the group.
func (d *disk) isContinued(id codec.LogID) bool {
	i := slices.IndexFunc(d.s.hosts, func(h *host) bool { return h.disk == d })
	return i >= 0 && !slices.ContainsFunc(d.s.hosts[i].members, func(n *node) bool {
		return n.fromEarlierCluster || id.Index < n.ghost.mem.base
	})
}

// checkNothingLeft checks that a log or a start fails on a filled disk only after damaged data has
// given way. The storage does not manage the files of a program's own log.
func (h *host) checkNothingLeft(err error) {
	if !errors.Is(err, errFilled{}) || !h.disk.isFilled() || h.ownLog || h.disk.cut != nil {
		return
	}
	if left := h.disk.damagedDataLeft(); left != "" {
		h.s.violate("node %d fails on a full disk, although %s could give way: %v", h.id, left, err)
	}
}

// diskJournal receives the log messages of a host's storage.
type diskJournal struct{ d *disk }

// Enabled implements [slog.Handler].
func (j diskJournal) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}

// Handle implements [slog.Handler].
func (j diskJournal) Handle(_ context.Context, r slog.Record) error {
	j.d.s.tracef("storage: %s", r.Message)
	j.d.noteGivingWay(r)
	return nil
}

// WithAttrs implements [slog.Handler].
func (j diskJournal) WithAttrs([]slog.Attr) slog.Handler { return j }

// WithGroup implements [slog.Handler].
func (j diskJournal) WithGroup(string) slog.Handler { return j }

// waiter implements [storage.Waiter] by suspending the job that needs space. Other work is a single
// step here, which can't wait.
type waiter struct {
	h    *host
	job  *snapshotFiles // nil outside of a job
	left time.Duration
}

func (h *host) newWaiter(limit time.Duration) storage.Waiter { return &waiter{h, h.s.awake, limit} }

// pause lets about one group commit pass, and returns false if the caller can't wait any longer.
func (w *waiter) pause() bool {
	s := w.h.s
	step, began := s.shape.flush+time.Millisecond, s.now
	if w.job == nil || w.left <= 0 || !w.job.suspend(step) {
		return false
	}
	w.left -= max(step, time.Duration(s.now-began)) // no time passes while a member closes
	return true
}

// Await implements [storage.Waiter].
func (w *waiter) Await(done <-chan struct{}) bool {
	for {
		select {
		case <-done:
			return true
		default:
		}
		if !w.pause() {
			return false
		}
	}
}

// AwaitReclaim implements [storage.Waiter]. The log takes one step of that each time it is pumped.
func (w *waiter) AwaitReclaim() {
	h := w.h
	h.s.counts[CountPurgeWaits]++
	for {
		before := h.moved
		h.pump()
		for h.disk.busy {
			if !w.pause() {
				return
			}
		}
		if h.moved == before {
			return
		}
	}
}
