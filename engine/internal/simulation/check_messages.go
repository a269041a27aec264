package simulation

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
)

// named checks the digest that a node sends of the entries before an entry. All nodes with that
// entry must agree.
func (k *checker) named(n *node, m control.Digest) {
	at := naming{m.Entry, m.Sum.Origin}
	if len(k.reused[m.Entry]) > 0 || k.importsAt(m.Entry) > 1 {
		return // the id names several entries, and the digests are there to tell them apart
	}
	if digest, named := k.digests[at]; named && digest != m.Sum.Digest {
		k.s.violate("node %d says that %016x precedes %v, another node said %016x", n.id, m.Sum.Digest, m.Entry, digest)
	}
	k.digests[at] = m.Sum.Digest
}

// naming identifies such a digest by its last entry and its start.
type naming struct {
	entry  codec.LogID
	origin uint64
}

// leaves checks that a message claims only what is durable, even after the sender's log has failed,
// and that its frame is in the sender's log.
func (k *checker) leaves(n *node, p *codec.Packet) {
	if n.fromEarlierCluster {
		return
	}
	m, d := &p.Message, &n.ghost.disk
	if control.Is(m) {
		if digest, is := control.Decode(p).(control.Digest); is {
			k.named(n, digest)
		}
		return
	}
	// These don't state who leads.
	forwards := m.Kind == codec.MessageForward || m.Kind == codec.MessageForwardReply ||
		m.Kind == codec.MessageForwardBatch || m.Kind == codec.MessageForwardBatchReply
	if m.Mode != k.s.shape.mode && !forwards && (m.Mode != 0 || !k.seen[n.id].blank) {
		k.s.violate("node %d sends %v in vote mode %v", n.id, m.Kind, m.Mode)
	}
	if m.Transfer && n.transferred != m.Vote.Leader {
		k.s.violate("node %d asks for votes for %v as if its leader had requested it", n.id, m.Vote)
	}
	surpassed := d.vote != m.Vote && d.vote.Covers(m.Vote, k.s.shape.mode)
	answer := m.Kind == codec.MessageAppendReply || m.Kind == codec.MessageHeartbeatReply
	promise := !m.PreVote && (m.Kind == codec.MessageVote || m.Kind == codec.MessageVoteReply && m.Status == codec.StatusOK ||
		answer && m.Status != codec.StatusRefused)
	if !p.Frame.IsZero() {
		k.frame(n, p)
		if o := n.pipes[p.Node]; o != nil && m.Kind == codec.MessageAppend && o.broken == m.Stream {
			k.s.violate("node %d goes on with stream %d to node %d, although its connection ended", n.id, m.Stream, p.Node)
		}
	}
	if !promise {
		return
	}
	if d.vote != m.Vote && !surpassed {
		k.s.violate("node %d sends %v %v of %v, durable vote is %v", n.id, m.Kind, m.Status, m.Vote, d.vote)
	}
	held := m.Kind == codec.MessageVote || m.Kind == codec.MessageAppendReply && m.Status == codec.StatusOK
	if held && !d.holds(m.Log) && !surpassed {
		k.s.violate("node %d sends %v %v of %v, durable up to %v", n.id, m.Kind, m.Status, m.Log, d.last())
	}
}

// frame checks that a frame has the entries written under its ids, and that only witnesses get
// headers.
func (k *checker) frame(n *node, p *codec.Packet) {
	f := p.Frame.Meta()
	before := uint64(0)
	if p.Message.Log.Index > 0 {
		before = k.pasts[p.Message.Log].chain
	}
	if (len(k.reused[p.Message.Log]) > 0 || k.isImport(p.Message.Log)) && n.ghost.mem.holds(p.Message.Log) {
		before = n.ghost.mem.chainAt(p.Message.Log.Index)
	}
	entries, err := k.entriesOf(before, p.Frame)
	if err != nil {
		k.s.violate("node %d sends a frame that can't be read: %v", n.id, err)
		return
	}
	last := entries[len(entries)-1]
	if written, _ := k.pastOf(last); written.chain != last.chain {
		k.s.violate("node %d sends %v after %v with other data than was written under that id", n.id, f.LastID(), p.Message.Log)
	}
	m := k.seen[n.id].member
	if m == nil {
		return
	}
	peer, ok := m.Node(p.Node)
	switch {
	case !ok:
	case f.Kind == codec.EntryNormal && peer.Witness != f.HeaderOnly:
		k.s.violate("node %d sends a frame to node %d, a witness: %v, without its entries: %v", n.id, p.Node, peer.Witness, f.HeaderOnly)
	case peer.Witness && !n.ghost.disk.holds(f.LastID()) && n.ghost.mem.holds(f.LastID()):
		// If the leader lost the entry, the witness would refuse every candidate.
		k.s.violate("node %d sends the witness %d entry %v, which is not durable here", n.id, p.Node, f.LastID())
	}
}

