package result

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"fmt"
	"io"
)

// HdrHistogram's encodings V0 and V1, as in older logs of YCSB and jHiccup, have the same buckets
// as V2. They differ in their headers, and in having a word of fixed size for each count.

// A cookie begins each encoding, and the compressed wrapping around it. Bits 4 to 7 are the size of
// a word.
const (
	cookieV0, cookieV1, cookieV2 = 0x1c849308, 0x1c849301, 0x1c849313
	cookieCompressedV2           = 0x1c849314
	cookieWordBits               = 0xf0
)

// oldBytesMax bounds a decompressed histogram. One with five digits over the range of an int64 has
// 50 MiB.
const oldBytesMax = 64 << 20

// headerV1 is also the header of V2.
type headerV1 struct {
	Cookie, PayloadBytes, IndexOffset, Digits int32
	Lowest, Highest                           int64
	Ratio                                     float64
}

type headerV0 struct {
	Cookie, Digits         int32
	Lowest, Highest, Total int64
}

// toV2 converts a compressed histogram in the encoding V0 or V1 to V2 without compression.
func toV2(data []byte, budget *unpackBudget) (io.Reader, error) {
	unpacked, err := zlib.NewReader(bytes.NewReader(data[wrappingBytes:]))
	if err != nil {
		return nil, err
	}
	old, err := io.ReadAll(io.LimitReader(unpacked, oldBytesMax+1))
	if err != nil {
		return nil, err
	}
	// Most words of these encodings are zeros, which cost little more than their unpacking.
	const setUpBytes, zerosPerByte = 512, 32
	if err := budget.spend(setUpBytes + len(old)/zerosPerByte); err != nil {
		return nil, err
	}
	header, words, err := readOldHeader(old)
	if err != nil {
		return nil, err
	}
	size := int(header.Cookie&cookieWordBits) >> 4
	if (size != 2 && size != 4 && size != 8) || len(words)%size != 0 || len(old) > oldBytesMax {
		return nil, fmt.Errorf("%d bytes of counts with %d each", len(words), size)
	}
	var counts []byte
	var zeros int64 // V2 has a run of empty buckets as its negative length
	for ; len(words) > 0; words = words[size:] {
		var count int64
		for _, b := range words[:size] {
			count = count<<8 | int64(b)
		}
		if count < 0 || count >= 1<<55 { // above that, the varints of V2 differ from those of Go
			return nil, fmt.Errorf("a count of %d", count)
		}
		if count == 0 {
			zeros++
			continue
		}
		if zeros > 0 {
			counts = binary.AppendVarint(counts, -zeros)
		}
		counts, zeros = binary.AppendVarint(counts, count), 0
	}
	header.Cookie, header.PayloadBytes = cookieV2, int32(len(counts))
	plain, err := binary.Append(nil, binary.BigEndian, header)
	return bytes.NewReader(append(plain, counts...)), err
}

// readOldHeader returns the header of either encoding as one of V1, and the counts.
func readOldHeader(old []byte) (h headerV1, words []byte, err error) {
	var v0 headerV0
	n, err := binary.Decode(old, binary.BigEndian, &v0)
	switch {
	case err != nil:
	case v0.Cookie&^cookieWordBits == cookieV0:
		return headerV1{Cookie: v0.Cookie, Digits: v0.Digits, Lowest: v0.Lowest, Highest: v0.Highest, Ratio: 1}, old[n:], nil
	case v0.Cookie&^cookieWordBits == cookieV1:
		if n, err = binary.Decode(old, binary.BigEndian, &h); err == nil && int(h.PayloadBytes) != len(old)-n {
			err = fmt.Errorf("%d bytes of counts, want %d", len(old)-n, h.PayloadBytes)
		}
	default:
		err = fmt.Errorf("the encoding %#x, want V0, V1 or V2", v0.Cookie)
	}
	return h, old[n:], err
}
