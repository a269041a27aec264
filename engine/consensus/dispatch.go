package consensus

import (
	"fmt"

	"github.com/millrace/millrace/codec"
)

type handler func(*Core, *Input)

// inputTable maps role and input to a handler. For an empty cell only the timers run.
var inputTable = [roleEnd][inputKindEnd]handler{
	Learner: {
		InputPropose:        (*Core).refuseProposal,
		InputMessage:        (*Core).message,
		InputFlushed:        (*Core).flushed,
		InputInitialize:     (*Core).initialize,
		InputChange:         (*Core).refuseNotLeader,
		InputElect:          (*Core).electNow,
		InputHeartbeat:      (*Core).refuseNotLeader,
		InputTransfer:       (*Core).refuseNotLeader,
		InputForgetLeader:   (*Core).forgetLeader,
		InputSwitch:         (*Core).setSwitches,
		InputAllowReversion: (*Core).refuseNotLeader,
		InputSnapshot:       (*Core).noteSnapshot,
		InputPurge:          (*Core).purge,
		InputInstall:        (*Core).install,
		InputRead:           (*Core).askRead,
		InputBarrier:        (*Core).refuseNotLeader,
		InputWentBack:       (*Core).noteRollback,
		InputCommitted:      (*Core).noteCommitted,
		InputVotersHeard:    (*Core).noteVotersHeard,
		InputApply:          (*Core).noteApply,
		InputPeerEnded:      (*Core).peerEnded,
		InputAnswered:       (*Core).noteAnswered,
	},
	Follower: {
		InputPropose:        (*Core).refuseProposal,
		InputMessage:        (*Core).message,
		InputFlushed:        (*Core).flushed,
		InputInitialize:     (*Core).refuseInitialized,
		InputChange:         (*Core).refuseNotLeader,
		InputElect:          (*Core).electNow,
		InputHeartbeat:      (*Core).refuseNotLeader,
		InputTransfer:       (*Core).refuseNotLeader,
		InputForgetLeader:   (*Core).forgetLeader,
		InputSwitch:         (*Core).setSwitches,
		InputAllowReversion: (*Core).refuseNotLeader,
		InputSnapshot:       (*Core).noteSnapshot,
		InputPurge:          (*Core).purge,
		InputInstall:        (*Core).install,
		InputRead:           (*Core).askRead,
		InputBarrier:        (*Core).refuseNotLeader,
		InputWentBack:       (*Core).noteRollback,
		InputCommitted:      (*Core).noteCommitted,
		InputVotersHeard:    (*Core).noteVotersHeard,
		InputApply:          (*Core).noteApply,
		InputPeerEnded:      (*Core).peerEnded,
		InputAnswered:       (*Core).noteAnswered,
	},
	Candidate: {
		InputPropose:        (*Core).refuseProposal,
		InputMessage:        (*Core).message,
		InputFlushed:        (*Core).flushedAsCandidate,
		InputInitialize:     (*Core).refuseInitialized,
		InputChange:         (*Core).refuseNotLeader,
		InputElect:          (*Core).electNow,
		InputHeartbeat:      (*Core).refuseNotLeader,
		InputTransfer:       (*Core).refuseNotLeader,
		InputForgetLeader:   (*Core).forgetLeader,
		InputSwitch:         (*Core).setSwitches,
		InputAllowReversion: (*Core).refuseNotLeader,
		InputSnapshot:       (*Core).noteSnapshot,
		InputPurge:          (*Core).purge,
		InputInstall:        (*Core).install,
		InputRead:           (*Core).askRead,
		InputBarrier:        (*Core).refuseNotLeader,
		InputWentBack:       (*Core).noteRollback,
		InputCommitted:      (*Core).noteCommitted,
		InputVotersHeard:    (*Core).noteVotersHeard,
		InputApply:          (*Core).noteApply,
	},
	Leader: {
		InputPropose:        (*Core).propose,
		InputMessage:        (*Core).message,
		InputFlushed:        (*Core).flushedAsLeader,
		InputPeerDown:       (*Core).peerDown,
		InputInitialize:     (*Core).refuseInitialized,
		InputChange:         (*Core).change,
		InputElect:          (*Core).electNow,
		InputHeartbeat:      (*Core).heartbeatNow,
		InputTransfer:       (*Core).transfer,
		InputForgetLeader:   (*Core).forgetLeader,
		InputSwitch:         (*Core).setSwitches,
		InputAllowReversion: (*Core).allowReversion,
		InputSnapshot:       (*Core).noteSnapshot,
		InputPurge:          (*Core).purge,
		InputInstall:        (*Core).install,
		InputRead:           (*Core).read,
		InputBarrier:        (*Core).barrier,
		InputSnapshotLost:   (*Core).snapshotLost,
		InputUnreadable:     (*Core).noteUnreadable,
		InputLeaseKeeper:    (*Core).noteLeaseKeeper,
		InputWentBack:       (*Core).noteRollback,
		InputCommitted:      (*Core).noteCommitted,
		InputVotersHeard:    (*Core).noteVotersHeard,
		InputApply:          (*Core).noteApply,
	},
}

