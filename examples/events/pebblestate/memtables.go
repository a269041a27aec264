package pebblestate

import (
	"context"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// memTablesDefault is how many memtables may be full.
	memTablesDefault = 2
	// memTablesInBackground replaces it once the program calls StartFlush. With two, updates would
	// stop whenever a sync begins during a flush.
	memTablesInBackground = 4

	// cacheBytesMin is pebble's own default.
	cacheBytesMin = 8 << 20

	// looksPerMemTable is how often pebble is asked for its memory while a memtable fills. Its
	// metrics cost too much for each update.
	looksPerMemTable = 8
	// keyOverheadBytes is about what a key takes in a memtable beyond its bytes in a batch.
	keyOverheadBytes = 48
)

// cacheBytes returns the size of the block cache of a single store. Pebble subtracts its memtables
// from that size, and caches nothing if they take it all.
func cacheBytes(o *pebble.Options) int64 {
	// A higher threshold is for rare bursts, and blocks would fill its room for the rest of the
	// time.
	full := min(o.MemTableStopWritesThreshold, memTablesInBackground)

	// Pebble keeps one more memtable for reuse, and the room of another is left for blocks.
	return max(int64(full+2)*int64(o.MemTableSize), cacheBytesMin)
}

// memTableLimit holds back updates while too many memtables wait for the disk. Pebble's own limit
// is fixed at Open, when nobody knows yet whether the program syncs in the background. So pebble
// gets the higher limit, and this type enforces the lower one.
//
// Owner: that of the [Store]. Pebble's jobs read count, and send on flushEnded.
type memTableLimit struct {
	options    *pebble.Options
	count      atomic.Uint64
	flushEnded chan struct{}
	// written is the number of bytes since the last look.
	written uint64
}

// newMemTableLimit returns the limit for the given options, which may be nil, and completes those
// in use.
func newMemTableLimit(given, options *pebble.Options) *memTableLimit {
	l := &memTableLimit{options: options, flushEnded: make(chan struct{}, 1)}
	l.raise()
	if given == nil || given.MemTableStopWritesThreshold == 0 {
		l.count.Store(memTablesDefault)
	}
	options.AddEventListener(pebble.EventListener{FlushEnd: func(pebble.FlushInfo) {
		select {
		case l.flushEnded <- struct{}{}:
		default:
		}
	}})
	return l
}

// raise leaves only pebble's limit.
func (l *memTableLimit) raise() { l.count.Store(uint64(l.options.MemTableStopWritesThreshold)) }

func (l *memTableLimit) bytes() uint64 { return l.count.Load() * l.options.MemTableSize }

// admit waits until there is room for a batch, or a flush has failed. Listeners see the wait as one
// of pebble's write stalls.
func (l *memTableLimit) admit(broken context.Context, db *pebble.DB, b *pebble.Batch) error {
	o := l.options
	if l.count.Load() == uint64(o.MemTableStopWritesThreshold) {
		return nil
	}
	l.written += uint64(b.Len()) + uint64(b.Count()+1)*keyOverheadBytes // one key is the log ID's
	if l.written < o.MemTableSize/looksPerMemTable {
		return nil
	}
	l.written = 0
	exceeded := func() bool { return db.Metrics().MemTable.Size > l.bytes() }
	if !exceeded() {
		return nil
	}
	o.EventListener.WriteStallBegin(pebble.WriteStallBeginInfo{Reason: "memtable count limit reached"})
	defer o.EventListener.WriteStallEnd()
	for exceeded() {
		select {
		case <-l.flushEnded:
		case <-broken.Done():
			return context.Cause(broken)
		}
	}
	return nil
}
