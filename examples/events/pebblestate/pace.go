package pebblestate

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Go's scheduler has no priorities. A flush or compaction keeps its processor for 10 ms at a time,
// and while all processors are busy, nobody polls the network. A write passes several goroutines on
// each node, and would wait that long for each. The Raft log's syncs also wait behind a burst of
// tables. Pebble has no hook for pacing, so its jobs pause where they write their tables.
const (
	// workMin is how long a job works at least between two pauses.
	workMin = 300 * time.Microsecond
	// pauseMin is the pause that a job asks for. It sleeps, because a goroutine that only yields is
	// run again before the network is polled. With longer pauses, the jobs of a busy store fall
	// behind, and then don't pause at all.
	pauseMin = 100 * time.Microsecond
	// pausedPerWorked bounds the pauses, which last much longer with coarse timers or busy
	// processors. A job works for at least a quarter of the time.
	pausedPerWorked = 3
	// lookEvery is how often the jobs check whether they are falling behind.
	lookEvery = 20 * time.Millisecond

	// tableBufferBytes is how much of a table is written at once. Pebble's own 4 KiB cost a system
	// call for each block.
	tableBufferBytes = 128 << 10
)

// pacer decides when the flushes and compactions of a store pause.
//
// Owner: none; the jobs share it through its atomic fields.
type pacer struct {
	options *pebble.Options
	limit   *memTableLimit
	work    time.Duration // workMin, except in tests
	sleep   func(time.Duration)
	db      atomic.Pointer[pebble.DB] // nil while it is being opened
	waiting atomic.Int32              // calls that wait for a job
	backlog atomic.Pointer[backlog]   // nil before the first look
}

// backlog says whether the jobs were behind at some time.
type backlog struct {
	at     time.Time
	behind bool
}

// newPacer returns a pacer, and makes the options use it.
func newPacer(options *pebble.Options, limit *memTableLimit) *pacer {
	p := &pacer{options: options, limit: limit, work: workMin, sleep: time.Sleep}
	options.FS = pacedFS{options.FS, p}
	return p
}

// hurry stops all pauses until done is called. It is for calls that wait for a job.
func (p *pacer) hurry() (done func()) {
	p.waiting.Add(1)
	return func() { p.waiting.Add(-1) }
}

// mayPause reports whether a pause delays no update. Pebble holds none of its locks while it writes
// a table, so a job may ask for the metrics.
func (p *pacer) mayPause() bool {
	db := p.db.Load()
	if db == nil || p.waiting.Load() > 0 {
		return false
	}
	b := p.backlog.Load()
	if b == nil || time.Since(b.at) >= lookEvery {
		b = &backlog{time.Now(), p.isBehind(db.Metrics())}
		p.backlog.Store(b)
	}
	return !b.behind
}

// isBehind reports whether pebble will stop updates when the current memtable is full, or is
// halfway to stopping them for too many tables in level 0.
func (p *pacer) isBehind(m *pebble.Metrics) bool {
	o := p.options
	return m.MemTable.Size >= p.limit.bytes() ||
		2*int(m.Levels[0].Sublevels) >= o.L0StopWritesThreshold
}

// pacedFS paces and buffers the files that flushes and compactions write.
type pacedFS struct {
	vfs.FS
	pacer *pacer
}

// Create implements [vfs.FS]. Other files are left alone: pebble writes its manifest while updates
// wait, and a Restore runs instead of them.
func (fs pacedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err != nil || (category != "pebble-memtable-flush" && category != "pebble-compaction") {
		return f, err
	}
	return &pacedFile{File: f, pacer: fs.pacer, nextPause: time.Now().Add(fs.pacer.work)}, nil
}

// Unwrap implements [vfs.FS].
func (fs pacedFS) Unwrap() vfs.FS { return fs.FS }

// pacedFile is a new table. Pebble only appends to it, and opens it again to read it.
//
// Owner: the job that writes it.
type pacedFile struct {
	vfs.File
	pacer     *pacer
	nextPause time.Time
	buffer    []byte
	err       error // of the first write that failed; the file is incomplete from then on
}

// Write implements [vfs.File].
func (f *pacedFile) Write(b []byte) (int, error) {
	if !time.Now().Before(f.nextPause) {
		f.pause()
	}
	f.buffer = append(f.buffer, b...)
	if len(f.buffer) >= tableBufferBytes || f.err != nil {
		if err := f.drain(); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func (f *pacedFile) pause() {
	began := time.Now()
	if f.pacer.mayPause() {
		f.pacer.sleep(pauseMin)
	}
	now := time.Now()
	f.nextPause = now.Add(max(f.pacer.work, now.Sub(began)/pausedPerWorked))
}

func (f *pacedFile) drain() error {
	if f.err == nil && len(f.buffer) > 0 {
		_, f.err = f.File.Write(f.buffer)
	}
	f.buffer = f.buffer[:0]
	return f.err
}

// Sync implements [vfs.File].
func (f *pacedFile) Sync() error {
	if err := f.drain(); err != nil {
		return err
	}
	return f.File.Sync()
}

// SyncData implements [vfs.File].
func (f *pacedFile) SyncData() error {
	if err := f.drain(); err != nil {
		return err
	}
	return f.File.SyncData()
}

// SyncTo implements [vfs.File].
func (f *pacedFile) SyncTo(length int64) (fullSync bool, err error) {
	if err := f.drain(); err != nil {
		return false, err
	}
	return f.File.SyncTo(length)
}

// Close implements [vfs.File].
func (f *pacedFile) Close() error { return errors.Join(f.drain(), f.File.Close()) }
