package codec

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"
)

// ForwardTermsVersion is the format version of a [ForwardBatch] with [ForwardTerms].
const ForwardTermsVersion = 2

const forwardTermsHeaderSize = 13

// NoTimeout is the timeout of an entry that has no deadline, but may be withdrawn.
const NoTimeout = time.Duration(math.MaxInt64)

// ForwardTerms precede an encoded [ForwardBatch]. Its entries are then numbered
// from the message's Stream on, so that a [MessageWithdraw] can name one, and the leader may refuse
// each by itself. Layout, little endian:
//
//	 0  1  version
//	 1  8  follows
//	 9  4  number of timeouts
//	13     the timeouts in nanoseconds, 8 bytes each
type ForwardTerms struct {
	// Follows is the Stream of the sender's previous batch if that is unanswered, and otherwise 0.
	// A leader that has told the sender to repeat that batch refuses this one too.
	Follows uint64
	// Timeouts has the time that each entry may wait, or 0 for one that is never withdrawn. It may
	// have fewer elements than the batch has entries.
	Timeouts []time.Duration
}

// AppendForwardTerms appends the encoding of t. The batch must follow.
func AppendForwardTerms(dst []byte, t ForwardTerms) []byte {
	dst = append(dst, ForwardTermsVersion)
	dst = binary.LittleEndian.AppendUint64(dst, t.Follows)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(t.Timeouts)))
	for _, timeout := range t.Timeouts {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(timeout))
	}
	return dst
}

// CutForwardTerms decodes the terms at the start of src, if it has any, and returns the rest for
// [ReadForwardBatch]. It appends the timeouts to dst. Errors wrap [ErrCorrupt].
func CutForwardTerms(dst []time.Duration, src []byte) (t ForwardTerms, batch []byte, err error) {
	t.Timeouts = dst
	if len(src) == 0 || src[0] != ForwardTermsVersion {
		return t, src, nil
	}
	if len(src) < forwardTermsHeaderSize {
		return t, nil, fmt.Errorf("terms of %d bytes, want at least %d: %w", len(src), forwardTermsHeaderSize, ErrCorrupt)
	}
	t.Follows = binary.LittleEndian.Uint64(src[1:])
	count, rest := binary.LittleEndian.Uint32(src[9:]), src[forwardTermsHeaderSize:]
	if most := min(len(rest)/8, FrameEntriesMax); count > uint32(most) {
		return t, nil, fmt.Errorf("terms with %d timeouts, want at most %d: %w", count, most, ErrCorrupt)
	}
	for range count {
		timeout := time.Duration(binary.LittleEndian.Uint64(rest))
		if timeout < 0 {
			return t, nil, fmt.Errorf("timeout of %v, want 0 or more: %w", timeout, ErrCorrupt)
		}
		t.Timeouts, rest = append(t.Timeouts, timeout), rest[8:]
	}
	return t, rest, nil
}
