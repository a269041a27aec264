package peers

import (
	"errors"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
)

// Table is all that the member of one group knows of its peers.
//
// Owner: the member's rounds, except for the [Book].
type Table struct {
	*Book
	cfg       consensus.Config
	clusterID string
	m         Member
	core      *consensus.Core

	rows        []*Peer     // by ID
	soleVoter   bool        // this node is the only voter
	start       codec.LogID // last entry when the process started, at opened
	opened      consensus.Instant
	fingerprint uint64 // of this member's cluster; 0 if unknown
	Untrusted   uint64 // packets that rules 1 and 2 dropped
	history     history
	greetings   greetings

	// held are packets that may be admitted later; see [Table.hold].
	held      []codec.Packet
	heldBytes int
}

// Member is the member that the table belongs to.
type Member interface {
	// Status is that after the newest step, and Now the time of the round.
	Status() *consensus.Status
	Now() consensus.Instant
	Step(consensus.Input)
	Fail(error)
	// Notice reports a change.
	Notice(event.Notice)
	// Refused tells callers that wait for a peer why the two nodes can't work together.
	Refused(peer codec.NodeID, cause error)
	Send(codec.Lane, codec.Packet)
	SendFact(to codec.NodeID, lane codec.Lane, about Fact, m codec.Message)
}

// Fact is what a node tells its peers about itself.
type Fact uint8

// The facts, besides those in handshakes and in requests for votes.
const (
	Digest  Fact = 1 // of its log up to an entry; see history.go
	Running Fact = 2 // the number of its run, and how far it has got; see greeting.go
)

// Peer is a row of the table: what this member knows of another node.
type Peer struct {
	id codec.NodeID

	// Rules 1 and 2.
	met   bool // it has connected while it was a member
	heard bool // its packets may be processed
	lost  bool // it was not heard since packets to it may have been lost, or ever

	// Rules 3 to 6.
	conflict    Conflict
	cause       error             // of that, unless it is accepted
	differs     codec.LogID       // with [Diverged]: an entry up to which the logs differ
	fingerprint uint64            // of its cluster, as it last told; 0 if unknown
	candidacy   codec.LeaderID    // for which it last asked for a vote
	candidate   uint64            // the fingerprint that it told with that
	answered    consensus.Instant // right after it last told that, or could not be reached
	checked     codec.LeaderID    // the leadership, or candidacy, of this node to which it has told that, and so may follow
	wrongKind   bool              // it was opened as a witness but is none, or the reverse
	stream      uint64            // the newest one that began with a digest
	told        codec.LogID       // the entry whose digest the peer has told last
	toldPast    codec.Past

	// Rule 7.
	greets  int // how often it is still to be greeted, next at greetAt
	greetAt consensus.Instant
	toldEnd bool        // it has told the end of its log since this node's run began
	end     codec.LogID // that end
}

// Conflict says why a peer and this member can't work together. Greater values are more certain.
type Conflict uint8

// The conflicts.
const (
	NoConflict   Conflict = iota
	OtherDisk             // it knows this node by another data directory
	OtherCluster          // its cluster began differently
	Diverged              // its log differs from this one
)

// NewTable returns the table of a member with this state.
func NewTable(cfg consensus.Config, clusterID string, book *Book, m Member, core *consensus.Core, state *codec.LogState, floor Floor) *Table {
	t := &Table{Book: book, cfg: cfg, clusterID: clusterID, m: m, core: core, history: newHistory(core, cfg.Witness, state)}
	t.start, t.opened = core.Status().LastLog, m.Now()
	t.greetings.start(floor)
	t.fingerprint = book.Fingerprint()
	for _, x := range append([]codec.MembershipRecord{state.Base.Membership, state.Snapshot.Membership}, state.Memberships...) {
		if isFirst(x.ID) {
			t.noteFirst(&x)
			break
		}
	}
	for _, id := range t.Nodes() {
		t.row(id).met = t.Run(id) != Run{} // only members' are saved
	}
	t.SetMembers(core.Membership())
	t.lookAtAll()
	return t
}

