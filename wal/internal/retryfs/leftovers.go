package retryfs

import (
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/wal/vfs"
)

// Leftovers deletes files that are no longer needed, and remembers those that the system refuses to
// delete, as Windows does while a virus scanner or a backup has them open.
//
// A leftover must be harmless to the next process, like a file whose deletion a crash has undone.
// Its name must not be used again before [Leftovers.Clear] or [Leftovers.Forget], or a later
// attempt would delete the new file.
//
// Owner: none; mu is held while files are deleted, so that a name is not reused meanwhile.
type Leftovers struct {
	fsys   vfs.FS
	logger *slog.Logger

	mu      sync.Mutex
	names   []string
	stopped bool
	count   atomic.Int32 // the length of names, for callers that must not wait for the disk
}

// NewLeftovers returns an empty list.
func NewLeftovers(fsys vfs.FS, logger *slog.Logger) *Leftovers {
	return &Leftovers{fsys: fsys, logger: logger}
}

// Discard deletes a file now or later, and reports whether it is gone. Only the first leftover is
// logged, until all are deleted.
func (l *Leftovers) Discard(name string) (gone bool) {
	err := l.remove(name)
	if err == nil {
		return true
	}
	l.mu.Lock()
	first := len(l.names) == 0
	if !l.stopped && !slices.Contains(l.names, name) {
		l.set(append(l.names, name))
	}
	l.mu.Unlock()
	if first {
		l.logger.Warn("a file that is no longer needed could not be deleted; trying again later", "file", name, "error", err)
	}
	return false
}

// Any reports whether there are leftovers.
func (l *Leftovers) Any() bool { return l.count.Load() > 0 }

// Retry tries to delete all leftovers, and reports whether any is gone now.
func (l *Leftovers) Retry() (freed bool) {
	if !l.Any() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	before := len(l.names)
	kept := l.names[:0]
	for _, name := range l.names {
		if err := l.remove(name); err != nil {
			kept = append(kept, name)
		}
	}
	clear(l.names[len(kept):])
	l.set(kept)
	return len(l.names) < before
}

// Clear makes a name available, or returns the error that keeps its leftover. Overwriting the file
// instead is not safe: after a crash during a rename, it can be a second name of a file in use.
func (l *Leftovers) Clear(name string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.names, name)
	if i < 0 {
		return nil
	}
	// The caller needs this name, so it waits for the file as long as any other call would.
	err := unlessMissing(l.fsys.Remove(name))
	if err == nil {
		l.set(slices.Delete(l.names, i, i+1))
	}
	return err
}

// Forget makes a name available whose file is never renamed, and may therefore be overwritten.
func (l *Leftovers) Forget(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.set(slices.DeleteFunc(l.names, func(other string) bool { return other == name }))
}

// Stop tries once more, and leaves the remaining files to the next owner of the directory.
func (l *Leftovers) Stop() {
	l.Retry()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
	l.set(nil)
}

func (l *Leftovers) set(names []string) {
	l.names = names
	l.count.Store(int32(len(names)))
}

// remove does not wait for a held file. A backup holds many, and reads and commits would wait for
// each in turn.
func (l *Leftovers) remove(name string) error { return unlessMissing(vfs.RemoveNow(l.fsys, name)) }

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
