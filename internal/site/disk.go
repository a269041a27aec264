package site

import (
	"bytes"
	"errors"
	"io/fs"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/wal/vfs"
)

const (
	// syncPieceBytes is how much a sync writes before those of other files get a turn.
	syncPieceBytes = 256 << 10
	// syncSpread is the fraction by which a sync may be shorter or longer than the mean. Without
	// it, the disks of a site would run in lockstep, which real ones never do.
	syncSpread = 0.1
	// tailSigmasMax cuts off the tail of sync times. A longer sync would be a stall.
	tailSigmasMax = 3
	// freeBytes is the space that every disk reports, so that runs don't depend on the real one.
	freeBytes = 1 << 40
)

var errNoPower = errors.New("the machine has lost power")

// Disk is a machine's disk. Writes go to its cache at once. A sync moves the file's new bytes at
// the disk's bandwidth, and then takes the sync time.
//
// The files are real unless [Disk.UseMemory] was called, but they are never really synced.
//
// Owner: shared by the test and the node's goroutines; mu guards the fields below it.
type Disk struct {
	bus   bandwidth
	syncs atomic.Int64
	// recycles is [Spec].Recycled.
	recycles atomic.Bool

	mu       sync.Mutex
	syncTime time.Duration
	tail     float64
	random   *rand.Rand
	// resumed is closed when a stall ends. It is nil while the disk works.
	resumed chan struct{}
	mounted *mount
}

// NewDisk returns a disk that takes no time yet. The seed decides how its sync times vary.
func NewDisk(seed uint64) *Disk {
	d := &Disk{random: rand.New(rand.NewPCG(seed, 0))}
	d.mounted = &mount{FS: vfs.OS{}, disk: d}
	return d
}

// Set changes the mean sync time, and the bandwidth in bytes per second, where 0 means no limit.
func (d *Disk) Set(syncTime time.Duration, rate float64) {
	d.bus.set(rate)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.syncTime = syncTime
}

func (d *Disk) setTail(sigma float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.tail = sigma
}

// Stall keeps syncs from returning until [Disk.Resume].
func (d *Disk) Stall() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.resumed == nil {
		d.resumed = make(chan struct{})
	}
}

// Resume ends a stall, if there is one.
func (d *Disk) Resume() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.resumed != nil {
		close(d.resumed)
		d.resumed = nil
	}
}

// Syncs returns how many syncs the disk has begun.
func (d *Disk) Syncs() int64 { return d.syncs.Load() }

// WrittenBytes returns how much those syncs have written.
func (d *Disk) WrittenBytes() int64 { return d.bus.moved() }

// UseMemory keeps the files in memory, which [Machine.CutPower] needs. Call it while no node runs.
func (d *Disk) UseMemory(files *vfs.Mem) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mounted = &mount{FS: files, memory: files, disk: d}
}

// FS returns the file system on the disk. It works until the power is cut.
func (d *Disk) FS() vfs.FS { return d.mount() }

func (d *Disk) mount() *mount {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mounted
}

// work takes the time of a sync.
func (d *Disk) work(bytes int) {
	d.syncs.Add(1)
	for ; bytes > 0; bytes -= syncPieceBytes {
		time.Sleep(time.Until(d.bus.reserve(min(bytes, syncPieceBytes))))
	}
	d.mu.Lock()
	took := time.Duration(float64(d.syncTime) * (1 + syncSpread*(2*d.random.Float64()-1)))
	if d.tail > 0 {
		took = time.Duration(float64(d.syncTime) * math.Exp(d.tail*min(d.random.NormFloat64(), tailSigmasMax)))
	}
	resumed := d.resumed
	d.mu.Unlock()
	if resumed != nil {
		<-resumed
	}
	time.Sleep(took)
}

// mount is a disk's file system between two power cuts.
type mount struct {
	vfs.FS
	// memory is FS if the files are in memory, and otherwise nil.
	memory *vfs.Mem
	disk   *Disk
	isOff  atomic.Bool
}

func (m *mount) FreeBytes(string) (int64, error) { return freeBytes, nil }

func (m *mount) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := m.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return &file{File: f, mount: m}, nil
}

func (m *mount) SyncDir(name string) error {
	return m.sync(0, func() error { return m.FS.SyncDir(name) })
}

func (m *mount) sync(bytes int, store func() error) error {
	m.disk.work(bytes)
	if m.memory == nil {
		return nil
	}
	// Look at the power last, so that a sync succeeds only if it is part of what survives the cut.
	err := store()
	if m.isOff.Load() {
		return errNoPower
	}
	return err
}

type file struct {
	vfs.File
	mount    *mount
	unsynced atomic.Int64
}

func (f *file) WriteAt(p []byte, offset int64) (int, error) {
	preallocates := f.preallocates(p, offset)
	if !preallocates || !f.mount.disk.recycles.Load() {
		f.unsynced.Add(int64(len(p)))
	}
	if preallocates && f.mount.memory == nil {
		// A hole reads the same, and saves the test 16 MiB of real writes for each new segment.
		return len(p), f.File.Truncate(offset + int64(len(p)))
	}
	return f.File.WriteAt(p, offset)
}

// preallocates reports whether a write only adds zeros behind the end of the file.
func (f *file) preallocates(p []byte, offset int64) bool {
	if len(p) == 0 || p[0] != 0 || !bytes.Equal(p[1:], p[:len(p)-1]) {
		return false
	}
	size, err := f.File.Size()
	return err == nil && offset >= size
}

func (f *file) Sync() error { return f.mount.sync(int(f.unsynced.Swap(0)), f.File.Sync) }
