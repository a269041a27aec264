package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// MessageVersion is the format version of a [Message].
const MessageVersion = 1

// MessageHeaderSize is the size in bytes of a message without the frame or [Data] that follows it.
const MessageHeaderSize = 88

// MessageKind is the type of a message. Its order matches the dispatch table in engine/consensus.
type MessageKind uint8

// The kinds of messages. Each request is followed by its reply.
const (
	MessageVote MessageKind = 1 + iota
	MessageVoteReply
	MessageAppend
	MessageAppendReply
	MessageHeartbeat
	MessageHeartbeatReply
	// MessageTransfer asks a peer with a complete log to start an election at once (thesis 3.10,
	// TimeoutNow).
	MessageTransfer
	MessageTransferReply
	// MessageSnapshot contains a chunk of a snapshot, for a peer that needs entries which the
	// leader has purged.
	MessageSnapshot
	MessageSnapshotReply
	// MessageRead asks the leader for the index that the sender must have applied before a
	// linearizable read.
	MessageRead
	MessageReadReply
	// MessageForward contains a proposal that a node sends to the leader.
	MessageForward
	MessageForwardReply
	// MessageLease tells a follower how long the leader relies on it not to elect another node.
	MessageLease
	MessageLeaseReply
	// MessageCommitted names the sender's last committed entry. It has no reply.
	MessageCommitted
	// MessageClock asks a voter for its wall clock.
	MessageClock
	MessageClockReply
	// MessageWithdraw tells the leader that the caller of a forwarded proposal has left. It has
	// no reply.
	MessageWithdraw
	// MessageMemberData asks the leader to make its data the sender's [Node].Data. It has
	// no reply.
	MessageMemberData
	// MessageForwardBatch contains several proposals that a node sends to the leader. Its
	// reply may come in parts.
	MessageForwardBatch
	MessageForwardBatchReply
	// MessageGroups asks a host for the highest ID of any group that it has had.
	MessageGroups
	MessageGroupsReply
	// MessageForwardQuery asks a node about forwarded proposals that it has not answered. If it is
	// not working on them, it sends a [MessageForwardReply] with an unknown outcome.
	MessageForwardQuery
	// MessageEpochs tells a peer how far the sender's disk has got, and what the sender remembers of
	// the peer's. Its data, if any, names voters, 8 bytes each.
	MessageEpochs

	// MessageKindEnd is one past the last kind.
	MessageKindEnd
)

// String returns the name of the kind.
func (k MessageKind) String() string {
	names := [...]string{"", "vote", "vote-reply", "append", "append-reply", "heartbeat", "heartbeat-reply",
		"transfer", "transfer-reply", "snapshot", "snapshot-reply", "read", "read-reply", "forward", "forward-reply",
		"lease", "lease-reply", "committed", "clock", "clock-reply", "withdraw", "member-data",
		"forward-batch", "forward-batch-reply", "groups", "groups-reply", "forward-query", "epochs"}
	if k == 0 || k >= MessageKindEnd {
		return fmt.Sprintf("MessageKind(%d)", uint8(k))
	}
	return names[k]
}

// Status is the result in a reply.
type Status uint8

// The results. Requests have StatusNone.
const (
	StatusNone Status = 0
	// StatusOK: the vote is granted, or the log matches up to and including Log.
	StatusOK Status = 1
	// StatusConflict: the log does not contain the previous log ID. Log is the position to try
	// next.
	StatusConflict Status = 2
	// StatusRefused: the sender has a greater vote (see Vote), or its leader's lease has not
	// expired.
	StatusRefused Status = 3
)

// String returns the name of the status.
func (s Status) String() string {
	switch s {
	case StatusNone:
		return "none"
	case StatusOK:
		return "ok"
	case StatusConflict:
		return "conflict"
	case StatusRefused:
		return "refused"
	}
	return fmt.Sprintf("Status(%d)", uint8(s))
}

// Lane returns the lane for messages of this kind.
func (k MessageKind) Lane() Lane {
	switch k {
	case MessageAppend, MessageAppendReply, MessageForward, MessageForwardReply, MessageWithdraw, MessageMemberData,
		MessageForwardBatch, MessageForwardBatchReply, MessageForwardQuery:
		return LaneAppend
	case MessageSnapshot, MessageSnapshotReply:
		return LaneSnapshot
	}
	return LaneControl
}

