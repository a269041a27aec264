package load

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/codec"
)

// BenchmarkCompressEvents seals full frames of JSON events on one core, as a leader's loop does.
// Its MB/s is therefore the most that one group can take with that compression.
func BenchmarkCompressEvents(b *testing.B) {
	for _, compression := range []codec.Compression{codec.CompressionS2, codec.CompressionZstd} {
		for _, payload := range []int{128, 4 << 10} {
			b.Run(fmt.Sprintf("%v/%d", compression, payload), func(b *testing.B) {
				const frameBytes = 128 << 10 // the default of engine.Config.FrameBytesMax
				count := frameBytes / payload
				frames := eventFrames(eventsBytes/frameBytes, count, payload)
				meta := codec.FrameMeta{Leader: codec.LeaderID{Term: 1, Node: 1}, First: 2, Count: uint32(count), Kind: codec.EntryNormal}
				b.SetBytes(frameBytes)
				for i := 0; b.Loop(); i++ {
					f, err := codec.SealFrame(frames[i%len(frames)], meta, compression)
					if err != nil || f.Compression() != compression {
						b.Fatalf("the frame was not compressed: %v", err)
					}
				}
			})
		}
	}
}

// eventFrames returns the buffers of frames that are ready for [codec.SealFrame].
func eventFrames(frames, entries, payload int) [][]byte {
	e, data, all := newEvents(payload, 0), make([]byte, payload), make([][]byte, frames)
	for i := range all {
		all[i] = make([]byte, codec.FrameHeaderSize)
		for range entries {
			e.fill(data)
			all[i] = codec.AppendEntry(all[i], data)
		}
	}
	return all
}
