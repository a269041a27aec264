package codec

import (
	"encoding/binary"
	"fmt"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/sealing"
)

// Compression is a compression algorithm for entries or snapshots.
type Compression uint8

const (
	// CompressionNone stores data uncompressed.
	CompressionNone Compression = 0
	// CompressionS2 is the S2 block format (github.com/klauspost/compress/s2). It takes less than a
	// nanosecond per byte.
	CompressionS2 Compression = 1
	// CompressionZstd compresses better than S2, but more slowly.
	CompressionZstd Compression = 2

	compressionEnd Compression = 3
)

// String returns "none", "s2" or "zstd".
func (c Compression) String() string {
	switch c {
	case CompressionNone:
		return "none"
	case CompressionS2:
		return "s2"
	case CompressionZstd:
		return "zstd"
	}
	return fmt.Sprintf("Compression(%d)", uint8(c))
}

// ParseCompression returns the algorithm with the given name: none, s2 or zstd.
func ParseCompression(name string) (Compression, error) {
	for c := range compressionEnd {
		if name == c.String() {
			return c, nil
		}
	}
	return 0, fmt.Errorf("compression %s, want none, s2 or zstd", brief.Quote(name))
}

// Compress appends the compressed form of src to dst. If it is not smaller than src, store src with
// [CompressionNone] instead.
func Compress(dst, src []byte, c Compression) []byte {
	return sealing.Compress(dst, src, sealing.Algorithm(c))
}

// Decompress decompresses data that [Compress] made from size bytes. It uses buf if that is large
// enough. If the data states another size, Decompress fails before it allocates memory; it never
// writes more than size bytes. Errors wrap [ErrCorrupt].
func Decompress(buf, stored []byte, c Compression, size int) ([]byte, error) {
	if c != CompressionS2 && c != CompressionZstd {
		return nil, fmt.Errorf("compression %d, want %d or %d: %w", uint8(c), CompressionS2, CompressionZstd, ErrCorrupt)
	}
	claimed, err := unpackedSize(stored, c)
	if err == nil && claimed != uint64(size) {
		err = fmt.Errorf("unpacks to %d bytes, header says %d", claimed, size)
	}
	var out []byte
	if err == nil {
		if cap(buf) < size {
			buf = make([]byte, 0, size)
		}
		out, err = sealing.Decompress(buf[:0:size], stored, sealing.Algorithm(c))
	}
	if err == nil && len(out) != size {
		err = fmt.Errorf("unpacked to %d bytes, header says %d", len(out), size)
	}
	if err != nil {
		return nil, fmt.Errorf("%v body of %d bytes: %w: %w", c, len(stored), err, ErrCorrupt)
	}
	return out, nil
}

func (f Frame) body() ([]byte, error) {
	stored, c := f.b[FrameHeaderSize:], f.Compression()
	if c == CompressionNone {
		return stored, nil
	}
	out, err := Decompress(nil, stored, c, int(binary.LittleEndian.Uint32(f.b[8:])))
	if err != nil {
		return nil, fmt.Errorf("frame %v: %w", f.Meta().LastID(), err)
	}
	return out, nil
}

func unpackedSize(stored []byte, c Compression) (uint64, error) {
	switch c {
	case CompressionS2:
		n, err := s2.DecodedLen(stored)
		return uint64(n), err
	case CompressionZstd:
		var h zstd.Header
		if err := h.Decode(stored); err != nil {
			return 0, err
		}
		if !h.HasFCS || h.Skippable {
			return 0, fmt.Errorf("data does not state its uncompressed size")
		}
		return h.FrameContentSize, nil
	}
	panic(fmt.Sprintf("BUG: compression %d", uint8(c)))
}
