package wal

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
)

// mark is the low-water mark of the log, stored in the RECLAIMED file: the last deleted record, and
// the state that the next one builds on. It is written after all live records of the deleted
// segments were copied, and before the files are deleted. A log that does not start with record 1
// is valid only with its mark.
//
// The mark is not a record of the log, because Open needs it before the first record: it holds the
// bounds of each group, and thereby the entries for which copies must follow. Its durable field
// keeps a copy whose original is gone from being cut off as a torn write.
//
// Layout, little endian: magic "MLRF", version (2), reserved zero (2), log (4), CRC of the last
// record (4), last (8), durable (8), number of groups (4), for each group in ascending order: group
// (8), base (8), last (8) and whether it has a vote (1); CRC32C of all before.
//
// Version 2 adds the last removal to each group: term (8), node (8), committed (1) and number of
// removals (4). It is written only if a group was removed, so that versions which know only the
// first can read all other logs.
type mark struct {
	last    uint64 // last deleted record
	crc     uint32 // of that record
	durable uint64 // last durable record when the mark was written; all copies precede it
	groups  []markGroup
}

// markGroup is the state of a group's log at the last deleted record.
type markGroup struct {
	id codec.GroupID
	bounds
	// voted is set if a vote was durable when the mark was written. It is also set if the group was
	// removed after the last deleted record, because copies of older votes may precede that
	// removal.
	voted bool
}

const (
	markMagic     = "MLRF"
	markVersion   = 1
	markVersion2  = 2 // with removals
	markFixedSize = 36
	markGroupSize = 25
	removalSize   = 21
)

// version returns the oldest version that can express the mark.
func (m *mark) version() uint16 {
	if slices.ContainsFunc(m.groups, func(g markGroup) bool { return g.removed.Lives > 0 }) {
		return markVersion2
	}
	return markVersion
}

func (m *mark) append(dst []byte, log uint32) []byte {
	le := binary.LittleEndian
	start, version := len(dst), m.version()
	dst = append(dst, markMagic...)
	dst = le.AppendUint16(dst, version)
	dst = append(dst, 0, 0)
	dst = le.AppendUint32(dst, log)
	dst = le.AppendUint32(dst, m.crc)
	dst = le.AppendUint64(dst, m.last)
	dst = le.AppendUint64(dst, m.durable)
	dst = le.AppendUint32(dst, uint32(len(m.groups)))
	for _, g := range m.groups {
		dst = le.AppendUint64(dst, uint64(g.id))
		dst = le.AppendUint64(dst, uint64(g.base))
		dst = le.AppendUint64(dst, uint64(g.last))
		dst = append(dst, flag(g.voted))
		if version == markVersion2 {
			dst = le.AppendUint64(dst, uint64(g.removed.Vote.Leader.Term))
			dst = le.AppendUint64(dst, uint64(g.removed.Vote.Leader.Node))
			dst = append(dst, flag(g.removed.Vote.Committed))
			dst = le.AppendUint32(dst, g.removed.Lives)
		}
	}
	return le.AppendUint32(dst, codec.Checksum(dst[start:]))
}

func flag(on bool) byte {
	if on {
		return 1
	}
	return 0
}

