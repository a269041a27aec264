package replica

import (
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/internal/blocks"
)

// Step runs the core with an input that has no frame, and carries out the result.
func (r *common) Step(in consensus.Input) { r.stepWith(in, codec.Frame{}) }

func (r *common) stepWith(in consensus.Input, inputFrame codec.Frame) {
	r.in = in
	r.step(inputFrame)
}

// step runs the core with r.in.
func (r *common) step(inputFrame codec.Frame) {
	if r.failure == nil {
		r.out.Now = blocks.Trim(r.out.Now[:0])
		r.core.Step(r.now, &r.in, &r.out)
		r.parts.handleOutput(inputFrame)
	}
}

// handleOutput carries out the output of the last step, like handling a Ready in etcd/raft. The
// core sees only the header of the frame in its input, so inputFrame has the entries, if there were
// any.
func (r *Replica) handleOutput(inputFrame codec.Frame) {
	out := &r.out
	r.deadline = out.Deadline
	// The write comes first. A held message waits for the writes that were submitted before it, so
	// a vote or an acknowledgement would otherwise be sent before it is durable.
	if out.Write.Seq != 0 && !r.write(&out.Write, inputFrame) {
		return
	}
	if out.Install != nil {
		// The entries up to the snapshot are never applied here one by one, so their callers would
		// wait for ever.
		r.proposals.loseUpTo(out.Install.ID.Index)
		r.apply.continueAfter(out.Install.ID.Index)
		r.reads.noteInstalled()
		r.applyWatch.noteInstall(r.apply.to)
		r.snapshots.Install(out.Install)
	}
	for i := range out.Snapshots {
		r.snapshots.Wanted(out.Snapshots[i])
	}
	for i := range out.Now {
		s := &out.Now[i]
		// The peer table withholds a leader's messages from a peer that may belong to another
		// cluster or is too old. To the core that is a lost message, which it resends.
		if r.table.Outgoing(s) {
			r.streams.Send(s.Lane, r.packetOf(s), &s.Frame)
		}
	}
	for i := range out.AfterFlush {
		s := &out.AfterFlush[i]
		if r.table.Outgoing(s) {
			r.commits.Hold(s.Lane, r.packetOf(s))
		}
	}
	if out.Fatal != nil {
		r.Fail(out.Fatal)
		return
	}
	if len(out.Reads) > 0 {
		r.reads.answered(out.Reads)
	}
	r.noteEvents()
	if len(out.Events) > 0 || !r.publishedStatus.names(&r.status) {
		r.updatePublishedStatus()
	}
	if r.observer != nil {
		r.observer.Stepped(&r.in, out)
	}
}

// packetOf returns the packet for a message of the core. It is valid until the next call.
func (r *Replica) packetOf(s *consensus.Send) *codec.Packet {
	r.packet.Node = s.To
	r.packet.Message = s.Message
	return &r.packet
}

// write submits a step's writes. It returns false if the frame can't be built; the member has
// failed then, and none of the step's messages may be sent.
func (r *Replica) write(w *consensus.Write, inputFrame codec.Frame) bool {
	lw := &r.logWrite
	if err := logWriteTo(lw, w, inputFrame); err != nil {
		r.Fail(err)
		return false
	}
	// Other entries will take the indexes of those that are truncated. A proposal that stayed
	// pending would be matched with one of them when that is committed.
	if w.HasTruncate {
		r.streams.Truncated()
		r.proposals.loseAbove(w.Truncate)
		r.records.noteTruncated(w.Truncate)
	}
	if w.Jump != nil {
		r.streams.Truncated()
		r.proposals.loseAbove(0)
		r.records.noteTruncated(w.Jump.ID.Index)
	}
	r.disk.noteSubmit(w.Seq)
	r.proposals.delay.noteWrite()
	r.levels.noteFrame(&w.Frame)
	r.admitting.uncommitted.add(&w.Frame)
	// The peer table saves the cluster's fingerprint before compaction (Purge) or a reset to a
	// snapshot (Jump) can remove the first membership, from which it is derived. It extends the
	// digest of the log right after the write, because the messages of this step may need it.
	r.table.BeforeWrite(w)
	r.commits.Submit(lw)
	r.streams.Wrote(lw.Frame)
	r.table.AfterWrite(lw, &w.Frame, inputFrame)
	if w.Purge != nil {
		r.streams.Truncated() // a frame that is being read may be gone
		r.snapshots.Purged(w.Purge.ID)
	}
	return true
}

