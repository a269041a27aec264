package wal

import (
	"fmt"

	"github.com/millrace/millrace/wal/vfs"
)

// pages pads records to whole pages, for direct writes. The first page begins with records that are
// durable already. Writing them again is safe, because a torn write leaves each byte old or new,
// and here both are the same. The page cache does no different.
//
// Owner: the writer goroutine.
type pages struct {
	head   [pageBytes]byte // starts with the durable bytes of the segment's last page
	buffer buffer
}

// load reads the last page of a segment whose records end at an offset.
func (p *pages) load(f vfs.File, end int) error {
	head := p.head[:end%pageBytes]
	if n, err := f.ReadAt(head, int64(end-len(head))); n < len(head) {
		return fmt.Errorf("read %d bytes before offset %d: %w", len(head), end, err)
	}
	return nil
}

// around returns the pages that put records at an offset, followed by at least the given number of
// zeros, and where they begin. They are valid until the next call of any method.
func (p *pages) around(records []byte, offset, zeros int) (whole []byte, at int) {
	head := offset % pageBytes
	size := (head + len(records) + zeros + pageBytes - 1) / pageBytes * pageBytes
	whole = p.buffer.get(size)[:size]
	copy(whole, p.head[:head])
	copy(whole[head:], records)
	clear(whole[head+len(records):])
	return whole, offset - head
}

// durable notes that records at an offset have been synced.
func (p *pages) durable(records []byte, offset int) {
	if last := (offset + len(records)) % pageBytes; last <= len(records) {
		copy(p.head[:], records[len(records)-last:])
	} else {
		copy(p.head[offset%pageBytes:], records)
	}
	p.buffer.release()
}
