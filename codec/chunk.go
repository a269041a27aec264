package codec

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
)

// SnapshotChunkVersion is the format version of an encoded [SnapshotChunk].
const SnapshotChunkVersion = 1

// SnapshotChunkVersion2 is the format version of a [SnapshotChunk] that has a Draft.
const SnapshotChunkVersion2 = 2

const (
	// SnapshotChunkBytesMax is the maximum number of snapshot bytes in a chunk.
	SnapshotChunkBytesMax = 1 << 20
	// SnapshotChunkHeaderSize is the size in bytes of a chunk without its content.
	SnapshotChunkHeaderSize = 50
	// SnapshotChunkHeaderSize2 is the same for a chunk that has a Draft.
	SnapshotChunkHeaderSize2 = 58
)

// flagChunkBase marks a chunk that contains a base instead of data.
const flagChunkBase = 1 << 0

// SnapshotHash is the SHA-256 in the footer of a snapshot.
type SnapshotHash [32]byte

// String returns 64 hexadecimal digits.
func (h SnapshotHash) String() string { return hex.EncodeToString(h[:]) }

// SnapshotID identifies a snapshot by the log ID of its last entry, its file size in bytes, and its
// hash. Nodes can have different snapshots with the same log ID.
type SnapshotID struct {
	Log  LogID
	Size int64
	Hash SnapshotHash
}

// hasOnlyLog reports whether the size and the hash are both zero.
func (id SnapshotID) hasOnlyLog() bool { return id == SnapshotID{Log: id.Log} }

// SnapshotChunk is the [Data] of a [MessageSnapshot]: a part of the snapshot file, starting at
// Offset. An empty part asks the receiver how much it has. Witnesses, which have no state, receive
// only the base.
type SnapshotChunk struct {
	ID     SnapshotID // its Log is that of the message
	Offset int64
	Bytes  []byte
	Base   *LogBase // if not nil, only ID.Log is set besides it
	// Draft, if not 0, says that the transfer began while the sender was still writing the
	// snapshot. It distinguishes that file from the sender's others with the same log ID. ID has
	// neither size nor hash until the file is complete; the chunks after that have both, and the
	// same Draft.
	Draft uint64
}

func (c *SnapshotChunk) validate() error {
	size := c.ID.Size
	if c.Draft != 0 && c.ID.hasOnlyLog() {
		// The file is still growing, so any offset may lie within it.
		size = math.MaxInt64
	}
	switch n := int64(len(c.Bytes)); {
	case size <= 0:
		return fmt.Errorf("chunk of a snapshot of %d bytes, want more than 0", c.ID.Size)
	case n > SnapshotChunkBytesMax:
		return fmt.Errorf("chunk of %d bytes, limit %d", n, SnapshotChunkBytesMax)
	case c.Offset < 0 || c.Offset > size || n > size-c.Offset:
		return fmt.Errorf("chunk of %d bytes at offset %d of a snapshot of %d", n, c.Offset, c.ID.Size)
	}
	return nil
}

// AppendSnapshotChunk appends the encoding of a chunk: version, flags, file size (8 bytes), hash,
// offset (8), in version 2 the draft (8), content. To send data directly from a file, leave Bytes
// empty and append the data afterwards. An invalid chunk panics.
func AppendSnapshotChunk(dst []byte, c *SnapshotChunk) []byte {
	le := binary.LittleEndian
	if c.Base != nil {
		describesFile := !c.ID.hasOnlyLog() || c.Offset != 0 || len(c.Bytes) > 0 || c.Draft != 0
		if c.Base.ID != c.ID.Log || describesFile {
			panic(fmt.Sprintf("BUG: chunk of snapshot %v with the base %v, offset %d and %d bytes", c.ID, c.Base.ID,
				c.Offset, len(c.Bytes)))
		}
		dst = append(dst, SnapshotChunkVersion, flagChunkBase)
		return AppendLogBase(append(dst, make([]byte, SnapshotChunkHeaderSize-2)...), c.Base)
	}
	if err := c.validate(); err != nil {
		panic("BUG: " + err.Error())
	}
	version := byte(SnapshotChunkVersion)
	if c.Draft != 0 {
		version = SnapshotChunkVersion2
	}
	dst = append(dst, version, 0)
	dst = le.AppendUint64(dst, uint64(c.ID.Size))
	dst = append(dst, c.ID.Hash[:]...)
	dst = le.AppendUint64(dst, uint64(c.Offset))
	if c.Draft != 0 {
		dst = le.AppendUint64(dst, c.Draft)
	}
	return append(dst, c.Bytes...)
}

