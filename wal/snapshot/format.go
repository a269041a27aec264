package snapshot

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/millrace/millrace/codec"
)

// formatVersion is the version of the file format. Increase it when the meaning of a byte changes.
const formatVersion = 1

const (
	headerMagic = "MLRS"
	footerMagic = "MLRE"

	headerFixedSize = 40
	headerSizeMax   = headerFixedSize + codec.ClusterIDBytesMax + codec.LogBaseBytesMax + 4
	chunkHeaderSize = 16
	footerSize      = 68
	footerHashed    = 32 // part of the footer that the hash covers, after the rest of the file

	// fileSizeMin is the size of a file without sessions, state and membership, for a cluster name
	// of one byte.
	fileSizeMin = headerFixedSize + 1 + 26 + 4 + footerSize

	flagStateless = 1 << 0

	// sessionsBytesLimit exceeds what any group can store, a million sessions of a gigabyte each,
	// but fits in an int, because sessions are read into memory.
	sessionsBytesLimit = min(1<<52, math.MaxInt)
)

// header is the start of a file. Layout, little endian: magic "MLRS", version (2), flags (2), group
// (8), size of the sessions (8), chunk size (4), size of the base (4), length of the cluster name
// (1), reserved zero (7), cluster name, base, CRC32C of all before.
type header struct {
	cluster       string
	group         codec.GroupID
	base          codec.LogBase
	stateless     bool
	sessionsBytes int64
	chunkBytes    int
}

func (h *header) append(dst []byte) []byte {
	le := binary.LittleEndian
	start, flags := len(dst), uint16(0)
	if h.stateless {
		flags = flagStateless
	}
	base := codec.AppendLogBase(nil, &h.base)
	dst = append(dst, headerMagic...)
	dst = le.AppendUint16(dst, formatVersion)
	dst = le.AppendUint16(dst, flags)
	dst = le.AppendUint64(dst, uint64(h.group))
	dst = le.AppendUint64(dst, uint64(h.sessionsBytes))
	dst = le.AppendUint32(dst, uint32(h.chunkBytes))
	dst = le.AppendUint32(dst, uint32(len(base)))
	dst = append(dst, byte(len(h.cluster)), 0, 0, 0, 0, 0, 0, 0)
	dst = append(dst, h.cluster...)
	dst = append(dst, base...)
	return le.AppendUint32(dst, codec.Checksum(dst[start:]))
}

// headerSize returns the size of the header that src starts with, or [codec.ErrShort] if src is too
// short. The header is not verified yet, apart from its limits.
func headerSize(src []byte) (int, error) {
	if len(src) < headerFixedSize {
		return 0, codec.ErrShort
	}
	le := binary.LittleEndian
	if string(src[:4]) != headerMagic {
		return 0, fmt.Errorf("file starts with %x, want %q: %w", src[:4], headerMagic, codec.ErrCorrupt)
	}
	if v := le.Uint16(src[4:]); v != formatVersion {
		return 0, fmt.Errorf("snapshot format version %d, want %d: %w", v, formatVersion, codec.ErrVersion)
	}
	base, cluster := le.Uint32(src[28:]), int(src[32])
	if base > codec.LogBaseBytesMax || cluster == 0 || cluster > codec.ClusterIDBytesMax {
		return 0, fmt.Errorf("header has a base of %d bytes and a cluster name of %d, limits %d and 1 to %d: %w",
			base, cluster, codec.LogBaseBytesMax, codec.ClusterIDBytesMax, codec.ErrCorrupt)
	}
	return headerFixedSize + cluster + int(base) + 4, nil
}

func parseHeader(src []byte) (header, error) {
	size, err := headerSize(src)
	switch {
	case err == codec.ErrShort || (err == nil && size != len(src)):
		return header{}, fmt.Errorf("header of %d bytes, want %d: %w", len(src), size, codec.ErrCorrupt)
	case err != nil:
		return header{}, err
	}
	le := binary.LittleEndian
	end := len(src) - 4
	if got, want := codec.Checksum(src[:end]), le.Uint32(src[end:]); got != want {
		return header{}, fmt.Errorf("header checksum %08x, stored %08x: %w", got, want, codec.ErrCorrupt)
	}
	flags := le.Uint16(src[6:])
	sessions := le.Uint64(src[16:])
	chunk := le.Uint32(src[24:])
	if flags&^flagStateless != 0 || string(src[33:40]) != "\x00\x00\x00\x00\x00\x00\x00" {
		return header{}, fmt.Errorf("header has flags %04x and reserved bytes %x, want at most bit 0 set: %w",
			flags, src[33:40], codec.ErrCorrupt)
	}
	if sessions > sessionsBytesLimit || chunk < ChunkBytesMin || chunk > ChunkBytesMax {
		return header{}, fmt.Errorf("header has %d bytes of sessions and a chunk size of %d, want at most %d, and %d to %d: %w",
			sessions, chunk, int64(sessionsBytesLimit), ChunkBytesMin, ChunkBytesMax, codec.ErrCorrupt)
	}
	cluster := headerFixedSize + int(src[32])
	base, n, err := codec.ReadLogBase(src[cluster:end])
	if err != nil {
		return header{}, fmt.Errorf("header: %w", err)
	}
	if n != end-cluster || base.ID.IsZero() {
		return header{}, fmt.Errorf("header has base %v of %d bytes, want %d bytes and an index above 0: %w", base.ID, n,
			end-cluster, codec.ErrCorrupt)
	}
	return header{
		cluster:       string(src[headerFixedSize:cluster]),
		group:         codec.GroupID(le.Uint64(src[8:])),
		base:          base,
		stateless:     flags&flagStateless != 0,
		sessionsBytes: int64(sessions),
		chunkBytes:    int(chunk),
	}, nil
}

