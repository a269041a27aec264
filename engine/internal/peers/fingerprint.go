package peers

import (
	"cmp"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/internal/origin"
)

// Rules 3 and 4. A cluster's fingerprint is a hash of its first membership and of the state that it
// began with. Vote requests and their replies carry it. The log yields it while it holds the first
// membership, and it is stored before a purge. A node that joined later takes over its leader's.
//
// A probe asks for a peer's fingerprint. On the wire it is a request for a pre-vote, and its answer
// is a vote reply, so all that is said here of vote requests includes pre-votes and probes.

// clusterState is what a peer has reported about its cluster.
type clusterState struct {
	// fingerprint is the one that the peer last reported, 0 if unknown.
	fingerprint uint64
	// lastLog is the last entry that it has reported with that fingerprint, zero for none.
	lastLog codec.LogID
	// candidacy is the leadership for which the peer last asked for a vote, and
	// candidateFingerprint the fingerprint in that request. A leader's probe names its current
	// leadership.
	candidacy            codec.LeaderID
	candidateFingerprint uint64
	// answeredAt is just after the peer last answered a vote request, or could not be reached. It
	// is that time plus 1, so that [Table.ProbeAnswer] counts an answer from the very instant at
	// which its caller began to ask, but never the zero value.
	answeredAt consensus.Instant
	// verifiedFor is this node's leader ID when the peer last reported a matching fingerprint. A
	// leader sends the peer no appends and no heartbeats until this is the current one.
	verifiedFor codec.LeaderID
	// wrongKind says that the peer was opened as a witness but is none, or the reverse, and that
	// this was reported.
	wrongKind bool
}

// noteVote records a vote request or reply of the peer.
func (c *clusterState) noteVote(m *codec.Message, now consensus.Instant) {
	c.lastLog = c.lastLogAfter(m)
	c.fingerprint = control.VoteInfoOf(m).Fingerprint
	if m.Kind == codec.MessageVoteReply {
		c.answeredAt = now + 1
	} else {
		c.candidacy, c.candidateFingerprint = m.Vote.Leader, c.fingerprint
	}
}

// lastLogAfter returns the peer's last entry as of a vote request or reply. A follower's probe
// names none.
func (c *clusterState) lastLogAfter(m *codec.Message) codec.LogID {
	if m.Log.IsZero() && control.VoteInfoOf(m).Fingerprint == c.fingerprint {
		return c.lastLog
	}
	return m.Log
}

// SharedEntries is the number of entries that clusters have in common if they began with the same
// membership: that membership, and the blank entry of the first leader. Equal logs prove that two
// nodes are in one cluster only if they are longer than that.
const SharedEntries = 2

// Fingerprint returns the fingerprint of this member's cluster, 0 if it is unknown.
func (t *Table) Fingerprint() uint64 { return t.fingerprint }

// ProbeAnswer returns the fingerprint of a peer's cluster, 0 for none. done reports whether the
// peer has answered a [Table.Probe], or could not be reached, after a time.
func (t *Table) ProbeAnswer(id codec.NodeID, since consensus.Instant) (fingerprint uint64, done bool) {
	if c := &t.find(id).cluster; c.answeredAt > since {
		return c.fingerprint, true
	}
	return 0, false
}

// noteFirstMembership takes the fingerprint from a membership if the cluster began with it.
func (t *Table) noteFirstMembership(first *codec.MembershipRecord) {
	t.fingerprint = cmp.Or(origin.Fingerprint(first), t.fingerprint)
}

func (t *Table) saveFingerprint() {
	if t.fingerprint != t.store.Fingerprint() {
		t.store.SaveFingerprint(t.fingerprint)
	}
}

// adoptFingerprint takes over the fingerprint of a leader that has committed an entry of its own
// here, which proves that both nodes are in one cluster. Only the fingerprint in a vote request
// for the current leadership counts. One that the same node reported earlier may be outdated, since
// another leader may have replaced that node's import in between. This node would then store the
// fingerprint of another cluster.
func (t *Table) adoptFingerprint() {
	s := t.member.Status()
	follows := s.Role != consensus.Leader && s.Leader != 0
	if !follows || t.core.Membership() == nil {
		return
	}
	leader := &t.find(s.Leader).cluster
	committedOwnEntry := t.core.Holds(codec.LogID{Leader: s.Vote.Leader, Index: s.Commit})
	if committedOwnEntry && leader.candidacy == s.Vote.Leader {
		t.fingerprint = leader.candidateFingerprint
		t.saveFingerprint()
	}
}

