package search

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/internal/origin"
)

// logID is the number of a sequence of entries that begins at index 1. It includes the entries that
// a node has purged or skipped with a snapshot, since the checks compare whole histories.
type logID uint32

// entry is a frame of one entry. Equal entries have the same address.
type entry struct {
	id    codec.LogID
	frame codec.Frame
	// headerOnly is set on a witness, which does not store commands.
	headerOnly bool
	// membership is nil unless the entry has one.
	membership *codec.Membership
}

// same reports whether two entries are equal as far as their nodes can tell.
func (e *entry) same(other *entry) bool {
	return e == other || (e.id == other.id && (e.headerOnly || other.headerOnly))
}

// logs numbers all logs of a search.
type logs struct {
	lists[logID, *entry]
	byBytes map[string]*entry
}

func newLogs() *logs {
	return &logs{lists: newLists[logID, *entry](), byBytes: map[string]*entry{}}
}

// withFrame returns a log that continues with a frame.
func (l *logs) withFrame(log logID, f codec.Frame) (logID, error) {
	e := l.byBytes[string(f.Bytes())]
	if e == nil {
		meta := f.Meta()
		e = &entry{id: meta.LastID(), frame: f, headerOnly: meta.HeaderOnly}
		if meta.Kind == codec.EntryMembership {
			m, err := replica.ReadMembership(f)
			if err != nil {
				return 0, err
			}
			e.membership = &m
		}
		l.byBytes[string(f.Bytes())] = e
	}
	return l.with(log, e), nil
}

func (l *logs) length(log logID) codec.Index { return codec.Index(len(l.items[log])) }

func (l *logs) upTo(log logID, last codec.Index) logID { return l.prefix(log, int(last)) }

// last returns the ID of the last entry, zero for none.
func (l *logs) last(log logID) codec.LogID {
	if log == 0 {
		return codec.LogID{}
	}
	return l.items[log][len(l.items[log])-1].id
}

// holds reports whether a log has an entry with this ID. Every log holds the zero ID.
func (l *logs) holds(log logID, id codec.LogID) bool { return l.last(l.upTo(log, id.Index)) == id }

// shared returns the index up to which two logs have the same entries.
func (l *logs) shared(a, b logID) codec.Index {
	ours, theirs := l.items[a], l.items[b]
	n := 0
	for n < len(ours) && n < len(theirs) && ours[n].same(theirs[n]) {
		n++
	}
	return codec.Index(n)
}

// extends reports whether a log begins with all entries of another.
func (l *logs) extends(log, start logID) bool {
	return log == start || l.shared(log, start) == l.length(start)
}

// reusedID returns a log ID that stands for different histories in two logs, zero for none.
// Only imports may have one.
func (l *logs) reusedID(a, b logID) codec.LogID {
	ours, theirs := l.items[a], l.items[b]
	for i := int(l.shared(a, b)); i < min(len(ours), len(theirs)); i++ {
		if ours[i].id == theirs[i].id && !origin.IsImport(ours[i].id) {
			return ours[i].id
		}
	}
	return codec.LogID{}
}

// membership returns the last entry that has a membership, nil for none.
func (l *logs) membership(log logID) *entry {
	entries := l.items[log]
	for _, entry := range slices.Backward(entries) {
		if entry.membership != nil {
			return entry
		}
	}
	return nil
}
