package result

import (
	"math"
	"testing"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// TestValueAt: a percentile is the lowest value that covers enough of the values, however few there
// are.
func TestValueAt(t *testing.T) {
	for _, n := range []int64{1, 2, 6, 10, 99, 100, 101, 120, 1000, 1999} {
		h := hdrhistogram.New(1, 10_000, 5)
		for v := range n {
			if err := h.RecordValue(v + 1); err != nil {
				t.Fatal(err)
			}
		}
		for _, hundredths := range []int64{1, 5000, 9000, 9900, 9990, 9999, 10_000} {
			want := (hundredths*n + 9999) / 10_000 // rounded up
			if got := ValueAt(h, float64(hundredths)/100); got != want {
				t.Errorf("%v %% of 1 to %d: %d, want %d", float64(hundredths)/100, n, got, want)
			}
		}
	}
	if got := ValueAt(hdrhistogram.New(1, 10, 3), 99); got != 0 {
		t.Errorf("of nothing: %d", got)
	}
	h := hdrhistogram.New(1, math.MaxInt32, 3)
	if err := h.RecordValues(5, 3_000_000_000); err != nil {
		t.Fatal(err)
	}
	if err := h.RecordValue(500); err != nil {
		t.Fatal(err)
	}
	if got := ValueAt(h, 99.99); got != 5 {
		t.Errorf("99.99 %% of three billion: %d, want 5", got)
	}
}
