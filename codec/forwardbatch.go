package codec

import (
	"encoding/binary"
	"fmt"
)

// ForwardBatchVersion is the format version of an encoded [ForwardBatch], and of its outcomes.
const ForwardBatchVersion = 1

// ForwardBatchHeaderSize is the size in bytes of an encoded [ForwardBatch] without its entries.
const ForwardBatchHeaderSize = 18

// ForwardBatch is the [Data] of a [MessageForwardBatch]: proposals that the leader appends
// together, or not at all. Layout, little endian:
//
//	 0  1  version
//	 1  1  kind of the entries
//	 2 16  required leadership: term, node
//	18     1 to FrameEntriesMax entries, as from AppendEntry
type ForwardBatch struct {
	Kind     EntryKind // EntryNormal or EntrySession
	IfLeader LeaderID
}

// AppendForwardBatch appends the encoding of f with its encoded entries. A kind that can't be
// forwarded panics.
func AppendForwardBatch(dst []byte, f ForwardBatch, entries []byte) []byte {
	if !f.Kind.forwardable() {
		panic(fmt.Sprintf("BUG: forwarded %v entries", f.Kind))
	}
	dst = append(dst, ForwardBatchVersion, byte(f.Kind))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(f.IfLeader.Term))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(f.IfLeader.Node))
	return append(dst, entries...)
}

// ReadForwardBatch decodes src, and appends the data of its entries to dst. They alias src. Errors
// wrap [ErrVersion], [ErrTooLarge] or [ErrCorrupt].
func ReadForwardBatch(dst [][]byte, src []byte) (ForwardBatch, [][]byte, error) {
	switch {
	case len(src) > 0 && src[0] != ForwardBatchVersion:
		return ForwardBatch{}, dst, fmt.Errorf("forwarded batch of version %d, want %d: %w", src[0], ForwardBatchVersion, ErrVersion)
	case len(src) <= ForwardBatchHeaderSize:
		return ForwardBatch{}, dst, fmt.Errorf("forwarded batch of %d bytes, want more than %d: %w", len(src), ForwardBatchHeaderSize, ErrCorrupt)
	case !EntryKind(src[1]).forwardable():
		return ForwardBatch{}, dst, fmt.Errorf("forwarded batch has %v entries, want normal or session: %w", EntryKind(src[1]), ErrCorrupt)
	}
	rest := src[ForwardBatchHeaderSize:]
	for n := 0; len(rest) > 0; n++ {
		if n == FrameEntriesMax {
			return ForwardBatch{}, dst, fmt.Errorf("forwarded batch has more than %d entries: %w", FrameEntriesMax, ErrTooLarge)
		}
		data, after, ok := cutEntry(rest)
		if !ok {
			return ForwardBatch{}, dst, fmt.Errorf("entry %d of a forwarded batch has an invalid size: %w", n, ErrCorrupt)
		}
		dst, rest = append(dst, data), after
	}
	return ForwardBatch{Kind: EntryKind(src[1]), IfLeader: readLeaderID(src[2:])}, dst, nil
}

// ForwardOutcome is the outcome of one entry of a [ForwardBatch]. The [Data] of a
// [MessageForwardBatchReply] with [StatusOK] is the version, followed by outcomes. Layout of each,
// little endian:
//
//	1   flags by bit: 0 refused, 1 has a log ID
//	24  log ID: term, node, index; without it, the one after that of the outcome before
//	    data, as from AppendEntry
type ForwardOutcome struct {
	Log     LogID
	Refused bool
	Data    []byte // the result, or an encoded [Refusal]
}

const (
	outcomeRefused = 1 << iota
	outcomeHasLog

	outcomeLogSize = 24
)

// AppendForwardOutcome appends the encoding of o. before is the Log of the outcome before it in the
// same message, zero for the first.
func AppendForwardOutcome(dst []byte, o *ForwardOutcome, before LogID) []byte {
	flags := bit(o.Refused, outcomeRefused)
	if o.Log == (LogID{Leader: before.Leader, Index: before.Index + 1}) {
		return AppendEntry(append(dst, flags), o.Data)
	}
	dst = append(dst, flags|outcomeHasLog)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(o.Log.Leader.Term))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(o.Log.Leader.Node))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(o.Log.Index))
	return AppendEntry(dst, o.Data)
}

// ReadForwardOutcomes decodes the outcomes of a reply, and calls each for them in order. Their data
// aliases src. If each returns an error, decoding stops with that error. Other errors wrap
// [ErrVersion] or [ErrCorrupt].
func ReadForwardOutcomes(src []byte, each func(ForwardOutcome) error) error {
	switch {
	case len(src) > 0 && src[0] != ForwardBatchVersion:
		return fmt.Errorf("outcomes of version %d, want %d: %w", src[0], ForwardBatchVersion, ErrVersion)
	case len(src) < 2:
		return fmt.Errorf("outcomes of %d bytes, want at least one outcome: %w", len(src), ErrCorrupt)
	}
	var o ForwardOutcome
	for rest := src[1:]; len(rest) > 0; {
		at, flags := len(src)-len(rest), rest[0]
		rest = rest[1:]
		hasLog := flags&outcomeHasLog != 0
		knownFlags := flags <= outcomeRefused|outcomeHasLog
		ok := knownFlags && (!hasLog || len(rest) >= outcomeLogSize)
		// An outcome without a log ID is that of the next entry.
		o.Log.Index++
		if ok && hasLog {
			o.Log = LogID{Leader: readLeaderID(rest), Index: Index(binary.LittleEndian.Uint64(rest[16:]))}
			rest = rest[outcomeLogSize:]
		}
		if ok {
			o.Data, rest, ok = cutEntry(rest)
		}
		if !ok {
			return fmt.Errorf("outcome at byte %d is cut off or has unknown flags: %w", at, ErrCorrupt)
		}
		o.Refused = flags&outcomeRefused != 0
		if err := each(o); err != nil {
			return err
		}
	}
	return nil
}