// row returns a peer's row.
func (t *Table) row(id codec.NodeID) *Peer {
	i := 0
	for i < len(t.rows) && t.rows[i].id < id {
		i++
	}
	if i == len(t.rows) || t.rows[i].id != id {
		t.rows = slices.Insert(t.rows, i, &Peer{id: id})
	}
	return t.rows[i]
}

// SetMembership takes the core's membership over.
func (t *Table) SetMembership() {
	now := t.core.Membership()
	if at := t.core.Status().MemberAt; now != nil && isFirst(at) {
		t.noteFirst(&codec.MembershipRecord{ID: at, Membership: *now})
	}
	for _, id := range t.SetMembers(now) {
		t.m.Notice(event.Notice{Kind: event.PeerWrongDisk, Peer: id})
	}
	t.lookAtAll()
}

// lookAtAll applies a new membership to the rows.
func (t *Table) lookAtAll() {
	m := t.core.Membership()
	t.soleVoter = m != nil && !t.core.LacksFormer() && !slices.ContainsFunc(m.Configs, func(c codec.VoterConfig) bool {
		return len(c.Voters) != 1 || c.Voters[0] != t.cfg.Node
	})
	for _, id := range t.Nodes() {
		if t.Look(id); !t.IsMember(id) {
			t.row(id).checked = codec.LeaderID{}
		}
	}
}

// isOutsider reports whether a node can't belong to this cluster (rule 2): this node is the only voter, and the other one was never a member.
// In a membership of the past, this node may have been the only voter then.
func (t *Table) isOutsider(row *Peer) bool { return t.soleVoter && !row.met }

// WasMember reports whether a node has connected while it was a member.
func (t *Table) WasMember(id codec.NodeID) bool { return t.row(id).met }

// Matches reports whether a peer has just shown that its log is the same as this one up to an entry.
func (t *Table) Matches(id codec.NodeID, entry codec.LogID) bool {
	row, ours := t.row(id), t.history.at(entry)
	return row.told == entry && row.toldPast == ours && ours.Origin != 0
}

// Look finds out whether the packets of a node may be processed now. It reports whether that is new.
func (t *Table) Look(id codec.NodeID) (news bool) {
	t.forgetEvicted()
	row := t.row(id)
	hears, _ := t.Hears(id)
	news = hears && !row.heard
	row.heard, row.met, row.lost = hears, row.met || hears && t.IsMember(id), row.lost || news
	return news
}

// forgetEvicted drops what is kept about unknown nodes that the registry has evicted, once there are many. A leader is still heard: its log
// will tell which nodes are members.
func (t *Table) forgetEvicted() {
	if len(t.rows) > 2*UnknownPeersMax {
		known := t.Nodes()
		t.rows = slices.DeleteFunc(slices.Clone(t.rows), func(p *Peer) bool {
			_, found := slices.BinarySearch(known, p.id)
			return !found && p.id != t.m.Status().Leader && !t.IsMember(p.id)
		})
	}
}

// Reaches reports whether a peer was heard since packets to it were last lost.
func (t *Table) Reaches(id codec.NodeID) bool { return !t.row(id).lost }

// Lost notes that packets to a peer may have been lost. It reports whether that is news.
func (t *Table) Lost(id codec.NodeID) bool {
	row := t.row(id)
	news := !row.lost
	row.lost, row.answered = true, t.m.Now()+1
	return news
}

// Excluded returns why this node can't have a leader: the others belong to another cluster or know it by another data directory. It is nil if
// the node may. One without a membership needs all that it knows.
func (t *Table) Excluded() (why error) {
	m, accepted := t.core.Membership(), func(id codec.NodeID) bool { return t.row(id).conflict == NoConflict }
	if leader := t.m.Status().Leader; leader != 0 && accepted(leader) || m != nil && consensus.CanElect(m, accepted) {
		return nil
	}
	for _, row := range t.rows {
		if row.conflict != NoConflict {
			why = row.cause
		}
	}
	return why
}

// accept notes that a peer and this node can work together.
func (t *Table) accept(id codec.NodeID) {
	row := t.row(id)
	row.conflict, row.cause, row.differs = NoConflict, nil, codec.LogID{}
}