type chunkKind uint8

const (
	chunkSessions chunkKind = 1
	chunkState    chunkKind = 2
)

// chunkHeader precedes the data of a chunk. Layout: kind (1), compression (1), reserved zero (2),
// stored size (4), uncompressed size (4), CRC32C (4).
//
// The checksum covers these 12 bytes and the stored data, and continues that of the previous chunk,
// or of the header. A chunk is therefore valid only at its place in its file, and an interrupted
// transfer can be verified as a prefix.
type chunkHeader struct {
	kind        chunkKind
	compression codec.Compression
	stored, raw int
	crc         uint32
}

// put encodes the header into room and returns the checksum.
func (h chunkHeader) put(room, stored []byte, chain uint32) uint32 {
	le := binary.LittleEndian
	room[0], room[1] = byte(h.kind), byte(h.compression)
	room[2], room[3] = 0, 0
	le.PutUint32(room[4:], uint32(h.stored))
	le.PutUint32(room[8:], uint32(h.raw))
	crc := chainCRC(chain, room[:12], stored)
	le.PutUint32(room[12:], crc)
	return crc
}

func chainCRC(chain uint32, head, stored []byte) uint32 {
	return codec.UpdateChecksum(codec.UpdateChecksum(chain, head), stored)
}

// parseChunkHeader decodes and checks the chunk header that src starts with.
func parseChunkHeader(src []byte, chunkBytes int) (chunkHeader, error) {
	le := binary.LittleEndian
	stored, raw := le.Uint32(src[4:]), le.Uint32(src[8:])
	h := chunkHeader{
		kind: chunkKind(src[0]), compression: codec.Compression(src[1]),
		stored: int(stored), raw: int(raw), crc: le.Uint32(src[12:]),
	}
	knownKind := h.kind == chunkSessions || h.kind == chunkState
	knownFormat := knownKind && h.compression <= codec.CompressionZstd && le.Uint16(src[2:]) == 0
	rawFits := raw > 0 && raw <= uint32(chunkBytes)
	storedFits := stored > 0 && stored < raw
	if h.compression == codec.CompressionNone {
		storedFits = stored == raw
	}
	if !knownFormat || !rawFits || !storedFits {
		return chunkHeader{}, fmt.Errorf("chunk header %x, want a known kind and compression, 1 to %d bytes, and fewer if compressed: %w",
			src[:chunkHeaderSize], chunkBytes, codec.ErrCorrupt)
	}
	return h, nil
}

// footer is the end of a file. Layout: magic "MLRE", reserved zero (4), size of the state (8),
// number of chunks (8), file size (8), SHA-256 of all before (32), CRC32C of the footer (4).
type footer struct {
	stateBytes int64
	chunks     int64
	size       int64
	hash       codec.SnapshotHash
}

// append encodes the footer. hash returns the hash of the file up to and including part.
func (f *footer) append(dst []byte, hash func(part []byte) codec.SnapshotHash) []byte {
	le := binary.LittleEndian
	start := len(dst)
	dst = append(dst, footerMagic...)
	dst = le.AppendUint32(dst, 0)
	dst = le.AppendUint64(dst, uint64(f.stateBytes))
	dst = le.AppendUint64(dst, uint64(f.chunks))
	dst = le.AppendUint64(dst, uint64(f.size))
	f.hash = hash(dst[start:])
	dst = append(dst, f.hash[:]...)
	return le.AppendUint32(dst, codec.Checksum(dst[start:]))
}

func parseFooter(src []byte) (footer, error) {
	if len(src) != footerSize || string(src[:4]) != footerMagic {
		return footer{}, fmt.Errorf("file ends with %d bytes that are not a footer: %w", len(src), codec.ErrCorrupt)
	}
	le := binary.LittleEndian
	if got, want := codec.Checksum(src[:footerSize-4]), le.Uint32(src[footerSize-4:]); got != want {
		return footer{}, fmt.Errorf("footer checksum %08x, stored %08x: %w", got, want, codec.ErrCorrupt)
	}
	f := footer{
		stateBytes: int64(le.Uint64(src[8:])),
		chunks:     int64(le.Uint64(src[16:])),
		size:       int64(le.Uint64(src[24:])),
	}
	copy(f.hash[:], src[footerHashed:])
	if le.Uint32(src[4:]) != 0 || f.stateBytes < 0 || f.chunks < 0 || f.size < fileSizeMin {
		return footer{}, fmt.Errorf("footer %x has negative sizes or a file size below %d: %w", src[:footerHashed],
			fileSizeMin, codec.ErrCorrupt)
	}
	return f, nil
}