// allowsBody reports whether a body of this size can follow a message of this kind.
func (k MessageKind) allowsBody(bodySize int) bool {
	switch k {
	case MessageAppend:
		return bodySize == 0 || bodySize >= FrameHeaderSize
	case MessageSnapshot, MessageForward, MessageForwardBatch, MessageForwardBatchReply:
		return bodySize > DataHeaderSize
	case MessageMemberData:
		return bodySize > DataHeaderSize && bodySize <= DataHeaderSize+MemberDataBytesMax
	case MessageForwardReply, MessageEpochs:
		return bodySize == 0 || bodySize > DataHeaderSize
	}
	return bodySize == 0
}

// Message is a protocol message without the frame or data that may follow it. The connection, not
// the message, identifies the sender. The meaning of a field depends on the kind:
//
//	            Vote            Log                          Commit      Stream  Stamp
//	vote        candidate's     candidate's last log ID      -           origin  sent
//	   reply    voter's, now    voter's last log ID          member      origin  echoed
//	append      leader's        log ID before the frame      leader's    stream  sent
//	   reply    follower's      matched and flushed (ok),    applying    echoed  echoed
//	                            or where to look (conflict)
//	heartbeat   leader's        last ID known to match       leader's    -       sent
//	   reply    follower's      follower's last log ID       applying    -       echoed
//	transfer    leader's        leader's last log ID         leader's    -       sent
//	   reply    target's        target's last log ID         -           -       echoed
//	snapshot    leader's        last ID in the snapshot      -           stream  sent
//	   reply    follower's      echoed                       bytes held  echoed  echoed
//	read        requester's     -                            -           token   sent
//	   reply    leader's        -                            read index  echoed  echoed
//	forward     sender's        -                            -           token   sent
//	   reply    receiver's      first entry's ID             -           echoed  echoed
//	lease       leader's        -                            -           token   duration
//	   reply    echoed          -                            -           echoed  -
//	committed   -               last committed entry         -           -       -
//	clock       -               -                            -           token   -
//	   reply    -               -                            -           echoed  milliseconds since 1970
//	withdraw    -               -                            -           token   -
//	member-data -               -                            -           -       -
//	batch       sender's        -                            -           token   sent
//	   reply    receiver's      last applied entry's ID      position    echoed  echoed
//	groups      -               -                            -           token   -
//	   reply    -               -                            highest ID  echoed  -
//	query       -               -                            position    those of the forward or batch
//	epochs      first epoch     newest membership's ID       -           own     the receiver's
//
//	-           unused
//	position    number of entries whose outcomes were in earlier parts of the reply
//	origin      hash of the cluster's first membership, 0 if unknown
//	member      1 if the node was opened as an ordinary member, 2 as a witness
//	applying    0 if the state machine keeps up, 1 if it is behind, 2 if it is stuck
//
// Replies echo Stream and Stamp, so that late ones can be recognized. The reply to a granted vote
// repeats the candidate's vote, so that it can't be mistaken for the reply to another election.
//
// PreVote marks a request, and its reply, that only asks whether the vote would be granted (thesis
// 9.6). Transfer marks a vote request that the leader asked for; voters consider it although that
// leader's lease has not expired. WantSnapshot, in heartbeat replies, asks the leader for a
// snapshot because the follower's own is damaged or lost; Commit is then the base of the follower's
// log, which the snapshot must reach. A follower whose state machine is far behind names a later
// entry.
//
// Layout, little endian:
//
//	 0  4  size of the message, including the frame or data
//	 4  1  version
//	 5  1  kind
//	 6  1  status
//	 7  1  flags by bit: 0 vote is committed, 1 pre-vote, 2 transfer, 3 and 4 vote mode, 5 wants a snapshot
//	 8  8  group
//	16 16  vote: term, node
//	32 24  log: term, node, index
//	56  8  commit
//	64  8  stream
//	72  8  stamp
//	80  4  CRC32C of bytes 0..80
//	84  4  reserved, zero; aligns the body to 8 bytes
//	88     frame or data
//
// The checksum covers only the header, so that the size can be trusted before the body has arrived.
// The body has its own.
type Message struct {
	Kind   MessageKind
	Status Status
	Group  GroupID
	Vote   Vote
	Log    LogID
	Commit Index
	// PreVote can be set in vote requests and replies, Transfer in vote requests.
	PreVote, Transfer bool
	// WantSnapshot can be set in heartbeat replies.
	WantSnapshot bool
	// Mode is the vote mode of the sender's membership, or 0 if it has none.
	Mode VoteMode
	// Stream is the number of the append stream to this peer, which changes after each
	// interruption, or a token chosen by the requester.
	Stream uint64
	// Stamp is the sender's clock in nanoseconds, from an arbitrary origin. Replies echo it.
	Stamp int64
}

