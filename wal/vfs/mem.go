package vfs

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// BlockBytes is the unit in which [Mem] tracks writes. After a power failure a block is complete,
// missing, or torn. It is the smallest sector size of disks.
const BlockBytes = 512

// Mem is a file system in memory. It tracks both the current state and the part of it that would
// survive a power failure.
//
// Owner: none; mu guards everything, because a log's writer and reader and a test use it at the
// same time.
type Mem struct {
	mu       sync.Mutex
	root     *MemNode
	locks    map[string]bool
	volatile bool // nothing is durable, and only the current state is kept
}

// MemNode is a file or directory of a [Mem]. For a file, Data is the current content, Disk the durable
// one, and Dirty the blocks that differ. For a directory, Names and DiskNames are the current and
// durable entries. Package vfstest works on these fields.
type MemNode struct {
	Dir   bool
	Data  []byte
	Disk  []byte
	Dirty map[int64]struct{}
	// Failed has the blocks of a failed sync, which never reach the disk while they are cached.
	Failed    map[int64]struct{}
	Names     map[string]*MemNode
	DiskNames map[string]*MemNode
}

// NewMem returns an empty file system.
func NewMem() *Mem {
	return &Mem{root: NewMemDir(), locks: map[string]bool{}}
}

// NewVolatile returns an empty file system that loses everything in a [Mem.Crash]. It needs half
// the memory of [NewMem], and is meant for nodes without a data directory.
func NewVolatile() *Mem {
	m := NewMem()
	m.volatile = true
	return m
}

// NewMemDir returns an empty directory.
func NewMemDir() *MemNode {
	return &MemNode{Dir: true, Names: map[string]*MemNode{}, DiskNames: map[string]*MemNode{}}
}

func pathError(op, name string, err error) error { return &fs.PathError{Op: op, Path: name, Err: err} }

// split returns the elements of a path; the root has none.
func split(name string) []string {
	name = strings.Trim(filepath.ToSlash(filepath.Clean(name)), "/")
	if name == "" || name == "." {
		return nil
	}
	return strings.Split(name, "/")
}

func (m *Mem) node(name string) *MemNode {
	n := m.root
	for _, element := range split(name) {
		if n = n.Names[element]; n == nil {
			return nil
		}
	}
	return n
}

// parent returns the parent directory of a path, and the last element of the path.
func (m *Mem) parent(op, name string) (*MemNode, string, error) {
	elements := split(name)
	if len(elements) == 0 {
		return nil, "", pathError(op, name, fs.ErrInvalid)
	}
	dir := m.node(filepath.Dir(filepath.Clean(name)))
	if dir == nil || !dir.Dir {
		return nil, "", pathError(op, name, fs.ErrNotExist)
	}
	return dir, elements[len(elements)-1], nil
}

// OpenFile implements [FS].
func (m *Mem) OpenFile(name string, flag int, _ fs.FileMode) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, base, err := m.parent("open", name)
	if err != nil {
		return nil, err
	}
	n := dir.Names[base]
	switch {
	case n == nil && flag&os.O_CREATE == 0:
		return nil, pathError("open", name, fs.ErrNotExist)
	case n == nil:
		n = &MemNode{Dirty: map[int64]struct{}{}}
		dir.Names[base] = n
	case flag&os.O_CREATE != 0 && flag&os.O_EXCL != 0:
		return nil, pathError("open", name, fs.ErrExist)
	case n.Dir:
		return nil, pathError("open", name, fs.ErrInvalid)
	}
	if flag&os.O_TRUNC != 0 {
		n.truncate(0)
	}
	return &memFile{mem: m, node: n, name: name, writable: flag&(os.O_WRONLY|os.O_RDWR) != 0, direct: flag&Direct != 0}, nil
}

// CheckDirect is used by [CheckDirect]. Files that are opened with [Direct] check the alignment.
func (m *Mem) CheckDirect(string) error { return nil }

// Reread is used by [Reread].
func (m *Mem) Reread(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.node(name)
	if n == nil {
		return pathError("reread", name, fs.ErrNotExist)
	}
	m.sync(n)
	m.evict(n, 0, len(n.Data))
	return nil
}

// evict drops the blocks of a failed sync that begin in a range from the cache.
func (m *Mem) evict(n *MemNode, offset int64, bytes int) {
	for b := range n.Failed {
		from := b * BlockBytes
		if from < offset || from >= offset+int64(bytes) {
			continue
		}
		delete(n.Failed, b)
		if !m.volatile {
			block := n.Data[from:min(from+BlockBytes, int64(len(n.Data)))]
			clear(block)
			copy(block, n.Disk[min(from, int64(len(n.Disk))):])
		}
	}
}