// asks reports whether the input is a request, which may be refused.
func (k InputKind) asks() bool {
	switch k {
	case InputTick, InputMessage, InputFlushed, InputPeerDown, InputSwitch, InputSnapshot, InputSnapshotLost,
		InputWentBack, InputApply, InputPeerEnded, InputUnreadable, InputLeaseKeeper, InputCommitted, InputAnswered,
		InputVotersHeard:
		return false
	}
	return true
}

// messageTable maps role and message to a handler. An empty cell drops a message, such as an answer
// that arrives after the role changed.
var messageTable = [roleEnd][codec.MessageKindEnd]handler{
	Learner: {
		codec.MessageVote:      (*Core).voteRequest,
		codec.MessageAppend:    (*Core).appendRequest,
		codec.MessageHeartbeat: (*Core).heartbeatRequest,
		codec.MessageTransfer:  (*Core).transferRequest,
		codec.MessageRead:      (*Core).refuseRead,
		codec.MessageReadReply: (*Core).readReply,
	},
	Follower: {
		codec.MessageVote:      (*Core).voteRequest,
		codec.MessageVoteReply: (*Core).preVoteReply,
		codec.MessageAppend:    (*Core).appendRequest,
		codec.MessageHeartbeat: (*Core).heartbeatRequest,
		codec.MessageTransfer:  (*Core).transferRequest,
		codec.MessageRead:      (*Core).refuseRead,
		codec.MessageReadReply: (*Core).readReply,
	},
	Candidate: {
		codec.MessageVote:      (*Core).voteRequest,
		codec.MessageVoteReply: (*Core).voteReply,
		codec.MessageAppend:    (*Core).appendRequest,
		codec.MessageHeartbeat: (*Core).heartbeatRequest,
		codec.MessageTransfer:  (*Core).transferRequest,
		codec.MessageRead:      (*Core).refuseRead,
	},
	Leader: {
		codec.MessageVote:           (*Core).voteRequest,
		codec.MessageAppend:         (*Core).appendRequest,
		codec.MessageAppendReply:    (*Core).appendReply,
		codec.MessageHeartbeat:      (*Core).heartbeatRequest,
		codec.MessageHeartbeatReply: (*Core).heartbeatReply,
		codec.MessageTransfer:       (*Core).transferRequest,
		codec.MessageTransferReply:  (*Core).transferReply,
		codec.MessageRead:           (*Core).readRequest,
	},
}

var timerTable = [roleEnd]func(*Core){
	Learner:   noTimer,
	Follower:  (*Core).electionTimer,
	Candidate: (*Core).electionTimer,
	Leader:    (*Core).leaderTimers,
}

// message passes a message to its handler. Malformed messages are dropped and counted, so that a
// peer's bytes alone can't stop a node.
func (c *Core) message(in *Input) {
	if in.Message.Group != c.cfg.Group {
		panic(fmt.Sprintf("BUG: message of group %d given to group %d", in.Message.Group, c.cfg.Group))
	}
	if !c.wellFormed(in) {
		c.malformed++
		return
	}
	if c.hasOtherMode(&in.Message) {
		c.tell(Event{Kind: PeerDisagrees, Peer: in.Peer})
		return
	}
	if c.role != Leader && in.Message.Kind == codec.MessageHeartbeatReply {
		c.noteLateAnswer(&in.Message)
	}
	if handle := messageTable[c.role][in.Message.Kind]; handle != nil {
		handle(c, in)
	}
}

