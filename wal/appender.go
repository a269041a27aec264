package wal

import (
	"encoding/binary"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
)

// batch is a sequence of encoded records in the format of the segment files.
//
// Owner: the writer goroutine.
type batch struct {
	first   uint64 // sequence number of the first record
	bytes   []byte
	records []span
	frames  []codec.Frame // payloads of the records that hold frames, in order
}

// span is the position of a record in a batch: start of its length prefix, start of its header, end.
type span struct{ start, data, end int }

// batchBytesKept is the capacity up to which the batch buffer is reused.
const batchBytesKept = 8 << 20

func (b *batch) reset(first uint64) {
	if cap(b.bytes) > batchBytesKept {
		b.bytes = nil
	}
	clear(b.frames)
	b.first, b.bytes, b.records, b.frames = first, b.bytes[:0], b.records[:0], b.frames[:0]
}

// add appends a record and sets the CRC in h.
func (b *batch) add(h *header, payload []byte, payloadCRC uint32) {
	h.payload = len(payload)
	start := len(b.bytes)
	b.bytes = binary.AppendUvarint(b.bytes, uint64(headerSize+len(payload)))
	data := len(b.bytes)
	var envelope [headerSize]byte
	b.bytes = append(b.bytes, envelope[:]...)
	h.put(b.bytes[data:], payloadCRC)
	b.bytes = append(b.bytes, payload...)
	b.records = append(b.records, span{start, data, len(b.bytes)})
}

// syncer syncs the newest segment, for an appender.
//
// Owner: the writer goroutine.
type syncer struct {
	// busy says that writes have queued up, so that the process has other work during a sync. A single write finds it
	// idle, and the plain call then writes a tenth more.
	busy   bool
	beside vfs.Syncer
}

func (s *syncer) sync(f vfs.File) error {
	if s.busy {
		return s.beside.Sync(f)
	}
	return f.Sync()
}

// appender appends batches to the log. After an error only Close may be called.
type appender interface {
	// Append writes a batch and returns the sequence numbers at which new segments begin. It syncs the segments that it
	// fills, but not the directory. The remaining records are durable after Sync.
	Append(b *batch) (rolled []uint64, err error)
	// End makes the next batch begin a new segment, although the newest one is not full.
	End()
	// Sync syncs the newest segment. If last is set, no more records follow, and it first removes preallocated space from
	// the file.
	Sync(last bool) error
	// Renew releases the resources of older segments. last is the sequence number of the last record. No segment is deleted
	// during the call.
	Renew(last uint64) error
	// Close closes the files.
	Close() error
}

// roll decides where segments end, by the rules of tidwall/wal: a segment ends with the record that reaches the limit. A
// segment that already exceeds the limit at open gets no more records; one that is exactly full gets one more.
type roll struct {
	size  int // bytes in the newest segment
	limit int
	ended bool // the newest segment gets no more records, whatever its size
}

func (r *roll) before() bool { return r.size > r.limit || r.ended }

func (r *roll) after(bytes int) bool {
	r.size += bytes
	return r.size >= r.limit
}
