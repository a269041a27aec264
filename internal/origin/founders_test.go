package origin

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/codec"
)

func TestFounders(t *testing.T) {
	type ids = []codec.NodeID
	upTo := func(last codec.NodeID) (others ids) {
		for id := codec.NodeID(3); id <= last; id++ {
			others = append(others, id)
		}
		return others
	}
	for name, c := range map[string]struct {
		founders, others ids
		change           func(*codec.Membership)
		found            bool
	}{
		"two":              {founders: ids{1, 2}, others: upTo(5), found: true},
		"three":            {founders: ids{1, 2, 4}, others: upTo(5), found: true},
		"all of 14":        {founders: append(ids{1, 2}, upTo(14)...), others: upTo(14), found: true},
		"five of 30":       {founders: ids{1, 2, 28, 29, 30}, others: upTo(30), found: true},
		"too many to try":  {founders: ids{1, 2, 98, 99, 100}, others: upTo(100)},
		"an unknown node":  {founders: ids{1, 2, 6}, others: upTo(5)},
		"without sure one": {founders: ids{1, 3, 4}, others: upTo(5)},
		"a witness":        {founders: ids{1, 2, 3}, others: upTo(5), change: func(m *codec.Membership) { m.Nodes[2].Witness = true }},
		"another mode":     {founders: ids{1, 2, 3}, others: upTo(5), change: func(m *codec.Membership) { m.Mode = codec.OneLeaderPerTerm }},
	} {
		var nodes []codec.Node
		for _, id := range c.founders {
			nodes = append(nodes, codec.Node{ID: id, Address: "a:1", Incarnation: codec.Incarnation{1}, Data: "data"})
		}
		m := codec.NewMembership(codec.SeveralLeadersPerTerm, nodes...)
		if c.change != nil {
			c.change(&m)
		}
		var want ids
		if c.found {
			want = c.founders
		}
		for _, fingerprint := range []uint64{FingerprintOf(&m), uint64(FirstOfImport(&m, 7).Leader.Node)} {
			if got := Founders(fingerprint, ids{2, 1}, c.others); !slices.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", name, got, want)
			}
		}
	}
}