// ReadDir implements [FS].
func (m *Mem) ReadDir(name string) ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.node(name)
	if n == nil || !n.Dir {
		return nil, pathError("readdir", name, fs.ErrNotExist)
	}
	return slices.Sorted(maps.Keys(n.Names)), nil
}

// Stat implements [FS].
func (m *Mem) Stat(name string) (Info, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.node(name)
	if n == nil {
		return Info{}, pathError("stat", name, fs.ErrNotExist)
	}
	if n.Dir {
		return Info{Dir: true}, nil
	}
	return Info{Size: int64(len(n.Data)), Links: 1}, nil
}

// Mkdir implements [FS].
func (m *Mem) Mkdir(name string, _ fs.FileMode) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, base, err := m.parent("mkdir", name)
	if err != nil {
		return err
	}
	if dir.Names[base] != nil {
		return pathError("mkdir", name, fs.ErrExist)
	}
	dir.Names[base] = NewMemDir()
	return nil
}

// Remove implements [FS].
func (m *Mem) Remove(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, base, err := m.parent("remove", name)
	if err != nil {
		return err
	}
	if n := dir.Names[base]; n == nil {
		return pathError("remove", name, fs.ErrNotExist)
	} else if n.Dir && len(n.Names) > 0 {
		return pathError("remove", name, fs.ErrInvalid)
	}
	delete(dir.Names, base)
	return nil
}

// Rename implements [FS].
func (m *Mem) Rename(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, base, err := m.parent("rename", from)
	if err != nil {
		return err
	}
	toDir, toBase, err := m.parent("rename", to)
	if err != nil {
		return err
	}
	n := dir.Names[base]
	if n == nil {
		return pathError("rename", from, fs.ErrNotExist)
	}
	if dir != toDir && n.Dir {
		return pathError("rename", to, fs.ErrInvalid)
	}
	delete(dir.Names, base)
	toDir.Names[toBase] = n
	return nil
}

// SyncDir implements [FS].
func (m *Mem) SyncDir(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.node(name)
	if n == nil || !n.Dir {
		return pathError("syncdir", name, fs.ErrNotExist)
	}
	if !m.volatile {
		n.DiskNames = maps.Clone(n.Names)
	}
	return nil
}

// Lock implements [FS]. The result of [Mem.Crash] has no locks.
func (m *Mem) Lock(name string, perm fs.FileMode) (io.Closer, error) {
	f, err := m.OpenFile(name, os.O_CREATE|os.O_RDWR, perm)
	if err != nil {
		return nil, err
	}
	if err := f.Close(); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	key := strings.Join(split(name), "/")
	if m.locks[key] {
		return nil, fmt.Errorf("lock %s: %w", name, ErrLocked)
	}
	m.locks[key] = true
	return &memLock{mem: m, key: key}, nil
}

// PowerCut decides which files survive in which form. It returns a copy, and changes nothing.
type PowerCut interface{ Survivor(root *MemNode) *MemNode }

// Crash returns a copy of the file system as a power failure could leave it now.
func (m *Mem) Crash(c PowerCut) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.volatile {
		return NewVolatile()
	}
	return &Mem{root: c.Survivor(m.root), locks: map[string]bool{}}
}

// Edit calls edit with a file or directory, or with nil if there is none. No other call runs meanwhile.
func (m *Mem) Edit(name string, edit func(*MemNode)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	edit(m.node(name))
}

// Kill releases all locks, as the kernel does when a process ends. No data is lost.
func (m *Mem) Kill() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.locks)
}

type memLock struct {
	mem *Mem
	key string
}

// Close implements [io.Closer].
func (l *memLock) Close() error {
	l.mem.mu.Lock()
	defer l.mem.mu.Unlock()
	delete(l.mem.locks, l.key)
	return nil
}

// memFile is an open file. mu of the file system guards it.
type memFile struct {
	mem      *Mem
	node     *MemNode
	name     string
	writable bool
	direct   bool // only aligned reads and writes are accepted
	closed   bool
}

// ReadAt implements [File].
func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if f.closed {
		return 0, pathError("read", f.name, fs.ErrClosed)
	}
	if off < 0 || (f.direct && !aligned(p, off)) {
		return 0, pathError("read", f.name, fs.ErrInvalid)
	}
	if off >= int64(len(f.node.Data)) {
		return 0, io.EOF
	}
	if f.direct {
		f.mem.evict(f.node, off, len(p))
	}
	n := copy(p, f.node.Data[off:])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// Prefetch accepts the hint, so that a simulated log reads as it does on Linux.