// noteFlushed tells the core and the commit stage how far the log is durable.
func (r *Replica) noteFlushed() {
	seq, progressed := r.disk.takeProgress()
	if !progressed {
		return
	}
	r.commits.Flushed(seq)
	// Most flushes change only how far the log is durable, which the core can note without a step.
	// It declines if more may follow, such as a commit or a message that waited.
	if r.failure == nil && r.core.Flush(r.now, seq) {
		r.status.Flushed = r.core.Flushed()
	} else {
		r.Step(consensus.Input{Kind: consensus.InputFlushed, Seq: seq})
	}
	if len(r.operations.writes) > 0 {
		r.operations.flushed(seq)
	}
}

// noteEvents refreshes the cached status, and handles the events of the last step.
func (r *Replica) noteEvents() {
	r.core.StatusTo(&r.status)
	for i := range r.out.Events {
		r.noteEvent(&r.out.Events[i])
		r.members.recheckIncarnations() // the event may have made this node the leader
	}
	r.members.enforceWitness()
	r.silence.noteHeard()
	r.upstream.followLeader()
}

func (r *Replica) reportElection(e *consensus.Event) {
	args := []any{"leader", e.Peer, "vote", e.Vote, "entry", r.status.LastLog}
	line := event.Debug("election started", args...)
	switch {
	case e.Ended:
		line = event.Warn("the leader's process has ended, starting an election; read the end of that node's log", args...)
	case e.Peer != 0:
		line = event.Warn("leader is not responding, starting an election: check whether it is down, paused or unreachable", args...)
	}
	r.notice(line.And(contract.ElectionStarted{Vote: e.Vote, LeaderEnded: e.Ended}))
}

// noteEvent acts on an event of the core, and reports it.
func (r *Replica) noteEvent(e *consensus.Event) {
	switch e.Kind {
	case consensus.ElectionStarted:
		r.reportElection(e)
	case consensus.ElectionWon:
		r.notice(event.Of(contract.ElectionWon{Vote: e.Vote}))
	case consensus.ElectionLost:
		r.notice(event.Debug("election lost", "vote", e.Vote).And(contract.ElectionLost{Vote: e.Vote}))
	case consensus.RoleChanged:
		changed := contract.RoleChanged{Before: e.Before, Now: r.status.Role, Vote: r.status.Vote}
		changed.Cause = r.noteRole(e)
		line := event.Debug("role changed", "vote", changed.Vote, "role", changed.Now)
		if changed.Cause != nil {
			line = event.Warn(`leader steps down; if this recurs, see "Leaders keep changing" in docs/operations.md`,
				"vote", changed.Vote, "error", changed.Cause, "role", changed.Now)
		}
		r.notice(line.And(changed))
	case consensus.TransferStarted:
		r.admitting.transfer.begin(&r.admitting, 0)
		r.notice(event.Info("transferring the leadership", "peer", e.Peer).And(contract.TransferStarted{Target: e.Peer}))
	case consensus.TransferEnded:
		r.requestRound() // to take the proposals that waited
		r.notice(event.Of(contract.TransferEnded{Target: e.Peer, Leading: r.status.Role == consensus.Leader}))
	case consensus.MembershipChanged:
		r.levels.noteMembership(r.core.Membership())
		r.members.changed()
	case consensus.PeerLost:
		lost := contract.PeerLost{Peer: e.Peer}
		if p := r.peer(e.Peer); p != nil {
			lost.Match = p.Match
		}
		r.table.RecordProgress() // and so tells the peer
		r.notice(event.Error("peer lost entries that it had acknowledged: its disk lost durable data; it receives nothing more, unless it reports an older "+
			`copy of its data directory; see "Log lines" in docs/operations.md`,
			"peer", e.Peer, "index", event.UnlessZero(lost.Match)).And(lost))
	case consensus.PeerDisagrees:
		r.notice(event.Warn("dropping messages of a peer with another vote mode, "+
			"which is in a second cluster of this name: decide which cluster is right, and add the other's nodes to it with empty directories and new IDs",
			"peer", e.Peer, "error", ErrOtherMode).Rarely())
	default:
		panic(fmt.Sprintf("BUG: unknown event %d of the core", e.Kind))
	}
}