// reject notes that a peer can't work with this node, unless by is [NoConflict], and tells callers that wait for it. entry is where the logs
// diverged, zero for none. It reports whether that is news.
func (t *Table) reject(id codec.NodeID, by Conflict, entry codec.LogID) (news bool) {
	row := t.row(id)
	err := &OtherClusterError{Node: id, ClusterID: t.clusterID, Want: t.clusterID, Entry: entry}
	news = row.conflict < by
	t.m.Refused(id, err)
	t.m.Notice(event.Notice{Kind: event.PeerOtherCluster, Peer: id, Err: err, Repeated: !news})
	if by == Diverged {
		row.differs = entry
	}
	if news {
		row.conflict, row.cause = by, err
	}
	return news
}

// Refuse notes that there is no connection with a peer, for a lasting reason.
func (t *Table) Refuse(peer codec.NodeID, cause error) {
	t.m.Refused(peer, cause)
	if e := (*IncarnationError)(nil); errors.As(cause, &e) && e.Node == t.cfg.Node { // the peer knows another data directory
		if row := t.row(peer); row.conflict < OtherDisk {
			row.conflict, row.cause = OtherDisk, cause
		}
	}
}

// Conflict returns that of a peer.
func (t *Table) Conflict(id codec.NodeID) Conflict { return t.row(id).conflict }

// Answer returns the fingerprint of a peer's cluster, 0 for none, and whether the peer has told it, or could not be reached, since then.
func (t *Table) Answer(id codec.NodeID, since consensus.Instant) (fingerprint uint64, done bool) {
	if row := t.row(id); row.answered > since {
		return row.fingerprint, true
	}
	return 0, false
}

// Outgoing prepares a message of the core. It reports whether that may be sent now.
func (t *Table) Outgoing(s *consensus.Send) bool {
	t.Sign(s.To, &s.Message)
	row := t.row(s.To)
	if k := s.Message.Kind; (k == codec.MessageAppend || k == codec.MessageHeartbeat || k == codec.MessageTransfer) && t.asksFirst(row) {
		return false
	}
	t.introduce(row, s)
	return true
}

// BeforeWrite must be called before the step's write goes to the log.
func (t *Table) BeforeWrite(w *consensus.Write) {
	if w.Jump != nil { // a snapshot may come from another cluster, which accepted this node too early
		if last := t.m.Status().LastLog; last != w.Jump.ID && (isFirst(last) || w.Jump.ID.Index <= t.m.Status().Commit) {
			t.m.Notice(event.Notice{Kind: event.DataReplaced, Entry: last, Snapshot: w.Jump.ID})
		}
		t.fingerprint = 0
		t.noteFirst(&w.Jump.Membership)
	}
	if w.Jump != nil || w.Purge != nil { // the first membership may be gone
		t.saveFingerprint()
	}
}

// Wrote follows a write to the log. frame describes its frame, and came is the one that came with the step's input.
func (t *Table) Wrote(w *codec.LogWrite, frame *codec.FrameMeta, came codec.Frame) {
	if w.Jump != nil && !t.history.witness {
		var told codec.Past // a leader sends the digest of a snapshot before the snapshot
		if row := t.row(t.core.Status().Leader); row.told == w.Jump.ID {
			told = row.toldPast
		}
		t.history.reset(w.Jump.ID, told)
	}
	t.history.wrote(w, frame, came)
	switch {
	case w.Jump != nil && t.m.Status().LastLog != w.Jump.ID:
		t.noteReplaced(0)
	case w.HasTruncate:
		t.noteReplaced(w.Truncate)
	}
}

// noteReplaced follows a leader's replacement of all entries after an index. Logs that diverged there may match now. Peers learn that from the
// number of another run, unless one is due once this node has caught up.
func (t *Table) noteReplaced(after codec.Index) {
	if t.greetings.self.Number > 0 && t.greetings.next == 0 {
		t.beginRun(t.nextRun())
	}
	for _, row := range t.rows {
		if row.conflict == Diverged && row.differs.Index > after {
			t.accept(row.id)
		}
	}
}
