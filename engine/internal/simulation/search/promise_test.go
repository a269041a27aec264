package search

import "testing"

// TestExcusesAreNarrow checks from which index on a run is excused. The cluster forms with three
// entries.
func TestExcusesAreNarrow(t *testing.T) {
	for _, c := range []struct {
		name, steps string
		want        uint8
	}{
		{"a node that has not counted yet", copied + lagging + "restore1", 0},
		{"a node that has lost nothing", copied + "restore1 elect3 talk13", 0},
		{"a node that was told before it voted", copied + lagging + "restore1 talk12 elect3 talk13", 0},
		{"a node that votes before it was told", copied + lagging + "restore1 elect3 talk13", 4},
		{"a leader that hears a voter with the entry", "copy2 write2 split21.2 cut23 restore2 talk12 elect3 talk23", 0},
		{"a later copy", "write2 settle " + copied + lagging + "restore1 elect3 talk13", 5},
		{"all holders", copied + lagging + "restore1 restore2", 4},
	} {
		s := Scenario{cluster: three, start: c.steps}
		if r := s.begin(newExactMemo(&s), nil); r.fault != "" || r.excusedFrom != c.want {
			t.Errorf("%s: excused from %d, want %d; fault %q", c.name, r.excusedFrom, c.want, r.fault)
		}
	}
}

// TestReplacedEntryIsAFault takes the excuse from a run that replaces committed entries.
func TestReplacedEntryIsAFault(t *testing.T) {
	s := Scenario{cluster: three, start: abandoning}
	r := s.begin(newExactMemo(&s), nil)
	if r.fault != "" || r.abandoned == 0 {
		t.Fatalf("no committed entry was replaced; fault %q", r.fault)
	}
	replacing := r.committed
	r.committed, r.excusedFrom = r.logLists.items[r.abandoned][0], 0
	r.checkCommit(0, replacing, three.membership(three.first))
	if want := "node 1 commits T2-N1-4 in place of the committed entry T1-N2-4"; r.fault != want {
		t.Errorf("fault %q, want %q", r.fault, want)
	}
}

// TestLeaderSetBackWithItsMemory: it gives a log ID to a second entry, which nobody may apply.
func TestLeaderSetBackWithItsMemory(t *testing.T) {
	const leader = 1
	s := Scenario{cluster: three}
	r := s.begin(newExactMemo(&s), nil)
	play := func(text string) {
		steps, err := parseSteps(text, &s.cluster)
		if err != nil {
			t.Fatal(err)
		}
		for _, next := range steps {
			r.apply(next)
		}
	}
	suspended := r.nodes[leader]
	play("write2 settle beat2 settle cut12 cut23 elect3 talk13 beat3 talk13 cut12 cut23")
	r.replaced[leader], r.nodes[leader] = r.diskLists.with(0, r.node(leader).disk), suspended
	play("write2 cut12 cut23")
	repeated := r.logs.reusedID(r.node(leader).log, r.node(0).log)
	play("beat3 settle beat3 settle write3 settle beat3 settle")
	if r.fault != "" || repeated.IsZero() {
		t.Errorf("the log ID %v was repeated; fault %q", repeated, r.fault)
	}
}
