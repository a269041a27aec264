package identity

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal"
)

// A rollback is pending in each group until that has handled it, over any number of restarts.
func TestRollbackReachesAllGroups(t *testing.T) {
	t.Parallel()
	log, woken := wal.NewMemory(), 0
	r := NewRegistry(1, log)
	open := func(group codec.GroupID) *Metadata { return r.Metadata(group, func(codec.NodeID) { woken++ }) }
	check := func(b *Metadata, want ...any) {
		t.Helper()
		if count, pending := b.Rollbacks(); !slices.Equal([]any{int(count), pending}, want) {
			t.Errorf("group %d: %d rollbacks, pending %v, want %v", b.group, count, pending, want)
		}
	}
	first, second := open(1), open(2)
	check(second, 0, false)
	first.CountRollback()
	second.CountRollback()
	check(second, 1, true)
	if woken != 2 {
		t.Errorf("%d groups were woken, want 2", woken)
	}
	first.SaveHandled(1)

	r = NewRegistry(1, log)
	check(open(1), 1, false)
	check(open(2), 1, true)
	check(open(3), 1, true)
	open(3).CountRollback()
	check(open(1), 2, true)
	if nodes := open(1).Nodes(); len(nodes) != 1 {
		t.Errorf("records are taken for nodes: %v", nodes)
	}
}

// A peer's highest group outlives restarts, but not the next rollback.
func TestHighestGroup(t *testing.T) {
	t.Parallel()
	log := wal.NewMemory()
	log.RememberPeer(2, codec.Incarnation{2}, ignored)
	restart := func(group codec.GroupID) *Metadata {
		r := NewRegistry(1, log)
		r.SetGroups([]codec.GroupID{1, 4})
		return r.Metadata(group, func(codec.NodeID) {})
	}
	for open, want := range map[codec.GroupID]codec.GroupID{1: 4, 9: 9} {
		if got, _ := restart(open).HighestGroup(); got != want {
			t.Errorf("with group %d open, the highest is %d, want %d", open, got, want)
		}
	}
	b := restart(1)
	b.CountRollback()
	b.SaveHighestGroup(2, 5)
	b.SaveHighestGroup(2, 8)
	if restart(5).IsNewTo(2) || !restart(6).IsNewTo(2) || restart(6).IsNewTo(3) {
		t.Error("want groups above 5 to be new, and only to node 2")
	}
	b = restart(6)
	b.SetMembers(&codec.Membership{Nodes: []codec.Node{{ID: 2, Incarnation: codec.Incarnation{7}}}})
	if b.IsNewTo(2) {
		t.Error("the report counts for a member with another disk")
	}
	restart(1).CountRollback()
	if b = restart(6); b.IsNewTo(2) || !b.NeedsHighestGroup(2) {
		t.Error("the report counts after another rollback")
	}
}
