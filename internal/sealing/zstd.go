package sealing

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"
)

// zstdWindows are the distances up to which encoders look back for a match. An encoder keeps its
// window in memory. All windows that are larger than an input give the same bytes, so the smallest
// is used: a leader compresses up to 16 batches at once, and most are small. The last window is the
// library's default, and also serves all larger inputs.
var zstdWindows = [...]int{256 << 10, 512 << 10, 1 << 20, 2 << 20, 4 << 20}

// zstdEncoders has a pool for each of zstdWindows, of encoders with one state each. A shared
// encoder would use a state for each processor in turn, and keep them all for good.
var zstdEncoders [len(zstdWindows)]sync.Pool

func init() {
	for class := range zstdEncoders {
		zstdEncoders[class].New = func() any { return newZstdEncoder(class) }
	}
}

// idleZstdEncoder keeps one encoder outside the pools, or a rare write would have to build one each
// time.
var idleZstdEncoder atomic.Pointer[zstdEncoder]

// zstdEncoderSemaphore bounds the encoders in use.
var zstdEncoderSemaphore semaphore

// takeZstdEncoder returns an encoder for an input of the given size.
func takeZstdEncoder(bytes int) *zstdEncoder {
	class := 0
	for class < len(zstdWindows)-1 && bytes >= zstdWindows[class] {
		class++
	}
	if e := idleZstdEncoder.Swap(nil); e != nil {
		if e.class >= class {
			return e
		}
		// Leave the idle place to the larger encoder, which serves both sizes.
		putShared(&zstdEncoders[e.class], e)
	}
	return getShared[zstdEncoder](&zstdEncoders[class])
}

func (e *zstdEncoder) release() {
	if !idleZstdEncoder.CompareAndSwap(nil, e) {
		putShared(&zstdEncoders[e.class], e)
	}
}

// zstdEncoder is an encoder with its destination.
//
// Owner: the call that has taken it.
type zstdEncoder struct {
	stream *zstd.Encoder
	// class is the position of its window in zstdWindows.
	class int
	out   []byte
}

// newZstdEncoder returns an encoder that starts no goroutines. Frames have their own checksum, so
// that of zstd is disabled. A single segment states even a small uncompressed size, which
// codec.Decompress requires.
func newZstdEncoder(class int) *zstdEncoder {
	// The library doubles the window's buffer so that it has to slide it less often. Only the last
	// window ever slides.
	neverSlides := class < len(zstdWindows)-1
	// The level must precede the window, or it would not set the block size.
	stream, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false),
		zstd.WithSingleSegment(true), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(zstdWindows[class]), zstd.WithLowerEncoderMem(neverSlides))
	if err != nil {
		panic("BUG: zstd encoder options: " + err.Error())
	}
	return &zstdEncoder{stream: stream, class: class}
}

// Write implements [io.Writer].
func (e *zstdEncoder) Write(p []byte) (int, error) {
	e.out = append(e.out, p...)
	return len(p), nil
}

// compressZstd uses the encoder as a stream. EncodeAll would give it a channel, and a program's
// test would crash if the pool then passed it from one synctest bubble to another.
func compressZstd(dst, src []byte) []byte {
	if len(src) == 0 {
		return newZstdEncoder(0).stream.EncodeAll(nil, dst) // an empty stream does not state its size
	}
	e := takeZstdEncoder(len(src))
	defer e.release()
	e.out = dst
	e.stream.ResetContentSize(e, int64(len(src)))
	_, err := e.stream.Write(src)
	if err = errors.Join(err, e.stream.Close()); err != nil {
		panic("BUG: zstd into memory: " + err.Error())
	}
	dst, e.out = e.out, nil
	return dst
}

// zstdDecoder decodes on as many processors as the process began with.
var zstdDecoder = newZstdDecoder()

func newZstdDecoder() *zstd.Decoder {
	// DecodeAll then never exceeds the capacity of its output buffer.
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		panic("BUG: zstd decoder options: " + err.Error())
	}
	return d
}

func decompressZstd(dst, stored []byte) ([]byte, error) { return zstdDecoder.DecodeAll(stored, dst) }
