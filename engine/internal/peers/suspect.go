package peers

import (
	"slices"

	"github.com/millrace/millrace/codec"
)

// Rule 5, after a conflict has ended without proof. A Hello with a new epoch ends it, since the
// peer's log may have been replaced. But Hellos are not ordered with entries, so one can arrive
// between a digest and the messages that rely on it:
//
//	append stream    Digest, differs ------------------------> append after that entry
//	control stream                    Hello, ends the conflict
//
// The follower would then commit its own entries in place of the leader's. Likewise, a leader would
// count an acknowledgement of other entries, and a candidate the vote of a witness. So the peer's
// log stays suspect until digests are compared again.

// suspicion says which part of a peer's log may still differ. The zero value means none.
type suspicion struct {
	// The logs differed somewhere up to differed, and have since matched up to matched.
	matched, differed codec.Index
}

// taints reports whether the logs may differ up to an index, even though they have the same log ID
// there.
func (s *suspicion) taints(index codec.Index) bool { return s.differed > 0 && index > s.matched }

func (s *suspicion) noteDiffered(index codec.Index) { *s = suspicion{differed: max(s.differed, index)} }

func (s *suspicion) noteMatched(index codec.Index) {
	s.matched = max(s.matched, index)
	s.endIfSettled()
}

// noteReplaced records that this node's entries after an index are gone.
func (s *suspicion) noteReplaced(after codec.Index) {
	s.differed = min(s.differed, after)
	s.endIfSettled()
}

func (s *suspicion) endIfSettled() {
	if s.matched >= s.differed {
		*s = suspicion{}
	}
}

// reliesOnSuspect reports whether a message would make the core take a suspect log for equal to its
// own. It is false if this log has no sums there, since no answer could settle that.
func (t *Table) reliesOnSuspect(p *peer, m *codec.Message) bool {
	h, s := &t.history, &p.digest.suspicion
	if s.differed == 0 || !h.hasDigests() {
		return false
	}
	entry := t.assumedEqual(p, m)
	if !s.taints(entry.Index) || !t.core.Holds(entry) {
		return false
	}
	return isKnown(h.at(entry)) || h.splitsFrame(entry.Index)
}

// assumedEqual returns the entry up to which a message needs both logs to be equal, zero for none.
func (t *Table) assumedEqual(p *peer, m *codec.Message) codec.LogID {
	ok := m.Status == codec.StatusOK
	switch {
	case t.isWitness(p.id):
		// A witness sends digests only before its votes.
		grantsVote := m.Kind == codec.MessageVoteReply && ok && m.Stamp != t.reportNonce()
		if grantsVote && !t.core.Leads() {
			return p.digest.entry
		}
	case m.Kind == codec.MessageRead && t.core.Leads():
		return t.lastCommitted()
	case m.Kind == codec.MessageAppendReply && ok, isFromLeader(m.Kind):
		return m.Log
	}
	return codec.LogID{}
}

// askForProof requests the digest that would admit a refused message. A peer that has lost its
// digests can't answer. It stays refused, since its log may well be unchanged.
func (t *Table) askForProof(p *peer, m *codec.Message) {
	// A witness would not answer, and might repeat this digest as its leader's.
	if !t.isWitness(p.id) {
		t.SendDigest(p.id, t.assumedEqual(p, m))
	}
}

// keepUnproven keeps a refused acknowledgement until its digest arrives. The peer does not repeat
// it, so without it each window of entries would end in a timeout.
func (t *Table) keepUnproven(p *peer, in *codec.Packet) {
	if in.Message.Kind != codec.MessageAppendReply {
		return
	}
	d := &p.digest
	if len(d.unproven) > t.cfg.WindowFramesMax {
		// The oldest acknowledgement can go, since a later one includes it.
		d.unproven = d.unproven[1:]
	}
	d.unproven = append(d.unproven, *in)
}

// releaseProven passes the acknowledgements that are no longer suspect to [Table.TakeHeld]. They
// are then judged by all rules again.
func (t *Table) releaseProven(p *peer) {
	d := &p.digest
	isProven := func(ack codec.Packet) bool { return !d.suspicion.taints(ack.Message.Log.Index) }
	for i := range d.unproven {
		if isProven(d.unproven[i]) {
			// The queue of ruleNone has no limit, and is due at once.
			t.hold(&d.unproven[i], ruleNone)
		}
	}
	d.unproven = slices.DeleteFunc(d.unproven, isProven)
	if len(d.unproven) == 0 {
		d.unproven = nil
	}
}