// Flags of a message.
const (
	flagVoteCommitted = 1 << 0
	flagPreVote       = 1 << 1
	flagTransfer      = 1 << 2
	flagModeShift     = 3
	flagWantSnapshot  = 1 << 5
	flagsKnown        = 1<<6 - 1

	modeMask = 3
)

func (m *Message) flags() byte {
	flags := byte(m.Mode) << flagModeShift
	if m.Vote.Committed {
		flags |= flagVoteCommitted
	}
	if m.PreVote {
		flags |= flagPreVote
	}
	if m.Transfer {
		flags |= flagTransfer
	}
	if m.WantSnapshot {
		flags |= flagWantSnapshot
	}
	return flags
}

// AppendMessage appends the encoding of a message without its body. bodySize is the size of the
// frame or data that the caller sends after it (see [Packet.Body]), or 0. An invalid message
// panics; the content of the body is not checked.
func AppendMessage(dst []byte, m *Message, bodySize int) []byte {
	if !m.valid() || !m.Kind.allowsBody(bodySize) {
		panic(fmt.Sprintf("BUG: %v message with status %v, flags %02x and a body of %d bytes", m.Kind, m.Status, m.flags(), bodySize))
	}
	start := len(dst)
	le := binary.LittleEndian
	dst = le.AppendUint32(dst, uint32(MessageHeaderSize+bodySize))
	dst = append(dst, MessageVersion, byte(m.Kind), byte(m.Status), m.flags())
	dst = le.AppendUint64(dst, uint64(m.Group))
	dst = le.AppendUint64(dst, uint64(m.Vote.Leader.Term))
	dst = le.AppendUint64(dst, uint64(m.Vote.Leader.Node))
	dst = le.AppendUint64(dst, uint64(m.Log.Leader.Term))
	dst = le.AppendUint64(dst, uint64(m.Log.Leader.Node))
	dst = le.AppendUint64(dst, uint64(m.Log.Index))
	dst = le.AppendUint64(dst, uint64(m.Commit))
	dst = le.AppendUint64(dst, m.Stream)
	dst = le.AppendUint64(dst, uint64(m.Stamp))
	dst = le.AppendUint32(dst, Checksum(dst[start:start+80]))
	return le.AppendUint32(dst, 0)
}

// valid reports whether the message can be sent: its kind and mode are known, and its status and
// flags fit the kind.
func (m *Message) valid() bool {
	switch {
	case m.Mode > OneLeaderPerTerm,
		m.PreVote && (m.Transfer || (m.Kind != MessageVote && m.Kind != MessageVoteReply)),
		m.Transfer && m.Kind != MessageVote,
		m.WantSnapshot && m.Kind != MessageHeartbeatReply:
		return false
	}
	switch m.Kind {
	case MessageVote, MessageAppend, MessageHeartbeat, MessageTransfer, MessageSnapshot, MessageRead, MessageForward,
		MessageLease, MessageCommitted, MessageClock, MessageWithdraw, MessageMemberData, MessageForwardBatch, MessageGroups,
		MessageForwardQuery, MessageEpochs:
		return m.Status == StatusNone
	case MessageClockReply, MessageGroupsReply:
		return m.Status == StatusOK
	case MessageVoteReply, MessageSnapshotReply, MessageReadReply, MessageForwardReply, MessageLeaseReply, MessageForwardBatchReply:
		return m.Status == StatusOK || m.Status == StatusRefused
	case MessageTransferReply: // a target that agrees sends vote requests instead
		return m.Status == StatusRefused
	case MessageAppendReply, MessageHeartbeatReply:
		return m.Status >= StatusOK && m.Status <= StatusRefused
	}
	return false
}

// MessageSize returns the size in bytes of the message that src starts with, including its body. It
// needs 6 bytes and checks only the version, the kind and the size; [ReadMessage] verifies the
// header once it is complete. Errors: [ErrShort], [ErrVersion], [ErrTooLarge] if the size exceeds
// limit, and [ErrCorrupt].
func MessageSize(src []byte, limit int) (int, error) {
	if len(src) < 6 {
		return 0, ErrShort
	}
	size, kind := binary.LittleEndian.Uint32(src), MessageKind(src[5])
	switch {
	case src[4] != MessageVersion:
		return 0, fmt.Errorf("message version %d, want %d: %w", src[4], MessageVersion, ErrVersion)
	case kind == 0 || kind >= MessageKindEnd:
		return 0, fmt.Errorf("message of unknown kind %d: %w", uint8(kind), ErrCorrupt)
	case size < MessageHeaderSize:
		return 0, fmt.Errorf("%v message of %d bytes, want at least %d: %w", kind, size, MessageHeaderSize, ErrCorrupt)
	case int64(size) > int64(limit):
		return 0, fmt.Errorf("%v message of %d bytes, limit %d: %w", kind, size, limit, ErrTooLarge)
	case !kind.allowsBody(int(size) - MessageHeaderSize):
		return 0, fmt.Errorf("%v message with a body of %d bytes: %w", kind, size-MessageHeaderSize, ErrCorrupt)
	}
	return int(size), nil
}