// AddVoteInfo completes a vote request or reply of this node, and leaves other messages as they
// are. For a witness's reply it also sends a packet: the newest digest that the witness has from
// its leader.
func (t *Table) AddVoteInfo(to codec.NodeID, m *codec.Message) {
	if !control.IsVote(m) {
		return
	}
	if t.cfg.Witness && m.Kind == codec.MessageVoteReply {
		// A witness compares only log IDs, so it would also vote for a candidate whose log has
		// diverged. The digest goes first, so that such a candidate rejects the witness before it
		// counts the vote.
		t.sendDigest(to, t.history.repeated)
	}
	control.VoteInfo{Fingerprint: t.fingerprint, Kind: control.KindOf(t.cfg.Witness)}.AddTo(m)
}

// VotedInOtherCluster reports whether this node's vote is known to be for a node whose cluster has
// another fingerprint than the given one.
func (t *Table) VotedInOtherCluster(fingerprint uint64) bool {
	theirs := t.find(t.core.Vote().Leader.Node).cluster.fingerprint
	return theirs != 0 && theirs != fingerprint
}

// HasAsked reports whether a peer has sent this process a probe, or asked for its vote.
func (t *Table) HasAsked(id codec.NodeID) bool { return !t.find(id).cluster.candidacy.IsZero() }

// Probe asks a node for the fingerprint of its cluster.
func (t *Table) Probe(id codec.NodeID) { t.member.SendControl(id, t.probe()) }

func (t *Table) probe() control.ClusterProbe {
	status := t.core.Status()
	// A node that has never voted has term 0, and the peer's core drops a request with that term as
	// malformed.
	probe := control.ClusterProbe{
		Sender: codec.LeaderID{Term: max(status.Vote.Leader.Term, 1), Node: t.cfg.Node},
		SentAt: int64(t.member.Now()),
	}
	if m := t.core.Membership(); m != nil {
		probe.Mode, probe.Fingerprint = m.Mode, t.fingerprint
	}
	// A learner that is asked for its vote by a node with an older log concludes that it is needed,
	// and campaigns. A leader names its last entry to prevent that. Other nodes name none, so that
	// the pre-vote is refused.
	if status.Role == consensus.Leader {
		probe.LastLog = status.LastLog
	}
	return probe
}

// needsProbe reports whether this node leads and must not send to a peer yet, since that could make
// a node of another cluster follow it (rule 4). Voters answer when they are asked for their votes.
// Every leader probes the others anew, since the last one may not have. A peer that is down is
// probed until it answers, since it may come back with old files.
//
// A leader that doesn't know its own fingerprint is exempt, since it has nothing to compare with.
func (t *Table) needsProbe(p *peer) bool {
	return p.cluster.verifiedFor != t.core.Vote().Leader && t.fingerprint != 0 && t.core.Leads()
}

// handleProbeReply handles a member's answer to a leader's probe, and lets the core start to
// replicate to it. The answer has already passed rule 3 in [Table.Admit], which compared the
// fingerprints.
func (t *Table) handleProbeReply(p *peer, info control.VoteInfo) {
	n, member := t.core.Membership().Node(p.id)
	if !member {
		return
	}
	if info.Kind != control.KindOf(n.Witness) {
		err := &contract.WitnessError{Node: n.ID, Opened: !n.Witness, Member: n.Witness, LogID: t.member.Status().MemberAt}
		t.member.Refused(n.ID, err)
		if !p.cluster.wrongKind {
			p.cluster.wrongKind = true
			t.member.Notice(event.Error("peer's Config.Witness does not match the membership: correct it, or remove the peer",
				"peer", n.ID, "error", err).And(contract.PeerRefused{Peer: n.ID, Cause: err}))
		}
		return
	}
	p.cluster.verifiedFor, p.cluster.wrongKind = t.core.Vote().Leader, false
	// A new leader could lose its quorum if it waited for the next heartbeat.
	t.member.Step(consensus.Input{Kind: consensus.InputHeartbeat, Peer: p.id})
}

// refuseVote answers a candidate of another cluster, so that it finds out too.
func (t *Table) refuseVote(request *codec.Packet) {
	status := t.member.Status()
	reply := codec.Message{
		Kind: codec.MessageVoteReply, Status: codec.StatusRefused, Group: t.cfg.Group,
		Vote: status.Vote, Log: status.LastLog, Stamp: request.Message.Stamp, PreVote: request.Message.PreVote,
	}
	if own := t.core.Membership(); own != nil {
		reply.Mode = own.Mode
	}
	t.AddVoteInfo(request.Node, &reply)
	t.member.Send(codec.LaneControl, codec.Packet{Node: request.Node, Message: reply})
}
