package snapshots

import (
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/origin"
	"github.com/millrace/millrace/wal/snapshot"
)

// TestSupersededImport: a node neither starts from nor sends an import once the log starts with
// another one.
func TestSupersededImport(t *testing.T) {
	id := func(term codec.Term, node codec.NodeID, i codec.Index) codec.LogID {
		return codec.LogID{Leader: codec.LeaderID{Term: term, Node: node}, Index: i}
	}
	for _, test := range []struct {
		held, base codec.LogID
		want       bool
	}{
		{id(0, 5, 1), id(0, 7, 1), true}, {id(0, 7, 1), id(0, 7, 1), false}, {id(2, 1, 9), id(0, 7, 1), false}, {id(0, 5, 1), codec.LogID{}, false},
	} {
		if got := Superseded(&snapshot.Info{Base: codec.LogBase{ID: test.held}}, &codec.LogState{Base: codec.LogBase{ID: test.base}}); got != test.want {
			t.Errorf("%v, where the log begins behind %v: gave way %v, want %v", test.held, test.base, got, test.want)
		}
	}
}

// TestOtherImportIsSuperseded: a node must not start from an import that it received and never
// installed, or that it has replaced.
func TestOtherImportIsSuperseded(t *testing.T) {
	t.Parallel()
	m := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1})
	imported := func(state uint64, at codec.Index) codec.LogBase {
		return codec.LogBase{ID: origin.Import(at), Membership: codec.MembershipRecord{ID: origin.FirstOfImport(&m, state)}}
	}
	leader, own := codec.LeaderID{Term: 2, Node: 1}, imported(1, 9)
	continued := codec.LogState{Base: own, Frames: []codec.FrameMeta{{Leader: leader, First: 10, Count: 1}}}
	for name, c := range map[string]struct {
		file codec.LogBase
		log  codec.LogState
		want bool
	}{
		"the log's own":                {own, continued, false},
		"another with its log ID":      {imported(2, 9), codec.LogState{Base: own}, true},
		"a later one, without entries": {imported(2, 20), codec.LogState{Base: own}, false},
		"a later one, with entries":    {imported(2, 20), continued, true},
		"replaced at a lower index":    {own, codec.LogState{Base: codec.LogBase{ID: codec.LogID{Leader: leader, Index: 5}}}, true},
	} {
		if got := Superseded(&snapshot.Info{Base: c.file}, &c.log); got != c.want {
			t.Errorf("%s: superseded %v", name, got)
		}
	}
}
