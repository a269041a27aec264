package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
)

// durableHint names a recently durable record and the first record of its segment. It is stored in
// the DURABLE file, which lets Open notice that the newest segment was deleted or replaced by an
// older copy.
//
// The file is only a hint. It is overwritten in place when a segment begins and when the log
// closes, and never synced, so it costs the log nothing. After a power failure it may be older,
// which is still true, or damaged; Open ignores a damaged one.
//
// Layout, little endian: magic "MLRD", version (2), reserved zero (2), log (4), record (8), first
// record of its segment (8), CRC32C of all before.
type durableHint struct{ record, first uint64 }

const (
	hintMagic   = "MLRD"
	hintVersion = 1
	hintSize    = 32
)

func (h durableHint) append(dst []byte, log uint32) []byte {
	le := binary.LittleEndian
	start := len(dst)
	dst = append(dst, hintMagic...)
	dst = le.AppendUint16(dst, hintVersion)
	dst = append(dst, 0, 0)
	dst = le.AppendUint32(dst, log)
	dst = le.AppendUint64(dst, h.record)
	dst = le.AppendUint64(dst, h.first)
	return le.AppendUint32(dst, codec.Checksum(dst[start:]))
}

// parseHint returns the zero hint unless b is a valid DURABLE file of this log.
func parseHint(b []byte, log uint32) (w durableHint) {
	le := binary.LittleEndian
	if len(b) == hintSize {
		w = durableHint{le.Uint64(b[12:]), le.Uint64(b[20:])}
	}
	if string(w.append(nil, log)) != string(b) {
		return durableHint{}
	}
	return w
}

func (h durableHint) write(fsys vfs.FS, dir string, log uint32) error {
	name := filepath.Join(dir, hintName)
	if vfs.Linked(fsys, name) { // a backup with a newer hint than its segments would not open
		if err := fsys.Remove(name); err != nil {
			return err
		}
	}
	f, err := fsys.OpenFile(name, os.O_CREATE|os.O_WRONLY, filePerm)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(h.append(nil, log), 0)
	return errors.Join(err, f.Close())
}

// newest returns a hint for the last record, or the zero hint if there is none. That record is not
// in the tail if its batch has filled a segment.
func (c *catalog) newest() durableHint {
	if c.last < c.segments[0].first {
		return durableHint{}
	}
	return durableHint{c.last, c.segmentOf(c.last).first}
}

// writeSealHint stores the last record that the seal proves durable. The seal's own batch is not
// proven.
func (l *Log) writeSealHint() {
	c, proven := l.catalog, l.writer.batch.first-1
	if c.sealed && proven >= c.segments[0].first {
		l.reclaimer.writeHint(durableHint{proven, c.segmentOf(proven).first})
	}
}

// checkHint returns an error if the log ends before the record in the DURABLE file.
func (s *scan) checkHint(logger *slog.Logger) error {
	name := filepath.Join(s.dir, hintName)
	b, err := vfs.ReadFile(s.fsys, name, nil)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		logger.Warn("the DURABLE file could not be read; if the newest segment was lost, that goes unnoticed",
			"file", name, "error", err)
		b = nil
	}
	w := parseHint(b, s.log)
	if w.record <= s.last {
		return nil
	}
	held := segmentName(filepath.Join(s.dir, segmentFolder), w.first)
	what := fmt.Errorf("the log ends with record %d: %w", s.last, codec.ErrCorrupt)
	offset := s.tail.size
	switch {
	case missing(s.fsys, held):
		what = fmt.Errorf("file is missing; the log ends with record %d in %s: %w",
			s.last, s.tailSegment().name, codec.ErrCorrupt)
		offset = 0
	case s.bad != nil: // not a torn write after all
		held = s.list.segments[s.bad.segment].name
		offset = s.bad.offset
		what = s.bad.err
	}
	return fmt.Errorf("%w; according to %s, record %d was durable. Restore the newest copy of the file; if there is none, entries that "+
		"this node acknowledged are lost, and the node must be replaced", damaged(held, offset, what), name, w.record)
}
