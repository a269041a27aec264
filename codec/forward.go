package codec

import (
	"encoding/binary"
	"fmt"
	"time"
)

// ForwardVersion is the format version of an encoded [Forward] or [Refusal].
const ForwardVersion = 1

// forwardVersion2 is that of a [Forward] with a Timeout.
const forwardVersion2 = 2

const (
	// ForwardHeaderSize is the size in bytes of an encoded [Forward] without its data and Timeout.
	ForwardHeaderSize = 18
	// ForwardTimeoutSize is the size in bytes of a Timeout.
	ForwardTimeoutSize = 8
	// RefusalTextMax is the maximum size of a [Refusal]'s text in bytes.
	RefusalTextMax = 1024

	refusalHeaderSize = 26
)

// Forward is the [Data] of a [MessageForward]: a proposal that another node sends to the leader.
// Layout, little endian:
//
//	 0  1  version
//	 1  1  kind of the entry
//	 2 16  required leadership: term, node; zero for any
//	18  8  timeout in nanoseconds, above 0; only in version 2
//	       data of the entry
type Forward struct {
	Kind     EntryKind // EntryNormal or EntrySession
	IfLeader LeaderID
	Data     []byte
	// Timeout is how long the caller will wait for the answer, or 0 if it is not specified.
	Timeout time.Duration
}

func (k EntryKind) forwardable() bool { return k == EntryNormal || k == EntrySession }

// AppendForward appends the encoding of f. An entry that can't be forwarded panics.
func AppendForward(dst []byte, f *Forward) []byte {
	if !f.Kind.forwardable() {
		panic(fmt.Sprintf("BUG: forwarded %v entry", f.Kind))
	}
	version := byte(ForwardVersion)
	if f.Timeout > 0 {
		version = forwardVersion2
	}
	dst = append(dst, version, byte(f.Kind))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(f.IfLeader.Term))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(f.IfLeader.Node))
	if f.Timeout > 0 {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(f.Timeout))
	}
	return append(dst, f.Data...)
}

// ReadForward decodes src, which must contain exactly one proposal. The result aliases src. Errors
// wrap [ErrVersion] or [ErrCorrupt].
func ReadForward(src []byte) (Forward, error) {
	header := ForwardHeaderSize
	switch {
	case len(src) == 0 || src[0] == ForwardVersion:
	case src[0] == forwardVersion2:
		header += ForwardTimeoutSize
	default:
		return Forward{}, fmt.Errorf("forwarded proposal of version %d, want %d or %d: %w", src[0], ForwardVersion,
			forwardVersion2, ErrVersion)
	}
	if len(src) < header {
		return Forward{}, fmt.Errorf("forwarded proposal of %d bytes, want at least %d: %w", len(src), header, ErrCorrupt)
	}
	f := Forward{Kind: EntryKind(src[1]), IfLeader: readLeaderID(src[2:]), Data: src[header:len(src):len(src)]}
	if header > ForwardHeaderSize {
		f.Timeout = time.Duration(binary.LittleEndian.Uint64(src[ForwardHeaderSize:]))
		if f.Timeout <= 0 {
			return Forward{}, fmt.Errorf("forwarded proposal has a timeout of %v, want one above 0: %w", f.Timeout, ErrCorrupt)
		}
	}
	if !f.Kind.forwardable() {
		return Forward{}, fmt.Errorf("forwarded proposal has a %v entry, want normal or session: %w", f.Kind, ErrCorrupt)
	}
	return f, nil
}

// RefusalReason is the reason for which a leader rejects a forwarded proposal.
type RefusalReason uint8

// The reasons, with the meaning of their Numbers. Except after RefusalUnknown, the proposal was not
// applied; for a session command, this particular entry was not.
const (
	RefusalNotLeader  RefusalReason = 1 // ID of the leader, 0 if unknown; the text is its address
	RefusalLeadership RefusalReason = 2 // vote of the receiver: term, node, 1 if committed
	RefusalBusy       RefusalReason = 3 // bytes, limit; the text names the full queue
	RefusalTooLarge   RefusalReason = 4
	RefusalUnknown    RefusalReason = 5 // the message has the entry's log ID, or zero if unknown
	RefusalExpired    RefusalReason = 6 // session
	RefusalApplied    RefusalReason = 7 // session, serial; the message has the applied entry's ID
	RefusalAnswered   RefusalReason = 8 // session, serial, acknowledged
	RefusalOther      RefusalReason = 9
	// RefusalOverload has the nanoseconds that the proposal would need, and those that it has left.
	// It answers only a [Forward] with a Timeout.
	RefusalOverload RefusalReason = 10
	// RefusalReused says that the serial of a session's command was applied with other data. It has
	// the session, the serial, and 1 if the result is lost. The message has the applied entry's ID,
	// and the text is its result, of any size.
	RefusalReused RefusalReason = 11

	refusalReasonEnd = 12
)

// Refusal is the [Data] of a [MessageForwardReply] that rejects a proposal. Layout, little endian:
//
//	 0  1  version
//	 1  1  reason
//	 2 24  three numbers, depending on the reason
//	26     text
type Refusal struct {
	Reason  RefusalReason
	Numbers [3]uint64
	// Text is an explanation, or data that depends on the reason. It has at most [RefusalTextMax]
	// bytes, except with [RefusalReused].
	Text string
}

// AppendRefusal appends the encoding of r. It shortens a text that is too long. An unknown reason
// panics.
func AppendRefusal(dst []byte, r *Refusal) []byte {
	if r.Reason == 0 || r.Reason >= refusalReasonEnd {
		panic(fmt.Sprintf("BUG: refusal for reason %d", r.Reason))
	}
	dst = append(dst, ForwardVersion, byte(r.Reason))
	for _, n := range r.Numbers {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	if r.Reason == RefusalReused {
		return append(dst, r.Text...)
	}
	return append(dst, r.Text[:min(len(r.Text), RefusalTextMax)]...)
}

// ReadRefusal decodes src, which must contain exactly one refusal. Errors wrap [ErrVersion],
// [ErrTooLarge] or [ErrCorrupt].
func ReadRefusal(src []byte) (Refusal, error) {
	if len(src) > 0 && src[0] != ForwardVersion {
		return Refusal{}, fmt.Errorf("refusal of version %d, want %d: %w", src[0], ForwardVersion, ErrVersion)
	}
	switch {
	case len(src) > refusalHeaderSize+RefusalTextMax && RefusalReason(src[1]) != RefusalReused:
		return Refusal{}, fmt.Errorf("refusal of %d bytes, limit %d: %w", len(src), refusalHeaderSize+RefusalTextMax, ErrTooLarge)
	case len(src) < refusalHeaderSize || src[1] == 0 || src[1] >= refusalReasonEnd:
		return Refusal{}, fmt.Errorf("refusal of %d bytes is too short or has an unknown reason: %w", len(src), ErrCorrupt)
	}
	r := Refusal{Reason: RefusalReason(src[1]), Text: string(src[refusalHeaderSize:])}
	for i := range r.Numbers {
		r.Numbers[i] = binary.LittleEndian.Uint64(src[2+8*i:])
	}
	return r, nil
}