func (k *checker) message(n *node, have *seen) {
	st := &n.status
	m := &n.in.Message
	moved := st.Vote != have.vote
	if n.in.Kind == consensus.InputUnreadable {
		n.unreadable = max(n.unreadable, n.in.Index)
	}
	ordered := n.in.Kind == consensus.InputMessage
	if ordered && m.Kind == codec.MessageVote && m.Log.Compare(n.former) < 0 && slices.ContainsFunc(append(slices.Clone(n.out.Now), n.out.AfterFlush...), grantsVote) {
		k.s.violate("node %d grants a vote to %v, whose log ends at %v; its own ended at %v before the group was removed", n.id, m.Vote, m.Log, n.former)
	}
	if ordered && m.Kind == codec.MessageTransfer {
		k.obeyed(n, have)
	}
	if own := moved && st.Role == consensus.Candidate; own && have.role != consensus.Leader &&
		(!ordered || m.Kind != codec.MessageTransfer) && n.now < have.leaseEnd && have.vote.Leader.Node != n.id {
		k.s.violate("node %d campaigns as %v during the lease of %v, which lasts until %d; now is %d", n.id, st.Vote, have.vote, have.leaseEnd, n.now)
	}
	switch {
	case ordered && m.Kind == codec.MessageVote && m.PreVote:
		k.noteLearner(n, have)
		k.asked(n, have)
	case ordered && m.Kind == codec.MessageVote:
		k.noteLearner(n, have)
		k.voted(n, have)
	case ordered && (m.Kind == codec.MessageAppend || m.Kind == codec.MessageHeartbeat) && m.Vote == st.Vote && !refusesLeader(n.out):
		have.leaseEnd, have.learnerMayCampaign = n.now.Add(k.s.shape.timeout), false
	case n.in.Kind == consensus.InputForgetLeader && !n.out.Refused:
		if n.leaseReads {
			k.s.violate("node %d forgets its leader, whose lease may confirm reads", n.id)
		}
		have.leaseEnd = n.now
	case n.in.Kind == consensus.InputPeerEnded && n.in.Peer == have.vote.Leader.Node && !n.leaseReads && k.ledWithoutLease[have.vote.Leader]:
		have.leaseEnd = n.now
	}
	if n.core.Leads() && !n.leaseReads {
		if k.ledWithoutLease == nil {
			k.ledWithoutLease = map[codec.LeaderID]bool{}
		}
		k.ledWithoutLease[st.Vote.Leader] = true
	}
	if moved && !st.Vote.Committed && n.in.Kind != consensus.InputWentBack {
		have.leaseEnd = n.now
	}
	// A learner that adopts the vote in a refusal, or in the reports after its restore, has granted
	// nothing, and may try again.
	adopted := ordered && m.Kind == codec.MessageVoteReply || n.in.Kind == consensus.InputWentBack
	have.learnerMayCampaign = have.learnerMayCampaign && (!moved || adopted || st.Vote.Leader.Node == n.id)
	if have.role == consensus.Leader && st.Vote.Leader.Node == n.id && !st.Vote.Committed {
		n.transferred = st.Vote.Leader // to get above a learner's vote; the other nodes' leases don't block it
		k.s.counts[CountRises]++
	}
	if moved && st.Role == consensus.Candidate && !k.mayLead(n, have) {
		k.s.violate("node %d campaigns as %v in the membership %v", n.id, st.Vote, describe(have.member))
	}
}

// grantsVote reports whether a message grants a vote or, as the answer to a pre-vote, would.
func grantsVote(s consensus.Send) bool {
	return s.Message.Kind == codec.MessageVoteReply && s.Message.Status == codec.StatusOK
}

// noteLearner records that a candidate with a shorter log asked a learner for its vote, after which
// the learner may campaign.
func (k *checker) noteLearner(n *node, have *seen) {
	if n.now >= have.leaseEnd || have.vote.Leader.Node == n.in.Peer {
		have.learnerMayCampaign = have.learnerMayCampaign || have.role == consensus.Learner && n.in.Message.Log.Compare(n.status.LastLog) < 0
	}
}

// refusesLeader reports whether a step refuses an append or a heartbeat, which promises no lease.
func refusesLeader(out *consensus.Output) bool {
	return slices.ContainsFunc(out.Now, func(q consensus.Send) bool {
		kind := q.Message.Kind
		return (kind == codec.MessageAppendReply || kind == codec.MessageHeartbeatReply) && q.Message.Status == codec.StatusRefused
	})
}

// asked checks that answering a pre-vote changes nothing, except that it may let a learner
// campaign. It skips steps with a due timer.
func (k *checker) asked(n *node, have *seen) {
	st, out := &n.status, n.out
	if n.now >= have.deadline || have.learnerMayCampaign && have.role == consensus.Learner && st.Role == consensus.Follower {
		return
	}
	sooner, later := out.Deadline < have.deadline, out.Deadline > have.deadline && n.flushedSeq == have.flushed
	later = later && !n.core.Postpones(n.now) // an only voter waits for a node that has just reached it
	if st.Vote != have.vote || st.Role != have.role || out.Write.Seq != 0 || st.Elections != have.elections || sooner || later {
		k.s.violate("node %d, after a pre-vote for %v, changes: vote %v was %v, role %v was %v, write %d, deadline %d was %d",
			n.id, n.in.Message.Vote, st.Vote, have.vote, st.Role, have.role, out.Write.Seq, out.Deadline, have.deadline)
	}
	if len(out.Now) != 1 || len(out.AfterFlush) != 0 {
		k.s.violate("node %d answers a pre-vote with %d and %d messages", n.id, len(out.Now), len(out.AfterFlush))
	}
}

