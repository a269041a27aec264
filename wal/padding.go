package wal

import (
	"github.com/millrace/millrace/wal/internal/retryfs"
	"github.com/millrace/millrace/wal/vfs"
)

// padding keeps zeros behind the last record of a segment that was not preallocated. Only one sync
// in many then has to commit a new size of the file.
//
// Invariant: the zeros end at the segment's limit or before, so a full segment has none. One that
// ends earlier is cut.
type padding struct {
	end     int  // of the zeros; there are none unless it lies behind the last record
	written int  // size of the records at the last sync
	refused bool // the disk had no room for them
}

// Zeros are added for paddedBatches like the last one, and at least paddingBytesMin.
const (
	paddedBatches   = 32
	paddingBytesMin = 256 << 10
)

// extend adds zeros before a sync, if the next batches would pass their end.
func (p *padding) extend(f vfs.File, r *roll) error {
	batch := r.size - p.written
	p.written = r.size
	zerosPay := batch <= syncBytesMax
	needsZeros := r.size < r.limit && p.end < min(r.size+batch, r.limit)
	if p.refused || !zerosPay || !needsZeros {
		return nil
	}
	from := max(p.end, r.size)
	p.end = min(from+max(paddingBytesMin, paddedBatches*batch), r.limit)
	err := fill(f, int64(from), int64(p.end))
	if retryfs.DiskFull(err) {
		p.end, p.refused = from, true
		return f.Truncate(int64(from))
	}
	return err
}

// cut removes the zeros. That is durable with the next sync.
func (p *padding) cut(f vfs.File, r *roll) error {
	if p.end <= r.size {
		return nil
	}
	p.end = 0
	return f.Truncate(int64(r.size))
}

// prepare prepares a sync; see [appender].Sync.
func (p *padding) prepare(f vfs.File, r *roll, last bool) error {
	if last {
		return p.cut(f, r)
	}
	return p.extend(f, r)
}
