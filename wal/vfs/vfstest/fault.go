package vfstest

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"

	"github.com/millrace/millrace/wal/vfs"
)

// Op is a kind of file system operation.
type Op uint8

// The kinds of operations. Opening with O_CREATE counts as OpCreate, otherwise as OpOpen.
const (
	OpOpen Op = iota
	OpCreate
	OpRead
	OpWrite
	OpTruncate
	OpSync
	OpSyncDir
	OpReadDir
	OpMkdir
	OpRemove
	OpRename

	// OpEnd is one past the last kind.
	OpEnd
)

// String returns the name of the operation.
func (o Op) String() string {
	names := [...]string{"open", "create", "read", "write", "truncate", "sync", "syncdir", "readdir", "mkdir", "remove", "rename"}
	if o < OpEnd {
		return names[o]
	}
	return fmt.Sprintf("Op(%d)", uint8(o))
}

// Effect is the effect of an injected fault.
type Effect uint8

// The effects.
const (
	// Fail returns the error without doing anything.
	Fail Effect = iota
	// Short writes the first half of the data, then returns the error. For other operations it is
	// Fail.
	Short
	// Ignore does nothing and reports success.
	Ignore
	// Drop makes a file's sync fail and loses the unsynced blocks. They can still be read, but no
	// later sync writes them, even if they are written again, until [vfs.Reread], [vfs.Direct] I/O or a
	// truncation drops them from the cache. Without [vfs.Mem] below, or for other operations, it is
	// Fail.
	Drop
	// Stray writes the data to half the intended offset and reports success. At offset 0, and for
	// other operations, it is Ignore.
	Stray
)

// Fault wraps a file system and injects faults into selected operations. It counts them, so that a
// test can check that a fault occurred. To simulate slow or hanging operations, use [Fault.Before].
//
// Owner: none; mu guards everything, because a log and a test use it at the same time.
type Fault struct {
	fs       vfs.FS
	mu       sync.Mutex
	counts   [OpEnd]int
	rules    []rule
	injected int
	before   func(op Op, name string)
	free     int64
}

type rule struct {
	op     Op
	nth    int
	when   func() bool // used instead of nth
	effect Effect
	err    error
}

// NewFault wraps a file system. Nothing fails until [Fault.Inject] or [Fault.InjectIf] is called.
func NewFault(fsys vfs.FS) *Fault { return &Fault{fs: fsys} }

// Inject makes the nth operation of a kind from now on fail with an effect, where 1 is the next
// one. err is the error returned, if any.
func (f *Fault) Inject(op Op, nth int, effect Effect, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rules = append(f.rules, rule{op: op, nth: f.counts[op] + nth, effect: effect, err: err})
}

// InjectIf injects a fault into each operation of a kind for which condition returns true.
// condition must not call f.
func (f *Fault) InjectIf(op Op, condition func() bool, effect Effect, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rules = append(f.rules, rule{op: op, when: condition, effect: effect, err: err})
}

// Before sets a function that is called before each operation, one at a time. It must not call f.
func (f *Fault) Before(hook func(op Op, name string)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.before = hook
}

// SetFree sets the result of [Fault.FreeBytes]. Initially, and with 0, the free space is unknown.
func (f *Fault) SetFree(bytes int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.free = bytes
}

// FreeBytes returns the free space, which [Roomy] uses.
func (f *Fault) FreeBytes(dir string) (int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.free == 0 {
		return 0, pathError("statfs", dir, errors.ErrUnsupported)
	}
	return f.free, nil
}

// CheckDirect asks the wrapped file system, for [vfs.CheckDirect]. It is not counted.
func (f *Fault) CheckDirect(name string) error { return vfs.CheckDirect(f.fs, name) }

// Reread asks the wrapped file system, for [vfs.Reread]. It is not counted.
func (f *Fault) Reread(name string) error {
	done, err := vfs.Reread(f.fs, name)
	if err == nil && !done {
		return pathError("reread", name, errors.ErrUnsupported)
	}
	return err
}

// Count returns how many operations of a kind were requested.
func (f *Fault) Count(op Op) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.counts[op]
}

// Injected returns the number of faults injected so far.
func (f *Fault) Injected() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.injected
}

// do counts an operation and runs it, or the injected fault instead.
func (f *Fault) do(op Op, name string, run func() error, instead func(rule) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.before != nil {
		f.before(op, name)
	}
	f.counts[op]++
	for _, r := range f.rules {
		if r.op != op {
			continue
		}
		due := r.nth == f.counts[op]
		if r.when != nil {
			due = r.when()
		}
		if !due {
			continue
		}
		f.injected++
		switch {
		case r.effect == Ignore, r.effect == Stray && op != OpWrite:
			return nil
		case instead != nil:
			return instead(r)
		}
		return pathError(op.String(), name, r.err)
	}
	return run()
}

// OpenFile implements [vfs.FS].
func (f *Fault) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	op := OpOpen
	if flag&os.O_CREATE != 0 {
		op = OpCreate
	}
	var file vfs.File
	err := f.do(op, name, func() (err error) {
		file, err = f.fs.OpenFile(name, flag, perm)
		return err
	}, nil)
	if err != nil {
		return nil, err
	}
	if file == nil {
		return nil, pathError("open", name, fs.ErrInvalid) // opening a file can't be ignored
	}
	unit := 1
	if flag&vfs.Direct != 0 {
		unit = vfs.PageBytes
	}
	return &faultFile{fault: f, file: file, name: name, unit: unit}, nil
}

