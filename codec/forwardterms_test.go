package codec

import (
	"bytes"
	"encoding/hex"
	"errors"
	"testing"
	"time"
)

var sampleTerms = AppendForwardTerms(nil, ForwardTerms{Follows: 0x0102, Timeouts: []time.Duration{0, 0x0304, NoTimeout}})

func TestForwardTermsBytes(t *testing.T) {
	const want = "02" + "0201000000000000" + "03000000" + "0000000000000000" + "0403000000000000" + "ffffffffffffff7f"
	if got := hex.EncodeToString(sampleTerms); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for n := 1; n < len(sampleTerms); n++ {
		if _, _, err := CutForwardTerms(nil, sampleTerms[:n]); !errors.Is(err, ErrCorrupt) {
			t.Errorf("cut off after %d bytes: %v", n, err)
		}
	}
}

func FuzzForwardTerms(f *testing.F) {
	f.Add(sampleTerms)
	f.Add(AppendForwardBatch(bytes.Clone(sampleTerms), ForwardBatch{Kind: EntryNormal}, AppendEntry(nil, nil)))
	f.Fuzz(func(t *testing.T, src []byte) {
		terms, rest, err := CutForwardTerms(nil, src)
		if err == nil && len(rest) < len(src) && !bytes.Equal(append(AppendForwardTerms(nil, terms), rest...), src) {
			t.Errorf("%x was read as %+v and %x", src, terms, rest)
		}
	})
}
