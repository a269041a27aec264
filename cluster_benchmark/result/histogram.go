package result

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/internal/brief"
)

// Encode returns the base64 of HdrHistogram's V2 compressed encoding, which its readers in every
// language accept; "" for nil.
func Encode(h *hdrhistogram.Histogram) string {
	if h == nil {
		return ""
	}
	text, err := h.Encode(hdrhistogram.V2CompressedEncodingCookieBase)
	if err != nil {
		panic("BUG: a histogram of our own can't be encoded: " + err.Error())
	}
	return string(text)
}

// Decode returns nil for "" and for text that is no histogram, which [ReadFile] refuses.
func Decode(text string) *hdrhistogram.Histogram {
	if text == "" {
		return nil
	}
	h, err := hdrhistogram.Decode([]byte(text))
	if err != nil {
		return nil
	}
	return h
}

// checkHistograms returns an error that names the first damaged histogram of a result, or the limit
// that it exceeds.
func (r *Result) checkHistograms(d *decoder) error {
	texts := map[string]string{"histogram": r.Histogram}
	if r.Reads != nil {
		texts["reads.histogram"] = r.Reads.Histogram
	}
	for stage, text := range r.StageHistograms {
		texts["stage_histograms."+stage] = text
	}
	for _, field := range slices.Sorted(maps.Keys(texts)) {
		if texts[field] == "" {
			continue
		}
		h, err := d.decode(texts[field])
		switch {
		case errors.Is(err, errUnpacked):
			return err
		case err != nil:
			return fmt.Errorf("%s of %s is damaged: %v", brief.Value(field), brief.Text(r.Measurement()), brief.Error(err))
		case h.digits > digitsMax: // each further digit takes ten times the memory in [Decode], even if it is empty
			return fmt.Errorf("%s of %s has %d digits, want at most %d", brief.Value(field), brief.Text(r.Measurement()), h.digits, digitsMax)
		}
	}
	return nil
}

// Merged returns the combined histogram of all rounds, or nil if no round has one.
func Merged(rounds []Result, of func(*Result) string) (all *hdrhistogram.Histogram) {
	for i := range rounds {
		h := Decode(of(&rounds[i]))
		if h == nil || h.TotalCount() == 0 {
			continue
		}
		if all == nil {
			all = h
			continue
		}
		if h.HighestTrackableValue() > all.HighestTrackableValue() { // Merge drops values beyond the range
			all, h = h, all
		}
		all.Merge(h)
	}
	return all
}

// ValueAt returns the given percentile of a histogram, or 0 if it is empty. It rounds the rank up,
// as [WriteHGRM] does: with the nearest rank, p99 of 120 values would cover only 98.3 % of them.
func ValueAt(h *hdrhistogram.Histogram, percentile float64) int64 {
	n := float64(h.TotalCount())
	if n == 0 {
		return 0
	}
	return h.ValueAtPercentile(100 * rankAt(percentile, n) / n)
}

// rankAt returns how many of n values a percentile covers.
func rankAt(percentile, n float64) float64 {
	return math.Ceil(percentile/100*n - 1e-6) // the 1e-6 absorbs floating-point error: 99 % of 100 must be 99
}

// Latency is in microseconds.
type Latency struct {
	Mean float64 `json:"mean"`
	P50  float64 `json:"p50"`
	P90  float64 `json:"p90"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p99_9"`
	// P9999 is meaningful only from 10,000 writes.
	P9999 float64 `json:"p99_99"`
	Max   float64 `json:"max"`
}

// NewLatency summarizes a histogram of nanoseconds.
func NewLatency(h *hdrhistogram.Histogram) Latency {
	at := func(percentile float64) float64 { return float64(ValueAt(h, percentile)) / 1e3 }
	if h.TotalCount() == 0 {
		return Latency{}
	}
	return Latency{Mean: h.Mean() / 1e3, P50: at(50), P90: at(90), P99: at(99), P999: at(99.9), P9999: at(99.99), Max: float64(h.Max()) / 1e3}
}
