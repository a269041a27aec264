package session

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"sync/atomic"
)

// Share is a copy-on-write view of a table, so that a snapshot can be written while entries are
// applied. It references the table's sessions instead of copying hundreds of megabytes, and the
// table copies a session before changing it. One goroutine at a time may read a Share, concurrently
// with the table's owner.
type Share struct {
	table       *Table
	epoch       uint64
	first, last *session // in the ring; sessions after last came later
	sessions    int
	version     byte
	size        int64 // of the encoding; 0 until computed
	released    atomic.Bool
}

// Share returns a view of the current table. No answer may be pending. The caller must call
// [Share.Release], or the table never frees old sessions.
func (t *Table) Share() *Share {
	if t.pending > 0 {
		panic(fmt.Sprintf("BUG: Share of a session table with %d pending answers", t.pending))
	}
	t.epoch++
	t.shares.Add(1)
	s := &Share{
		table: t, epoch: t.epoch, first: t.root.next, last: t.root.prev, sessions: len(t.sessions),
		version: TableVersion,
	}
	if t.storesDigests {
		s.version = TableVersion2
	}
	return s
}

// Release ends the use of the share, so that [Table.Sweep] can free the sessions that the table
// kept for it. It returns false if it was called before.
func (s *Share) Release() bool {
	if !s.released.CompareAndSwap(false, true) {
		return false
	}
	s.table.shares.Add(-1)
	return true
}

// each calls fn for the sessions, least recently used first, until it returns false.
func (s *Share) each(fn func(*session) bool) {
	if s.sessions == 0 {
		return
	}
	for x := s.first; ; x = x.next {
		// The ring also has the sessions that were retired earlier, and are kept for older shares.
		retiredIn := x.retiredIn.Load()
		visible := retiredIn == 0 || retiredIn >= s.epoch
		if visible && !fn(x) {
			return
		}
		// Stop before reading last.next, which the table's owner may be changing.
		if x == s.last {
			return
		}
	}
}

// Size returns the number of bytes that WriteTo writes.
func (s *Share) Size() int64 {
	if s.size == 0 {
		var scratch []byte
		s.size = int64(len(s.appendHead(nil)))
		s.each(func(x *session) bool {
			scratch = x.appendHead(scratch[:0])
			s.size += int64(len(scratch))
			for i := range x.records {
				scratch = x.records[i].appendHead(scratch[:0])
				s.size += int64(len(scratch) + len(x.records[i].data))
			}
			return true
		})
	}
	return s.size
}

// WriteTo writes the table's encoding; see [Table.AppendTo]. It buffers at most one answer and
// 64 KiB.
func (s *Share) WriteTo(w io.Writer) (written int64, err error) {
	const flushBytes = 64 << 10
	buf := s.appendHead(nil)
	flush := func() bool {
		var n int
		n, err = w.Write(buf)
		written += int64(n)
		buf = buf[:0]
		return err == nil
	}
	s.each(func(x *session) bool {
		buf = x.appendHead(buf)
		for i := range x.records {
			buf = append(x.records[i].appendHead(buf), x.records[i].data...)
			if len(buf) >= flushBytes && !flush() {
				return false
			}
		}
		return true
	})
	if err == nil && len(buf) > 0 {
		flush()
	}
	return written, err
}

// AppendTo appends the table's encoding to dst. No answer may be pending. The layout is:
//
//	version, number of sessions
//	for each session, least recently used first:
//		ID, limit for answers in bytes, acknowledged serial, number of commands
//		for each command:
//			serial; term, node and index of its entry
//			state of its answer: 1 lost, or 2 stored; in version 2, plus 4 if it has a digest
//			the digest, if any: CRC-32 and CRC-32C of the command, 4 bytes little endian each
//			the answer, if stored: its length and data
//
// The version and the state are single bytes. All other numbers are uvarints in their shortest
// form, so equal tables have equal encodings.
func (t *Table) AppendTo(dst []byte) []byte {
	s := t.Share()
	defer s.Release()
	out := bytes.NewBuffer(dst)
	_, _ = s.WriteTo(out) // a buffer accepts everything
	return out.Bytes()
}

func (s *Share) appendHead(dst []byte) []byte {
	return binary.AppendUvarint(append(dst, s.version), uint64(s.sessions))
}

func (s *session) appendHead(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(s.id))
	dst = binary.AppendUvarint(dst, s.bytesMax)
	dst = binary.AppendUvarint(dst, s.answered)
	return binary.AppendUvarint(dst, uint64(len(s.records)))
}

// appendHead appends a command's record without the data of its answer.
func (r *record) appendHead(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, r.serial)
	dst = binary.AppendUvarint(dst, uint64(r.at.Leader.Term))
	dst = binary.AppendUvarint(dst, uint64(r.at.Leader.Node))
	dst = binary.AppendUvarint(dst, uint64(r.at.Index))
	if r.digestState == digestStored {
		dst = append(dst, byte(r.state)|flagDigest)
		dst = binary.LittleEndian.AppendUint64(dst, r.digest)
	} else {
		dst = append(dst, byte(r.state))
	}
	if r.state == answerKept {
		dst = binary.AppendUvarint(dst, uint64(len(r.data)))
	}
	return dst
}