func parseMark(b []byte, log uint32) (*mark, error) {
	if len(b) < markFixedSize+4 || string(b[:4]) != markMagic {
		return nil, fmt.Errorf("not a RECLAIMED file (%d bytes): %w", len(b), codec.ErrCorrupt)
	}
	le := binary.LittleEndian
	end := len(b) - 4
	if got, want := codec.Checksum(b[:end]), le.Uint32(b[end:]); got != want {
		return nil, fmt.Errorf("checksum %08x, stored %08x: %w", got, want, codec.ErrCorrupt)
	}
	version, groupSize := le.Uint16(b[4:]), markGroupSize
	switch version {
	case markVersion:
	case markVersion2:
		groupSize += removalSize
	default:
		return nil, fmt.Errorf("format version %d, want %d or %d: %w", version, markVersion, markVersion2, codec.ErrVersion)
	}
	if got := le.Uint32(b[8:]); got != log {
		return nil, fmt.Errorf("file of log %08x, want %08x: %w: %w", got, log, errForeign, codec.ErrCorrupt)
	}
	f := &mark{crc: le.Uint32(b[12:]), last: le.Uint64(b[16:]), durable: le.Uint64(b[24:])}
	n := uint64(le.Uint32(b[32:]))
	wellFormed := n*uint64(groupSize) == uint64(end-markFixedSize) && b[6] == 0 && b[7] == 0
	// A segment is deleted only once a later record is durable; see [catalog.dead].
	plausible := f.last > 0 && f.durable > f.last
	if !wellFormed || !plausible {
		return nil, fmt.Errorf("%d groups in %d bytes, reserved bytes %d and %d, last deleted record %d of %d durable ones: %w", n, len(b),
			b[6], b[7], f.last, f.durable, codec.ErrCorrupt)
	}
	for b = b[markFixedSize:end]; len(b) > 0; b = b[groupSize:] {
		g := markGroup{id: codec.GroupID(le.Uint64(b)), voted: b[24] == 1,
			bounds: bounds{base: codec.Index(le.Uint64(b[8:])), last: codec.Index(le.Uint64(b[16:]))}}
		outOfOrder := len(f.groups) > 0 && f.groups[len(f.groups)-1].id >= g.id
		if g.last < g.base || b[24] > 1 || outOfOrder {
			return nil, fmt.Errorf("group %d holds %d to %d, vote flag %d: %w", g.id, g.base+1, g.last, b[24], codec.ErrCorrupt)
		}
		if version == markVersion2 {
			g.removed = codec.Removal{Lives: le.Uint32(b[42:]), Vote: codec.Vote{Committed: b[41] == 1,
				Leader: codec.LeaderID{Term: codec.Term(le.Uint64(b[25:])), Node: codec.NodeID(le.Uint64(b[33:]))}}}
			if b[41] > 1 || (g.removed.Lives == 0 && !g.removed.Vote.IsZero()) {
				return nil, fmt.Errorf("group %d was removed %d times, with vote %v and vote flag %d: %w", g.id, g.removed.Lives,
					g.removed.Vote, b[41], codec.ErrCorrupt)
			}
		}
		f.groups = append(f.groups, g)
	}
	if f.version() != version {
		return nil, fmt.Errorf("format version %d, but no group was removed: %w", version, codec.ErrCorrupt)
	}
	return f, nil
}

// readMark reads the mark in a directory, or returns an empty one if there is none.
func readMark(fsys vfs.FS, dir string, log uint32) (*mark, error) {
	name := filepath.Join(dir, markName)
	b, err := vfs.ReadFile(fsys, name, nil)
	if errors.Is(err, fs.ErrNotExist) {
		return &mark{crc: log}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("wal: read %s: %w", name, err)
	}
	f, err := parseMark(b, log)
	if err != nil {
		return nil, damaged(name, 0, err)
	}
	return f, nil
}

// write replaces the RECLAIMED file. The caller syncs the directory.
func (m *mark) write(fsys vfs.FS, dir string, log uint32) error {
	slices.SortFunc(m.groups, func(x, y markGroup) int { return cmp.Compare(x.id, y.id) })
	return writeAtomic(fsys, filepath.Join(dir, markName), m.append(nil, log))
}

// markBehind returns the mark for deleting the first n segments. Its groups are not sorted.
func (c *catalog) markBehind(n int) *mark {
	last := c.segments[n-1]
	f := &mark{last: last.last, crc: last.crc, durable: c.last}
	at := map[codec.GroupID]bounds{}
	for _, s := range c.segments[:n] {
		for _, e := range s.ends {
			at[e.id] = e.bounds
		}
	}
	for id, g := range c.groups {
		held, changed := at[id]
		if !changed {
			held = c.start[id]
		}
		voted := g.voteAt.seq != 0 || held.removed.Lives < g.removed.Lives
		if voted || held != (bounds{}) {
			f.groups = append(f.groups, markGroup{id, held, voted})
		}
	}
	return f
}