// ReadMessage decodes the message that src starts with, and returns its size, which limit bounds.
// The frame or data aliases src. Packet.Node is not set. The header is verified before the body has
// arrived, so a damaged size never makes the caller wait. Errors: [ErrShort], [ErrVersion],
// [ErrTooLarge], and [ErrCorrupt] if the message, its frame or its data is damaged or inconsistent.
func ReadMessage(src []byte, limit int) (Packet, int, error) {
	n, err := MessageSize(src, limit)
	if err != nil {
		return Packet{}, 0, err
	}
	if len(src) < MessageHeaderSize {
		return Packet{}, 0, ErrShort
	}
	m, err := readMessageHeader(src)
	if err != nil {
		return Packet{}, 0, err
	}
	if len(src) < n {
		return Packet{}, 0, ErrShort
	}
	p := Packet{Message: m}
	switch body := src[MessageHeaderSize:n:n]; {
	case len(body) == 0:
	case m.Kind == MessageAppend:
		p.Frame, err = readBodyFrame(&m, body)
	default:
		p.Data, err = ReadData(body)
	}
	if err != nil {
		return Packet{}, 0, err
	}
	return p, n, nil
}

// readBodyFrame decodes the frame of an append.
//
// It rejects compressed memberships, which no version ever wrote. A node decodes memberships before
// it knows whether the sender is a valid leader, and a few kilobytes from any sender could
// decompress to [FrameBodyMax]. Commands are decompressed only after they were accepted.
func readBodyFrame(m *Message, body []byte) (Frame, error) {
	f, size, err := ReadFrame(body)
	switch {
	case errors.Is(err, ErrShort) || (err == nil && size != len(body)):
		// The message is complete, so ErrShort would make the caller wait for bytes that never
		// come.
		return Frame{}, fmt.Errorf("append message has %d bytes after its header, which are not exactly one frame: %w", len(body), ErrCorrupt)
	case err != nil:
		return Frame{}, err
	}
	fm := f.Meta()
	if fm.Group != m.Group || fm.First != m.Log.Index+1 {
		return Frame{}, fmt.Errorf("append of group %d after %v has a frame of group %d at index %d: %w",
			m.Group, m.Log, fm.Group, fm.First, ErrCorrupt)
	}
	if fm.Kind == EntryMembership && f.Compression() != CompressionNone {
		return Frame{}, fmt.Errorf("membership frame has compression %v, want none: %w", f.Compression(), ErrCorrupt)
	}
	return f, nil
}

func readMessageHeader(src []byte) (Message, error) {
	le := binary.LittleEndian
	if got, want := Checksum(src[:80]), le.Uint32(src[80:]); got != want {
		return Message{}, fmt.Errorf("message checksum %08x, stored %08x: %w", got, want, ErrCorrupt)
	}
	if src[7]&^flagsKnown != 0 || le.Uint32(src[84:]) != 0 {
		return Message{}, fmt.Errorf("message has flags %02x and reserved bytes %08x, want at most bits 0 to 5 set: %w",
			src[7], le.Uint32(src[84:]), ErrCorrupt)
	}
	m := Message{
		Kind:   MessageKind(src[5]),
		Status: Status(src[6]),
		Group:  GroupID(le.Uint64(src[8:])),
		Vote:   Vote{readLeaderID(src[16:]), src[7]&flagVoteCommitted != 0},

		PreVote:  src[7]&flagPreVote != 0,
		Transfer: src[7]&flagTransfer != 0,
		Mode:     VoteMode(src[7] >> flagModeShift & modeMask),

		WantSnapshot: src[7]&flagWantSnapshot != 0,

		Log:    LogID{readLeaderID(src[32:]), Index(le.Uint64(src[48:]))},
		Commit: Index(le.Uint64(src[56:])),
		Stream: le.Uint64(src[64:]),
		Stamp:  int64(le.Uint64(src[72:])),
	}
	if !m.valid() {
		return Message{}, fmt.Errorf("%v message has invalid status %v or flags %02x: %w", m.Kind, m.Status, src[7], ErrCorrupt)
	}
	return m, nil
}

func readLeaderID(b []byte) LeaderID {
	return LeaderID{Term(binary.LittleEndian.Uint64(b)), NodeID(binary.LittleEndian.Uint64(b[8:]))}
}