// voted checks that no candidate with a shorter log gets a vote, nor any candidate during a lease,
// unless the leader asked it to campaign.
func (k *checker) voted(n *node, have *seen) {
	m, st := &n.in.Message, &n.status
	if st.Vote == have.vote || st.Vote != m.Vote {
		return
	}
	if m.Log.Compare(st.LastLog) < 0 {
		k.s.violate("node %d votes for %v, whose log ends at %v, with its own ending at %v", n.id, m.Vote, m.Log, st.LastLog)
	}
	if !m.Transfer && n.now < have.leaseEnd && have.vote.Leader.Node != n.in.Peer {
		k.s.violate("node %d votes for %v during the lease of %v, which lasts until %d; now is %d", n.id, m.Vote, have.vote, have.leaseEnd, n.now)
	}
}

// obeyed checks that a node campaigns on request only with exactly the log that the request names,
// and durably.
func (k *checker) obeyed(n *node, have *seen) {
	m, st := &n.in.Message, &n.status
	if !slices.ContainsFunc(n.out.AfterFlush, func(q consensus.Send) bool { return q.Message.Transfer }) {
		return
	}
	n.transferred = st.Vote.Leader
	k.s.counts[CountTransfers]++
	switch {
	case m.Vote != have.vote:
		k.s.violate("node %d obeys the request of %v to campaign, it follows %v", n.id, m.Vote, have.vote)
	case m.Log != st.LastLog || !n.ghost.disk.holds(m.Log):
		k.s.violate("node %d obeys the request of %v to campaign with a log up to %v, holding %v, durably %v", n.id, m.Vote, m.Log,
			st.LastLog, n.ghost.disk.last())
	}
}

// pipe records a leader's data in flight to a peer.
type pipe struct {
	stream uint64
	broken uint64 // newest stream that had frames in flight when its connection ended
	frames []sentFrame
	bytes  int
	acked  codec.Index
}

// brokenStream is a stream to a peer that had frames in flight when its connection ended.
type brokenStream struct {
	peer   codec.NodeID
	stream uint64
}

type sentFrame struct {
	last codec.Index
	size int
}

// pipe returns the record of a stream, new if necessary.
func (n *node) pipe(to codec.NodeID, stream uint64) *pipe {
	p := n.pipes[to]
	if p == nil {
		p = &pipe{}
		n.pipes[to] = p
	}
	if p.stream != stream {
		*p = pipe{stream: stream, broken: p.broken}
	}
	return p
}

// reaches returns the index up to which entries were sent on the current stream, including this
// step, or acknowledged.
func (n *node) reaches(peer codec.NodeID) codec.Index {
	index := codec.Index(0)
	if p := n.pipes[peer]; p != nil {
		index = p.acked
		if last := len(p.frames) - 1; last >= 0 {
			index = p.frames[last].last
		}
	}
	for i := range n.out.Now {
		if q := &n.out.Now[i]; q.To == peer && !q.Frame.IsZero() {
			index = max(index, q.Frame.Last())
		}
	}
	return index
}

// sends records an append and checks that it fits in the window.
func (k *checker) sends(n *node, q *consensus.Send) {
	if q.Message.Kind == codec.MessageAppend || q.Message.Kind == codec.MessageHeartbeat {
		n.streams[q.Message.Stream] = true
	}
	if q.Message.Kind != codec.MessageAppend {
		return
	}
	p := n.pipe(q.To, q.Message.Stream)
	if q.Frame.IsZero() {
		return
	}
	p.frames = append(p.frames, sentFrame{q.Frame.Last(), q.Frame.Size})
	p.bytes += q.Frame.Size
	p.prune() // all answers of a round are recorded before the first is processed
	if n := len(p.frames); n > 1 && (n > k.s.shape.windowFrames || p.bytes > k.s.shape.windowBytes) {
		k.s.violate("node %d has %d frames of %d bytes in flight to node %d, the window allows %d of %d", q.Message.Vote.Leader.Node,
			n, p.bytes, q.To, k.s.shape.windowFrames, k.s.shape.windowBytes)
	}
}

func (n *node) acknowledged(from codec.NodeID, m *codec.Message) {
	p := n.pipes[from]
	if p == nil || m.Kind != codec.MessageAppendReply || m.Status != codec.StatusOK || m.Stream != p.stream || m.Vote != n.status.Vote {
		return
	}
	p.acked = max(p.acked, m.Log.Index)
	p.prune()
}

// prune removes acknowledged frames.
func (p *pipe) prune() {
	for len(p.frames) > 0 && p.frames[0].last <= p.acked {
		p.bytes -= p.frames[0].size
		p.frames = p.frames[1:]
	}
}
