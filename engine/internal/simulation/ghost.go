package simulation

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/codec"
)

// ghostEntry is an entry as written to a log. chain is a hash of it and all entries before it, so
// equal chains mean equal logs. A witness's entry without data (bare) takes the chain recorded when
// the entry was first written anywhere.
//
// The ghost takes entries from the log's caller and not from the core, and uses its own hash
// function.
type ghostEntry struct {
	id    codec.LogID
	kind  codec.EntryKind
	bare  bool
	chain uint64
}

func (e ghostEntry) is(other ghostEntry) bool { return e.id == other.id && e.chain == other.chain }

// past is the entry under a log id and everything before it, as first written anywhere.
type past struct {
	before, chain uint64
	kind          codec.EntryKind
	membership    *codec.Membership // of a membership entry
}

// ghostLog is the expected contents of a log. entries begin at index 1, including those purged or
// replaced by a snapshot.
type ghostLog struct {
	vote    codec.Vote
	base    codec.Index // the log begins after it
	entries []ghostEntry
	members []codec.Index // indexes of membership entries, ascending
}

func (g *ghostLog) last() codec.LogID {
	if n := len(g.entries); n > 0 {
		return g.entries[n-1].id
	}
	return codec.LogID{}
}

func (g *ghostLog) holds(id codec.LogID) bool {
	if id.Index == 0 {
		return id.IsZero()
	}
	return id.Index <= codec.Index(len(g.entries)) && g.entries[id.Index-1].id == id
}

// contains is [ghostLog.holds] for entries whose log id may have been used twice.
func (g *ghostLog) contains(e ghostEntry) bool {
	return g.holds(e.id) && g.chainAt(e.id.Index) == e.chain
}

func (g *ghostLog) chainAt(i codec.Index) uint64 {
	if i == 0 {
		return 0
	}
	return g.entries[i-1].chain
}

func (g *ghostLog) memberAt() codec.LogID { return g.memberBefore(0) }

// memberBefore returns the log id of the membership entry back places before the newest, or zero.
func (g *ghostLog) memberBefore(back int) codec.LogID {
	n := len(g.members) - 1 - back
	if n < 0 {
		return codec.LogID{}
	}
	return g.entries[g.members[n]-1].id
}

// memberUpTo returns the log id of the newest membership entry up to an index, or zero.
func (g *ghostLog) memberUpTo(i codec.Index) codec.LogID {
	n := len(g.members)
	for n > 0 && g.members[n-1] > i {
		n--
	}
	if n == 0 {
		return codec.LogID{}
	}
	return g.entries[g.members[n-1]-1].id
}

func (g *ghostLog) clone() ghostLog {
	return ghostLog{vote: g.vote, base: g.base, entries: append([]ghostEntry(nil), g.entries...), members: append([]codec.Index(nil), g.members...)}
}

// ghostRecord is one record of a write: a vote, jump, truncation, frame or purge.
type ghostRecord struct {
	seq     uint64 // of its write
	vote    codec.Vote
	hasVote bool
	jump    []ghostEntry // all entries covered by the snapshot that replaces the log
	cut     int          // number of entries to keep; -1 if nothing is truncated
	entries []ghostEntry
	purge   codec.Index // the log begins after it from now on; 0 if nothing is purged
}

func (g *ghostLog) apply(r *ghostRecord) {
	if r.hasVote {
		g.vote = r.vote
	}
	if len(r.jump) > 0 {
		g.base, g.entries, g.members = codec.Index(len(r.jump)), slices.Clone(r.jump), g.members[:0]
		g.noteMembers(r.jump)
	}
	if r.cut >= 0 {
		g.entries = g.entries[:r.cut]
		for n := len(g.members); n > 0 && g.members[n-1] > codec.Index(r.cut); n-- {
			g.members = g.members[:n-1]
		}
	}
	g.noteMembers(r.entries)
	g.entries = append(g.entries, r.entries...)
	g.base = max(g.base, r.purge)
}

func (g *ghostLog) noteMembers(entries []ghostEntry) {
	for i := range entries {
		if entries[i].kind == codec.EntryMembership {
			g.members = append(g.members, entries[i].id.Index)
		}
	}
}

// ghost is the expected state of a node's log: mem includes all submitted writes, disk only durable
// ones. A crash may lose any suffix of the records between them.
//
// Owner: the run.
type ghost struct {
	mem, disk ghostLog
	pending   []ghostRecord
	unwritten bool // disk begins with an imported state that only the snapshot records; the log records it with its first entry
}

func (g *ghost) imports(entries []ghostEntry) {
	for _, l := range [...]*ghostLog{&g.mem, &g.disk} {
		l.apply(&ghostRecord{jump: entries, cut: -1})
	}
	g.unwritten = true
}

func (g *ghost) clone() ghost {
	return ghost{mem: g.mem.clone(), disk: g.disk.clone(), pending: append([]ghostRecord(nil), g.pending...), unwritten: g.unwritten}
}

