package engine

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/internal/fault"
)

// These are functions, and not methods such as MarshalBinary, because encoding/gob would use such
// a method, and could then no longer read the log IDs that programs have already stored with it.

const logIDBytes = 24

// AppendLogID appends a log ID to dst, for an [OnDisk] state machine to store: its term, node and
// index, as three big-endian numbers of 8 bytes. This format never changes.
func AppendLogID(dst []byte, id LogID) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(id.Leader.Term))
	dst = binary.BigEndian.AppendUint64(dst, uint64(id.Leader.Node))
	return binary.BigEndian.AppendUint64(dst, uint64(id.Index))
}

// DecodeLogID decodes the 24 bytes that [AppendLogID] wrote. For an empty slice, such as the value
// of a missing key, it returns the zero LogID, which Applied must return for a new database. For
// any other length it returns an [ArgumentError].
func DecodeLogID(b []byte) (LogID, error) {
	if len(b) == 0 {
		return LogID{}, nil
	}
	if len(b) != logIDBytes {
		got := fmt.Sprintf("a log ID of %d bytes", len(b))
		return LogID{}, fault.Argument("DecodeLogID", got, "the 24 bytes of AppendLogID, or none")
	}
	leader := LeaderID{
		Term: Term(binary.BigEndian.Uint64(b)),
		Node: NodeID(binary.BigEndian.Uint64(b[8:])),
	}
	return LogID{Leader: leader, Index: Index(binary.BigEndian.Uint64(b[16:]))}, nil
}
