package safety

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
)

// TestWrongLists: histories that are known to be wrong are found, beside appends with an unknown
// outcome, and a right one passes.
func TestWrongLists(t *testing.T) {
	for name, c := range map[string]struct {
		change func(values []uint64) []uint64
		told   uint32 // the place of the last append
		want   string
	}{
		"right":                  {nil, 5, ""},
		"right, without a place": {nil, 0, ""},
		"lost":                   {func(v []uint64) []uint64 { return slices.Delete(v, 1, 2) }, 4, "node 3: put 1 of client 0 was acknowledged and is not applied"},
		"the last is lost":       {func(v []uint64) []uint64 { return v[:4] }, 5, "node 3: put 2 of client 1 was acknowledged and is not applied"},
		"lost without a place":   {func(v []uint64) []uint64 { return v[:4] }, 0, "node 3: put 2 of client 1 was acknowledged and is not applied"},
		"twice":                  {func(v []uint64) []uint64 { return append(v, v[0]) }, 5, "node 3: put 0 of client 0 applied again, at index 6"},
		"unknown and twice":      {func(v []uint64) []uint64 { return append(v, v[3]) }, 5, "node 3: put 1 of client 1 applied again, at index 6"},
		"refused":                {func(v []uint64) []uint64 { return append(v, 1<<32|3) }, 5, "node 3: put 3 of client 1 was refused and is applied"},
		"never made":             {func(v []uint64) []uint64 { return append(v, 1<<32|9) }, 5, "node 3: put 9 of client 1 is applied and was never issued"},
		"from nobody":            {func(v []uint64) []uint64 { return append(v, 5<<32) }, 5, "is of client 5, want below 2"},
		"elsewhere":              {func(v []uint64) []uint64 { v[0], v[1] = v[1], v[0]; return v }, 5, "the log ids of the 4 answers are not those of the 5 entries applied"},
		"told a wrong place":     {nil, 4, "the log ids of the 4 answers are not those"},
	} {
		h := new(History)
		first, second := h.Recorder(), h.Recorder()
		var values []uint64
		appended := func(r *Recorder, a Append) {
			values = append(values, r.Next())
			r.Append(a)
		}
		appended(first, Append{Place: 1, Fate: engine.FateDone})
		appended(first, Append{Place: 2, Fate: engine.FateDone})
		appended(second, Append{Place: 3, Fate: engine.FateDone})
		appended(second, Append{}) // its answer was lost, and it took effect
		appended(second, Append{Place: c.told, Fate: engine.FateDone})
		second.Next()
		second.Append(Append{Fate: engine.FateNotDone})
		if c.change != nil {
			values = c.change(values)
		}
		v := Check([]*Book{&first.book, &second.book}, []*Machine{newListMachine(3, values, []*Book{&first.book, &second.book})}, nil)
		if c.want == "" && !v.OK || c.want != "" && !strings.Contains(strings.Join(v.Reasons, "\n"), c.want) {
			t.Errorf("%s: %+v, want %q", name, v, c.want)
		}
	}
}
