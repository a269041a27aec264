package peers

import "github.com/millrace/millrace/codec"

// Rule 5, after a conflict has ended without proof. A Hello with a new epoch ends it, since the peer's
// log may have been replaced. But Hellos are not ordered with entries, so one can arrive between a
// digest and the messages that rely on it:
//
//	append stream    Digest, differs ------------------------> append after that entry
//	control stream                    Hello, ends the conflict
//
// The follower would then commit its own entries in place of the leader's. Likewise, a leader would
// count an acknowledgement of other entries. So the entries stay suspect until digests are compared again.

// suspectRange spans the indexes at which a peer's log was found to differ. Only the zero value is empty.
type suspectRange struct{ after, last codec.Index }

func (r suspectRange) isEmpty() bool { return r.last == 0 }

// taints reports whether the logs may differ up to an index, even though they have the same log ID there.
func (r suspectRange) taints(index codec.Index) bool { return !r.isEmpty() && index > r.after }

func (r *suspectRange) add(index codec.Index) {
	if r.isEmpty() {
		r.after = index
	}
	r.set(min(r.after, index-1), max(r.last, index))
}

func (r *suspectRange) clearUpTo(index codec.Index) { r.set(max(r.after, index), r.last) }

func (r *suspectRange) clearAfter(index codec.Index) { r.set(r.after, min(r.last, index)) }

func (r *suspectRange) set(after, last codec.Index) {
	if after >= last {
		after, last = 0, 0
	}
	r.after, r.last = after, last
}

// reliesOnSuspect reports whether a message would make the core take both logs for equal, where they
// last differed. It is false if no digest could settle that, or the peer would be refused for ever.
func (t *Table) reliesOnSuspect(p *peer, m *codec.Message) bool {
	h := &t.history
	if !p.digest.suspect.taints(m.Log.Index) || !matchesLogs(m.Kind) || !t.core.Holds(m.Log) {
		return false
	}
	if !h.hasDigests() || t.isWitness(p.id) {
		return false
	}
	return isKnown(h.at(m.Log)) || h.splitsFrame(m.Log.Index)
}

// matchesLogs reports whether the core commits or counts entries by the log ID in such a message.
func matchesLogs(kind codec.MessageKind) bool {
	switch kind {
	case codec.MessageAppend, codec.MessageAppendReply, codec.MessageHeartbeat, codec.MessageSnapshot:
		return true
	}
	return false
}
