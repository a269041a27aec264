package sealing

import (
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"
)

// Algorithm is a compression algorithm, by its number in the formats. A codec.Compression converts
// to it.
type Algorithm uint8

// The algorithms. 0 means no compression.
const (
	S2   Algorithm = 1
	Zstd Algorithm = 2
)

// Compress appends the compressed form of src to dst. With zstd, it waits while each processor has
// an encoder in use.
func Compress(dst, src []byte, a Algorithm) []byte {
	if a == Zstd {
		zstdEncoderSemaphore.acquire()
		defer zstdEncoderSemaphore.release()
	}
	return CompressUnbounded(dst, src, a)
}

// CompressUnbounded is [Compress], but doesn't count toward the encoders in use. The caller bounds
// these calls itself, so that one which is preempted can't keep a Compress waiting.
func CompressUnbounded(dst, src []byte, a Algorithm) []byte {
	switch a {
	case S2:
		n := len(dst)
		dst = slices.Grow(dst, s2.MaxEncodedLen(len(src)))
		//lint:ignore SA1019 S2 is a stored format, and its successor writes another
		return dst[:n+len(s2.Encode(dst[n:cap(dst)], src))]
	case Zstd:
		return compressZstd(dst, src)
	}
	panic(fmt.Sprintf("BUG: compression %d", uint8(a)))
}

// Decompress decompresses stored into dst, which must be empty, and have the capacity for the size
// that stored states.
func Decompress(dst, stored []byte, a Algorithm) ([]byte, error) {
	if a == S2 {
		return s2.Decode(dst, stored)
	}
	return decompressZstd(dst, stored)
}
