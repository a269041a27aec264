package peers

import (
	"testing"

	"github.com/millrace/millrace/codec"
)

func TestSuspectRange(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*suspectRange)
		// first is the lowest tainted index, 0 for none.
		first codec.Index
	}{
		{"an earlier difference", func(r *suspectRange) { r.add(3) }, 3},
		{"a later difference", func(r *suspectRange) { r.add(9) }, 5},
		{"a match before both", func(r *suspectRange) { r.clearUpTo(2) }, 5},
		{"a match between both", func(r *suspectRange) { r.clearUpTo(6) }, 7},
		{"a match of both", func(r *suspectRange) { r.clearUpTo(8) }, 0},
		{"one is replaced", func(r *suspectRange) { r.clearAfter(5) }, 5},
		{"both are replaced", func(r *suspectRange) { r.clearAfter(4) }, 0},
	} {
		var r suspectRange
		r.add(8)
		r.add(5)
		c.change(&r)
		for index := range codec.Index(12) {
			if got, want := r.taints(index), c.first > 0 && index >= c.first; got != want {
				t.Errorf("%s: index %d is tainted: %v, want %v", c.name, index, got, want)
			}
		}
	}
}