// hasOtherMode reports whether the sender is known to have another vote mode. A vote means
// something else in the other mode, so nodes initialized with different modes ignore each other.
func (c *Core) hasOtherMode(m *codec.Message) bool {
	own := c.members.membership
	return own != nil && m.Mode != 0 && m.Mode != own.Mode
}

// wellFormedSender reports whether the message names another node as its sender, and possible votes
// and log ids.
func (c *Core) wellFormedSender(in *Input) bool {
	m := &in.Message
	switch {
	case in.Peer == 0 || in.Peer == c.cfg.Node:
		return false
	case m.Vote.Leader.Term > termMax || m.Log.Leader.Term > termMax || m.Log.Index > indexMax:
		return false
	case m.Log.Index == 0 && !m.Log.IsZero():
		return false
	}
	// Only the first entry may have no leader.
	return m.Log.Index <= 1 || m.Log.Leader.Term > 0
}

// wellFormed reports whether a correct peer could have sent the message. The engine handles the
// remaining message kinds itself.
func (c *Core) wellFormed(in *Input) bool {
	m := &in.Message
	if !c.wellFormedSender(in) {
		return false
	}
	if m.Kind != codec.MessageAppend && !in.Frame.IsZero() {
		return false
	}
	switch m.Kind {
	case codec.MessageVote:
		return fromLeader(in) && !m.Vote.Committed
	case codec.MessageHeartbeat, codec.MessageTransfer:
		return fromLeader(in) && m.Vote.Committed
	case codec.MessageTransferReply:
		return m.Status == codec.StatusRefused
	case codec.MessageAppend:
		return fromLeader(in) && m.Vote.Committed && (in.Frame.IsZero() || c.wellFormedFrame(in))
	case codec.MessageRead:
		return m.Status == codec.StatusNone
	case codec.MessageReadReply:
		return m.Commit <= indexMax && (m.Status == codec.StatusOK || m.Status == codec.StatusRefused)
	case codec.MessageVoteReply:
		return m.Status == codec.StatusOK || m.Status == codec.StatusRefused
	case codec.MessageAppendReply, codec.MessageHeartbeatReply:
		return m.Status == codec.StatusOK || m.Status == codec.StatusRefused || m.Status == codec.StatusConflict
	}
	return false
}

// fromLeader reports whether a request is sent under its sender's own vote, and about no entry of a
// later leader.
func fromLeader(in *Input) bool {
	m := &in.Message
	return m.Status == codec.StatusNone && m.Vote.Leader.Term > 0 && m.Vote.Leader.Node == in.Peer &&
		m.Log.Leader.Compare(m.Vote.Leader) <= 0
}

func (c *Core) wellFormedFrame(in *Input) bool {
	m, f := &in.Message, &in.Frame
	switch {
	case !plausible(f) || f.Group != c.cfg.Group:
		return false
	case f.First != m.Log.Index+1:
		// An append names the entry directly before its frame.
		return false
	case f.Leader.Compare(m.Log.Leader) < 0 || f.Leader.Compare(m.Vote.Leader) > 0:
		// Leader IDs never decrease along a log, and a leader has no entries of a later one.
		return false
	case f.HeaderOnly && c.storesEntries():
		// This node would count as holding entries of which it has only the header.
		return false
	case f.Kind != codec.EntryMembership:
		return in.Membership == nil
	}
	return in.Membership != nil && in.Membership.Validate() == nil
}

// plausible reports whether a frame description is valid by itself. Only the first entry, a
// membership, may have no leader.
func plausible(f *codec.FrameMeta) bool {
	switch {
	case !f.Kind.Commands() && f.Kind != codec.EntryBlank && f.Kind != codec.EntryMembership:
		return false
	case !f.Kind.Commands() && (f.Count != 1 || f.HeaderOnly):
		return false
	case f.Leader.Term == 0 && (f.First != 1 || f.Kind != codec.EntryMembership || f.Leader.Node != 0):
		return false
	}
	idInRange := f.First > 0 && f.First <= indexMax && f.Leader.Term <= termMax
	countInRange := f.Count > 0 && f.Count <= codec.FrameEntriesMax
	sizeInRange := f.Size > 0 && f.Size <= codec.FrameHeaderSize+codec.FrameBodyMax
	return idInRange && countInRange && sizeInRange
}
