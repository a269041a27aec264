package peers

import (
	"testing"

	"github.com/millrace/millrace/codec"
)

func TestSuspicion(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*suspicion)
		// first is the lowest tainted index, 0 for none.
		first codec.Index
	}{
		{"a new difference", func(s *suspicion) { s.noteDiffered(9) }, 1},
		{"an earlier match", func(s *suspicion) { s.noteMatched(2) }, 4},
		{"a match between the differences", func(s *suspicion) { s.noteMatched(6) }, 7},
		{"a match of both", func(s *suspicion) { s.noteMatched(8) }, 0},
		{"an unproven entry is kept", func(s *suspicion) { s.noteReplaced(4) }, 4},
		{"all unproven entries are replaced", func(s *suspicion) { s.noteReplaced(3) }, 0},
	} {
		var s suspicion
		s.noteDiffered(8)
		s.noteDiffered(5)
		s.noteMatched(3)
		c.change(&s)
		for index := range codec.Index(12) {
			if got, want := s.taints(index), c.first > 0 && index >= c.first; got != want {
				t.Errorf("%s: index %d is tainted: %v, want %v", c.name, index, got, want)
			}
		}
	}
}
