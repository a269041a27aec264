package consensus

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/origin"
)

// The base of a log is the entry before its first one, or nothing. A purge moves it after a
// snapshot; a received snapshot that the log lacks replaces the whole log by a base (a jump). The
// base is committed, so every established leader has the same entries before it, and a previous log
// id there matches without comparison. The base includes its membership, whose entry may be purged
// while a later one is truncated.

// A cluster created from an imported state begins with an entry that stands for that state. Until a
// leader appends to it, the entry promises nothing: the node discards it if a leader began
// differently, and takes that leader's state.
//
// That entry has two forms. [origin.IsImport] recognizes the present one, whose index is at
// least 2. Up to version 0.9, the first membership at index 1 stood for the state; [origin.IsFirst]
// recognizes that. [origin.IsLeaderless] is true of both, and so a base of either form counts as
// imported here.

// onlyImported reports whether the log is an imported base with no entry after it.
func (l *raftLog) onlyImported() bool {
	return l.last == l.base && !l.base.IsZero() && origin.IsLeaderless(l.base)
}

// isImport reports whether this log began with an imported state at that index. A peer's
// acknowledgement of it promises nothing: no commit depends on it, and the peer may lose it to a
// damaged file or to another leader's import. Such a loss is no sign that the peer's disk was
// restored from an older copy.
func (c *Core) isImport(index codec.Index) bool { return index != 0 && index == c.log.imported }

// checkOrigin marks the log as obsolete if the leader's cluster began with another state than this
// log. If the base is an [origin.IsImport], it also clears the mark unless they are known to
// differ.
func (c *Core) checkOrigin(in *Input) {
	at, kind := in.Message.Log, in.Message.Kind
	switch {
	case !c.log.onlyImported():
	case origin.IsFirst(c.log.base):
		// An append names the entry before its frame. At index 1 that is the leader's first entry,
		// and at index 0 the leader is about to send its own. An append further on says nothing
		// about the first entry, so the absence of a mismatch does not clear the mark.
		if kind == codec.MessageAppend && at.Index <= 1 && at != c.log.base {
			c.logObsolete = true
		}
	case kind == codec.MessageSnapshot:
		c.logObsolete = !origin.Same(in.Base, c.log.baseAt(c.log.base))
	default:
		// Different imports may have equal log IDs, so the engine compares the clusters'
		// fingerprints. OtherOrigin is also false if it doesn't know the leader's, but it then
		// refuses appends that could match this import (rule 3 of package peers).
		c.logObsolete = in.OtherOrigin
	}
}

// replacementIndex returns the index that a snapshot must reach to replace this obsolete log.
func (c *Core) replacementIndex() codec.Index {
	if c.unwrittenBase == nil {
		return c.log.base.Index + 1 // a stored log can only begin anew after its base
	}
	// Nothing is stored yet, so the log can begin anew even at the lowest index that an import can
	// have. A base at index 1 is lower still, and can be replaced at its own index.
	return min(c.log.base.Index, origin.ImportIndexMin)
}

// replacesObsolete reports whether a snapshot can replace this obsolete log.
func (c *Core) replacesObsolete(in *Input) bool {
	id, own := in.Base.ID, c.log.base
	switch {
	case id.Index > own.Index:
		return true
	case id.Index < c.replacementIndex():
		return false
	case in.MetadataOnly:
		// No state would replace the imported one. As that reaches the new base,
		// [Core.wantsSnapshot] would take it for the leader's state and never ask for the real one.
		return false
	case origin.IsImport(own) && id.Compare(own) < 0:
		// A node starts from the snapshot with the greatest log ID, so a crash would bring this
		// import back.
		return false
	}
	return true
}

// purge makes the last entry of a frame the base. The entry is durable.
func (l *raftLog) purge(to codec.LogID) {
	gone := l.frames.Len()
	if to != l.last {
		gone = l.frames.find(to.Index + 1)
	}
	l.frames.DropFirst(gone)
	// The entries of each leader form one element of runs. Those that end by the new base go.
	firstKept := 0
	for firstKept+1 < len(l.runs) && l.runs[firstKept+1].first <= to.Index+1 {
		firstKept++
	}
	if to == l.last {
		l.runs = l.runs[:0]
	} else {
		l.runs = append(l.runs[:0], l.runs[firstKept:]...)
		l.runs[0].first = to.Index + 1
	}
	before := 0
	for before+1 < len(l.memberships) && l.memberships[before+1].id.Index <= to.Index {
		before++
	}
	kept := append(l.memberships[:0], l.memberships[before:]...)
	clear(l.memberships[len(kept):])
	l.memberships = kept
	if l.headersTo <= to.Index {
		// The last frame that came without its entries, as a witness gets them, is gone.
		l.headersTo = 0
	}
	l.base = to
}

// jump replaces the whole log by a base in write seq. It keeps the base's membership.
func (l *raftLog) jump(base *codec.LogBase, seq uint64) {
	pending := l.pending
	pending.clear()
	pending.push(pendingWrite{seq: seq, last: base.ID.Index})
	*l = raftLog{group: l.group, pending: pending}
	l.begin(base)
}

func (l *raftLog) begin(base *codec.LogBase) {
	l.base, l.last = base.ID, base.ID
	if origin.IsLeaderless(base.ID) {
		l.imported = base.ID.Index
	}
	if !base.Membership.ID.IsZero() {
		record := memberRecord{id: base.Membership.ID, membership: &base.Membership.Membership}
		l.memberships = append(l.memberships, record)
	}
}

// frameEnd returns the greatest index up to limit at which a frame ends, so that the log can begin
// after it.
func (l *raftLog) frameEnd(limit codec.Index) codec.Index {
	if limit >= l.last.Index || limit <= l.base.Index {
		return min(max(limit, l.base.Index), l.last.Index)
	}
	return l.frames.At(l.frames.find(limit+1)).first - 1
}

// baseAt describes a log that begins after the given entry, which is in this log or its base.
func (l *raftLog) baseAt(id codec.LogID) *codec.LogBase {
	base := &codec.LogBase{ID: id}
	for i := range l.memberships {
		if m := &l.memberships[i]; m.id.Index <= id.Index {
			base.Membership = codec.MembershipRecord{ID: m.id, Membership: *m.membership}
		}
	}
	return base
}