// noteRole handles a role change. If a leader stepped down by itself, it returns the reason.
func (r *Replica) noteRole(e *consensus.Event) (cause error) {
	r.admitting.resetWindows()
	if e.Before == consensus.Leader {
		// Only this leader knows which entries its peers have acknowledged. Unless that is stored
		// now, a peer could return with an older copy of its disk and go unnoticed.
		r.table.StoreHeld()
		cause = r.endedBy(r.status.Ended)
		r.proposals.noteLostLeadership(cause)
		// After a transfer the successor has the pending proposals and is about to commit them, so
		// their callers can still get results. Otherwise this node may never learn the outcome, so
		// it reports that as unknown now.
		if e.Blocked {
			r.proposals.awaitLeader()
		} else {
			r.proposals.abandon()
		}
	}
	// A voter connects to every member in any role, but a non-voter does so only while it leads.
	if m := r.core.Membership(); m != nil && !m.IsVoter(r.cfg.Node) {
		r.members.setPeers(m)
	}
	return cause
}

// endedBy returns the error that explains why a leader stepped down, or nil if no fault caused it.
func (r *Replica) endedBy(e consensus.Ending) error {
	switch e {
	case consensus.EndedQuorum:
		return &contract.QuorumError{
			Node: r.cfg.Node, Leader: r.cfg.Node, Waited: r.cfg.ElectionTimeoutMin,
			Group: r.cfg.GroupInErrors,
		}
	case consensus.EndedDisk:
		return &contract.DiskStallError{Node: r.cfg.Node, Waits: r.disk.waits(r.now)}
	case consensus.EndedApply:
		return &contract.ApplyStallError{Node: r.cfg.Node, Waits: r.applyWatch.waited()}
	}
	return nil
}

// reportLost tells the core of the peers whose append stream has ended. It repeats until there are
// none, since each of these steps may end another stream.
func (r *Replica) reportLost() {
	for r.failure == nil && r.streams.HasLost() {
		r.lost = r.streams.Lost(r.lost[:0])
		for _, id := range r.lost {
			r.Step(consensus.Input{Kind: consensus.InputPeerDown, Peer: id})
		}
	}
}

// ReadMembership decodes the membership in a frame. Errors wrap [codec.ErrCorrupt] or
// [codec.ErrVersion].
func ReadMembership(f codec.Frame) (codec.Membership, error) {
	entries, err := f.AppendEntries(nil)
	if err != nil {
		return codec.Membership{}, err
	}
	m, n, err := codec.ReadMembership(entries[0].Data)
	if err == nil && n != len(entries[0].Data) {
		err = fmt.Errorf("%d bytes after the membership: %w", len(entries[0].Data)-n, codec.ErrCorrupt)
	}
	return m, err
}

// appendOwn appends a session entry of this leader's own, in a frame by itself. It reports whether
// the core has accepted it.
func (r *common) appendOwn(data []byte) bool {
	body := codec.AppendEntry(make([]byte, codec.FrameHeaderSize), data)
	r.in = consensus.Input{Kind: consensus.InputPropose}
	r.in.Frame = codec.FrameMeta{
		Group: r.cfg.Group, Kind: codec.EntrySession, Count: 1, Size: len(body),
	}
	// This can't use [common.step]: the frame is sealed with the header that the core assigns,
	// between the step and the handling of its output.
	r.core.Step(r.now, &r.in, &r.out)
	if r.out.Refused {
		r.parts.handleOutput(codec.Frame{})
		return false
	}
	f, err := codec.SealFrame(body, r.out.Write.Frame, codec.CompressionNone)
	if err != nil {
		panic("BUG: a leader's own entry makes no frame: " + err.Error())
	}
	r.parts.handleOutput(f)
	return true
}