// submit records a write. entries are those of its frame, jump those covered by its Jump.
func (g *ghost) submit(w *codec.LogWrite, jump, entries []ghostEntry) {
	add := func(r ghostRecord) {
		r.seq = w.Seq
		g.pending = append(g.pending, r)
		g.mem.apply(&r)
	}
	if w.HasVote {
		add(ghostRecord{hasVote: true, vote: w.Vote, cut: -1})
	}
	if w.Jump != nil {
		add(ghostRecord{jump: jump, cut: -1})
	}
	if w.HasTruncate {
		add(ghostRecord{cut: int(w.Truncate)})
	}
	if len(entries) > 0 {
		add(ghostRecord{cut: -1, entries: entries})
	}
	if w.Purge != nil {
		add(ghostRecord{cut: -1, purge: w.Purge.ID.Index})
	}
}

// entriesOf returns the entries of a frame. chain is that of the entries before it.
func (k *checker) entriesOf(chain uint64, f codec.Frame) ([]ghostEntry, error) {
	m := f.Meta()
	entries := make([]ghostEntry, 0, m.Count)
	if !m.HeaderOnly {
		decoded, err := f.AppendEntries(k.decoded[:0])
		if err != nil {
			return nil, err
		}
		k.decoded = decoded
		for i := range decoded {
			e := &decoded[i]
			chain = chainWith(chain, e)
			entries = append(entries, ghostEntry{id: e.ID, kind: e.Kind, chain: chain})
		}
		return entries, nil
	}
	for i := range codec.Index(m.Count) {
		id := codec.LogID{Leader: m.Leader, Index: m.First + i}
		p, ok := k.pasts[id]
		for _, again := range k.reused[id] {
			if again.before == chain { // a header does not say which entry it stands for; its leader has the newest
				p = again
			}
		}
		if !ok || p.before != chain || p.kind != m.Kind {
			return nil, fmt.Errorf("%w: the header of %v, which was not written there", ErrViolation, id)
		}
		chain = p.chain
		entries = append(entries, ghostEntry{id: id, kind: m.Kind, bare: true, chain: chain})
	}
	return entries, nil
}

func chainWith(chain uint64, e *codec.Entry) uint64 {
	for _, v := range [...]uint64{uint64(e.ID.Leader.Term), uint64(e.ID.Leader.Node), uint64(e.ID.Index), uint64(e.Kind), hashBytes(e.Data)} {
		chain = mix(chain, v)
	}
	return chain
}

// flush records that writes up to seq are durable, and reports whether a vote was among them.
func (g *ghost) flush(seq uint64) (voted bool) {
	n := 0
	for ; n < len(g.pending) && g.pending[n].seq <= seq; n++ {
		g.disk.apply(&g.pending[n])
		voted = voted || g.pending[n].hasVote
		g.unwritten = g.unwritten && len(g.pending[n].jump) == 0
	}
	g.pending = append(g.pending[:0], g.pending[n:]...)
	return voted
}

// restart compares the log state after a restart with the expected ones and adopts it. It reports
// whether the log had that state at some time since the last report.
func (g *ghost) restart(st *codec.LogState) bool {
	if g.unwritten {
		g.disk, g.unwritten = ghostLog{vote: g.disk.vote}, false
	}
	for k := 0; ; k++ {
		if g.disk.is(st) {
			break
		}
		if k == len(g.pending) {
			return false
		}
		g.disk.apply(&g.pending[k])
	}
	g.pending = g.pending[:0]
	g.mem = g.disk.clone()
	return true
}

// is reports whether a log state has exactly these entries and this vote. Data is compared when
// entries are applied or sent.
func (g *ghostLog) is(st *codec.LogState) bool {
	last := g.base
	if !g.begins(&st.Base) {
		return false
	}
	for i := range st.Frames {
		f := &st.Frames[i]
		if f.First != last+1 || f.Last() > codec.Index(len(g.entries)) {
			return false
		}
		last = f.Last()
		for _, at := range [...]codec.Index{f.First, last} {
			if e := &g.entries[at-1]; e.id.Leader != f.Leader || e.kind != f.Kind || e.bare != f.HeaderOnly {
				return false
			}
		}
	}
	members := g.members
	for len(members) > 0 && members[0] <= g.base {
		members = members[1:]
	}
	if len(st.Memberships) != len(members) {
		return false
	}
	for i := range st.Memberships {
		if id := st.Memberships[i].ID; !g.holds(id) || members[i] != id.Index {
			return false
		}
	}
	return st.Vote == g.vote && last == codec.Index(len(g.entries))
}

// begins reports whether the log begins after base b with the right membership.
func (g *ghostLog) begins(b *codec.LogBase) bool {
	return b.ID.Index == g.base && g.holds(b.ID) && b.Membership.ID == g.memberUpTo(g.base)
}