// ReadDir implements [vfs.FS].
func (f *Fault) ReadDir(name string) (names []string, err error) {
	err = f.do(OpReadDir, name, func() (err error) {
		names, err = f.fs.ReadDir(name)
		return err
	}, nil)
	return names, err
}

// Stat implements [vfs.FS]. It is not counted.
func (f *Fault) Stat(name string) (vfs.Info, error) { return f.fs.Stat(name) }

// Mkdir implements [vfs.FS].
func (f *Fault) Mkdir(name string, perm fs.FileMode) error {
	return f.do(OpMkdir, name, func() error { return f.fs.Mkdir(name, perm) }, nil)
}

// Remove implements [vfs.FS].
func (f *Fault) Remove(name string) error {
	return f.do(OpRemove, name, func() error { return f.fs.Remove(name) }, nil)
}

// Rename implements [vfs.FS].
func (f *Fault) Rename(from, to string) error {
	return f.do(OpRename, from, func() error { return f.fs.Rename(from, to) }, nil)
}

// SyncDir implements [vfs.FS].
func (f *Fault) SyncDir(name string) error {
	return f.do(OpSyncDir, name, func() error { return f.fs.SyncDir(name) }, nil)
}

// Lock implements [vfs.FS]. It is not counted.
func (f *Fault) Lock(name string, perm fs.FileMode) (io.Closer, error) { return f.fs.Lock(name, perm) }

type faultFile struct {
	fault *Fault
	file  vfs.File
	name  string
	unit  int // alignment of writes
}

// half returns half of a size or offset, aligned for the file.
func (f *faultFile) half(n int64) int64 { return n / 2 / int64(f.unit) * int64(f.unit) }

// ReadAt implements [vfs.File].
func (f *faultFile) ReadAt(p []byte, off int64) (n int, err error) {
	err = f.fault.do(OpRead, f.name, func() (err error) {
		n, err = f.file.ReadAt(p, off)
		return err
	}, nil)
	return n, err
}

// Prefetch passes the hint to the wrapped file. It is not counted.
func (f *faultFile) Prefetch(offset int64, bytes int) error {
	if file, ok := f.file.(interface {
		Prefetch(offset int64, bytes int) error
	}); ok {
		return file.Prefetch(offset, bytes)
	}
	return pathError("prefetch", f.name, errors.ErrUnsupported)
}

// Evict passes the hint to the wrapped file. It is not counted.
func (f *faultFile) Evict() error {
	if file, ok := f.file.(interface{ Evict() error }); ok {
		return file.Evict()
	}
	return pathError("evict", f.name, errors.ErrUnsupported)
}

// WriteAt implements [vfs.File].
func (f *faultFile) WriteAt(p []byte, off int64) (n int, err error) {
	n = len(p) // an ignored write reports success
	err = f.fault.do(OpWrite, f.name, func() (err error) {
		n, err = f.file.WriteAt(p, off)
		return err
	}, func(r rule) (err error) {
		if r.effect == Stray {
			if off > 0 {
				_, err = f.file.WriteAt(p, f.half(off))
			}
			return err
		}
		n = 0
		if r.effect == Short {
			if n, err = f.file.WriteAt(p[:f.half(int64(len(p)))], off); err != nil {
				return err
			}
		}
		return pathError("write", f.name, r.err)
	})
	return n, err
}

// Truncate implements [vfs.File].
func (f *faultFile) Truncate(size int64) error {
	return f.fault.do(OpTruncate, f.name, func() error { return f.file.Truncate(size) }, nil)
}

// Sync implements [vfs.File].
func (f *faultFile) Sync() error { return f.sync(f.file.Sync) }

// SyncRange is used by [vfs.Syncer.Overwrite]. It counts as [OpSync].
func (f *faultFile) SyncRange(offset, bytes int64) error {
	return f.sync(func() error { return vfs.SyncRange(f.file, offset, bytes) })
}

func (f *faultFile) sync(run func() error) error {
	return f.fault.do(OpSync, f.name, run, func(r rule) error {
		if m, ok := f.file.(interface{ Edit(func(*vfs.MemNode)) }); ok && r.effect == Drop {
			m.Edit(dropUnsynced)
		}
		return pathError("sync", f.name, r.err)
	})
}

// Size implements [vfs.File]. It is not counted.
func (f *faultFile) Size() (int64, error) { return f.file.Size() }

// Close implements [vfs.File]. It is not counted.
func (f *faultFile) Close() error { return f.file.Close() }

// dropUnsynced simulates a failed sync; see [Drop].
func dropUnsynced(n *vfs.MemNode) {
	if n.Failed == nil {
		n.Failed = map[int64]struct{}{}
	}
	for b := range n.Dirty {
		if b*vfs.BlockBytes < int64(len(n.Data)) { // truncated blocks have no page that could fail
			n.Failed[b] = struct{}{}
			delete(n.Dirty, b)
		}
	}
}

func pathError(op, name string, err error) error { return &fs.PathError{Op: op, Path: name, Err: err} }