// ReadSnapshotChunk decodes src, which must contain exactly one chunk. log is the log ID in the
// chunk's message. The result aliases src. Errors wrap [ErrVersion], [ErrTooLarge] or [ErrCorrupt].
func ReadSnapshotChunk(src []byte, log LogID) (SnapshotChunk, error) {
	headerSize, flagsKnown := SnapshotChunkHeaderSize, byte(flagChunkBase)
	switch {
	case len(src) == 0 || src[0] == SnapshotChunkVersion:
	case src[0] == SnapshotChunkVersion2:
		headerSize, flagsKnown = SnapshotChunkHeaderSize2, 0
	default:
		return SnapshotChunk{}, fmt.Errorf("snapshot chunk version %d, want %d or %d: %w", src[0], SnapshotChunkVersion,
			SnapshotChunkVersion2, ErrVersion)
	}
	if len(src) < headerSize || src[1]&^flagsKnown != 0 {
		return SnapshotChunk{}, fmt.Errorf("snapshot chunk of %d bytes is too short or has an unknown flag: %w", len(src), ErrCorrupt)
	}
	head, body := src[:headerSize], src[headerSize:]
	if len(body) > max(SnapshotChunkBytesMax, LogBaseBytesMax) {
		return SnapshotChunk{}, fmt.Errorf("snapshot chunk of %d bytes, limit %d: %w", len(body), SnapshotChunkBytesMax,
			ErrTooLarge)
	}
	if src[1]&flagChunkBase != 0 {
		return readBaseChunk(head, body, log)
	}
	le := binary.LittleEndian
	c := SnapshotChunk{ID: SnapshotID{Log: log, Size: int64(le.Uint64(src[2:]))}, Offset: int64(le.Uint64(src[42:]))}
	copy(c.ID.Hash[:], src[10:])
	if src[0] == SnapshotChunkVersion2 {
		c.Draft = le.Uint64(src[SnapshotChunkHeaderSize:])
		if c.Draft == 0 {
			return SnapshotChunk{}, fmt.Errorf("snapshot chunk of version %d has no draft: %w", src[0], ErrCorrupt)
		}
	}
	if len(body) > 0 {
		c.Bytes = body[:len(body):len(body)]
	}
	if err := c.validate(); err != nil {
		return SnapshotChunk{}, fmt.Errorf("%w: %w", err, ErrCorrupt)
	}
	return c, nil
}

func readBaseChunk(head, body []byte, log LogID) (SnapshotChunk, error) {
	for _, b := range head[2:] {
		if b != 0 {
			return SnapshotChunk{}, fmt.Errorf("snapshot chunk has both a base and a size, hash or offset: %w", ErrCorrupt)
		}
	}
	base, n, err := ReadLogBase(body)
	if err != nil {
		return SnapshotChunk{}, fmt.Errorf("snapshot chunk: %w", err)
	}
	if n != len(body) || base.ID != log {
		return SnapshotChunk{}, fmt.Errorf("snapshot chunk of %d bytes has a base of %d bytes at %v, but its message names %v: %w",
			len(body), n, base.ID, log, ErrCorrupt)
	}
	return SnapshotChunk{ID: SnapshotID{Log: log}, Base: &base}, nil
}
