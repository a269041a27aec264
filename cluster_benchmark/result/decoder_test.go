package result

import (
	"encoding/binary"
	"math"
	"slices"
	"testing"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// TestDecoderHasTheLibrarysBuckets checks our own calculation of buckets, percentiles and means.
func TestDecoderHasTheLibrarysBuckets(t *testing.T) {
	d := newDecoder(0)
	for digits := 1; digits <= 4; digits++ {
		for _, lowest := range []int64{1, 3, 1000} {
			dense := hdrhistogram.New(lowest, 1<<30, digits)
			for v := int64(0); v < 1<<30; v += 1 + v/7 {
				_ = dense.RecordValues(v, 1+v%300) // it is in range
			}
			var want []bucket
			for _, bar := range dense.Distribution() {
				if bar.Count > 0 {
					want = append(want, bucket{bar.From, bar.To, bar.Count})
				}
			}
			got, err := d.decode(Encode(dense))
			if err != nil || !slices.Equal(got.buckets, want) || got.total != dense.TotalCount() {
				t.Fatalf("%d digits from %d: %v, %v, want %v", digits, lowest, got, err, want)
			}
			i := newInterval(&got, 1, 0, 1)
			if int64(i.p50) != ValueAt(dense, 50) || int64(i.p99) != ValueAt(dense, 99) || int64(i.max) != dense.Max() || math.Abs(i.mean/dense.Mean()-1) > 1e-12 {
				t.Errorf("%d digits from %d: %+v, want %+v in thousands", digits, lowest, i, NewLatency(dense))
			}
		}
	}
}

func varints(numbers ...int64) (payload []byte) {
	for _, n := range numbers {
		payload = binary.AppendVarint(payload, n)
	}
	return payload
}

// FuzzDecoder compares the decoder with the library's, which must accept all that it accepts:
// [Decode] relies on that.
func FuzzDecoder(f *testing.F) {
	const most = 1<<62 - 1
	for _, payload := range [][]byte{
		nil, {0x80}, varints(1, 0, -5, 300), varints(-2047, 1), varints(-2048), varints(-2048, 1), varints(-2049),
		varints(most), varints(most, most, most), varints(math.MinInt64), make([]byte, 20_000),
	} {
		f.Add(int32(3), int64(1), int64(2047), int32(0), payload)
		f.Add(int32(3), int64(0), int64(2048), int32(0), payload)
	}
	f.Add(int32(0), int64(1), int64(math.MaxInt64), int32(0), varints(-63, 1))
	f.Add(int32(0), int64(1), int64(math.MaxInt64), int32(0), varints(-64, 1))
	f.Add(int32(3), int64(1<<51), int64(-1), int32(0), varints(-2047, 1))
	f.Add(int32(3), int64(1<<52), int64(-1), int32(0), varints(1))
	for _, wrong := range []int32{-1, 6} {
		f.Add(wrong, int64(1), int64(10), int32(0), varints(1))
		f.Add(int32(3), int64(1), int64(10), wrong, varints(1, 1))
	}
	f.Fuzz(func(t *testing.T, digits int32, lowest, highest int64, surplus int32, payload []byte) {
		text, err := wrapV2(headerV1{Cookie: cookieV2, PayloadBytes: int32(len(payload)) + surplus, Digits: digits, Lowest: lowest, Highest: highest, Ratio: 1}, payload)
		if err != nil {
			t.Fatal(err)
		}
		got, err := newDecoder(0).decode(text)
		want, wantErr := hdrhistogram.DecodePacked([]byte(text))
		if err != nil {
			if wantErr == nil && want.TotalCount() <= most {
				t.Fatalf("%v, but the library accepts it", err)
			}
			return
		}
		if wantErr != nil || got.total != want.TotalCount() || len(got.buckets) != int(want.Populated()) {
			t.Fatalf("%v, but the library has %v, %v", got, want, wantErr)
		}
		for _, b := range got.buckets {
			if want.CountAtValue(b.lowest) != b.n || want.CountAtValue(b.highest) != b.n {
				t.Errorf("the library lacks %+v", b)
			}
		}
	})
}

func TestDecoderRefusesEveryPrefix(t *testing.T) {
	text, d := wideHistogram(t, 3, 3, varints(1, -9, 2)), newDecoder(0)
	for i := range len(text) {
		if _, err := d.decode(text[:i]); err == nil {
			t.Errorf("%s is accepted", text[:i])
		}
		if _, err := d.decode(text); err != nil {
			t.Fatalf("after an error, a sound histogram gives %v", err)
		}
	}
}