func (f *memFile) Prefetch(int64, int) error { return nil }

// Evict drops the blocks of failed syncs from the cache. Other clean blocks are the same on disk.
func (f *memFile) Evict() error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	f.mem.evict(f.node, 0, len(f.node.Data))
	return nil
}

// WriteAt implements [File].
func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if err := f.checkWrite("write", off); err != nil {
		return 0, err
	}
	if f.direct && !aligned(p, off) {
		return 0, pathError("write", f.name, fs.ErrInvalid)
	}
	if f.direct {
		f.mem.evict(f.node, off, len(p))
	}
	n, end := f.node, off+int64(len(p))
	if end > int64(len(n.Data)) {
		n.Data = append(n.Data, make([]byte, end-int64(len(n.Data)))...)
	}
	copy(n.Data[off:], p)
	n.touch(off, end)
	return len(p), nil
}

func (f *memFile) checkWrite(op string, off int64) error {
	switch {
	case f.closed:
		return pathError(op, f.name, fs.ErrClosed)
	case !f.writable:
		return pathError(op, f.name, fs.ErrPermission)
	case off < 0:
		return pathError(op, f.name, fs.ErrInvalid)
	}
	return nil
}

// touch marks the blocks between two offsets as changed since the last sync.
func (n *MemNode) touch(from, to int64) {
	for b := from / BlockBytes; b*BlockBytes < to; b++ {
		n.Dirty[b] = struct{}{}
	}
}

func (n *MemNode) truncate(size int64) {
	old := int64(len(n.Data))
	if size > old {
		n.Data = append(n.Data, make([]byte, size-old)...)
	} else {
		clear(n.Data[size:])
		n.Data = n.Data[:size]
	}
	n.touch(min(old, size), max(old, size))
	maps.DeleteFunc(n.Failed, func(b int64, _ struct{}) bool { return b*BlockBytes >= size })
}

// Truncate implements [File].
func (f *memFile) Truncate(size int64) error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if err := f.checkWrite("truncate", size); err != nil {
		return err
	}
	f.node.truncate(size)
	return nil
}

// Sync implements [File].
func (f *memFile) Sync() error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if f.closed {
		return pathError("sync", f.name, fs.ErrClosed)
	}
	f.mem.sync(f.node)
	return nil
}

func (m *Mem) sync(n *MemNode) {
	if !m.volatile {
		n.Disk = resize(n.Disk, len(n.Data))
		for b := range n.Dirty {
			n.store(b)
		}
	}
	clear(n.Dirty)
}

// store copies a block to the disk, as far as it lies within the durable size.
func (n *MemNode) store(block int64) {
	from := block * BlockBytes
	to := min(from+BlockBytes, int64(len(n.Data)), int64(len(n.Disk)))
	if _, failed := n.Failed[block]; !failed && from < to {
		copy(n.Disk[from:to], n.Data[from:to])
	}
}

// SyncRange is used by [Syncer.Overwrite]. It syncs only the blocks with the given bytes, and not
// the size of the file.
func (f *memFile) SyncRange(offset, bytes int64) error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if f.closed {
		return pathError("sync", f.name, fs.ErrClosed)
	}
	n := f.node
	for b := offset / BlockBytes; b*BlockBytes < offset+bytes; b++ {
		n.store(b)
		if (b+1)*BlockBytes <= int64(len(n.Disk)) { // otherwise the block still waits for the size
			delete(n.Dirty, b)
		}
	}
	return nil
}

// Edit is like [Mem.Edit], for an open file.
func (f *memFile) Edit(edit func(*MemNode)) {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	edit(f.node)
}

// Size implements [File].
func (f *memFile) Size() (int64, error) {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if f.closed {
		return 0, pathError("size", f.name, fs.ErrClosed)
	}
	return int64(len(f.node.Data)), nil
}

// Close implements [File].
func (f *memFile) Close() error {
	f.mem.mu.Lock()
	defer f.mem.mu.Unlock()
	if f.closed {
		return pathError("close", f.name, fs.ErrClosed)
	}
	f.closed = true
	return nil
}

// resize changes the length of b, adding zeros if needed.
func resize(b []byte, n int) []byte {
	if n > len(b) {
		return append(b, make([]byte, n-len(b))...)
	}
	clear(b[n:])
	return b[:n]
}
