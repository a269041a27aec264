package identity

import (
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/wal"
)

// TestFormer: what a removed group's next member must know outlives restarts, crashes before the
// removal, and further removals.
func TestFormer(t *testing.T) {
	t.Parallel()
	leader := func(term codec.Term) codec.LeaderID { return codec.LeaderID{Term: term, Node: 2} }
	for _, group := range []codec.GroupID{firstGroup, 7} {
		log := wal.NewMemory()
		r := NewRegistry(1, log)
		r.Metadata(group, nil).SaveEpoch(1, control.Epoch{Number: 4, Nonce: 3})
		var state codec.LogState
		check := func(what string, want codec.LogID) {
			t.Helper()
			r = NewRegistry(1, log)
			if last, since := r.Metadata(group, nil).former(&state); last != want || since != 5 {
				t.Errorf("group %d, %s: %v and run %d, want %v and 5", group, what, last, since, want)
			}
		}
		for _, x := range []struct {
			what string
			term codec.Term // of the vote
			last codec.LogID
			want codec.LogID
		}{
			{"an empty log", 4, codec.LogID{}, codec.LogID{}},
			{"an entry of the last leader", 5, codec.LogID{Leader: leader(5), Index: 9}, codec.LogID{Leader: leader(5), Index: 9}},
			{"a shorter log under the same leader", 5, codec.LogID{Leader: leader(5), Index: 3}, codec.LogID{Leader: leader(5), Index: 9}},
			// Another leader of the vote's term may add the node again. The node must be able to
			// follow it in elections then.
			{"only entries of older terms", 6, codec.LogID{Leader: leader(5), Index: 11}, codec.LogID{Leader: codec.LeaderID{Term: 6}}},
			{"nothing since", 7, codec.LogID{}, codec.LogID{Leader: codec.LeaderID{Term: 7}}},
			{"an earlier leader of the same term", 8, codec.LogID{Leader: codec.LeaderID{Term: 8, Node: 1}, Index: 20}, codec.LogID{Leader: leader(8)}},
		} {
			state.Vote, state.Base.ID = codec.Vote{Leader: leader(x.term)}, x.last
			r.Leave(group, &state, ignored)
			r.Forget(group)
			removed := codec.Removal{Vote: state.Vote, Lives: 1}
			if state.Removed != nil {
				removed.Lives += state.Removed.Lives
			}
			state = codec.LogState{Vote: state.Vote, Removed: &removed}
			check(x.what, x.want)
		}
		state.Vote.Leader, state.Base.ID = leader(9), codec.LogID{Leader: leader(9), Index: 30}
		r.Leave(group, &state, ignored)
		state.Vote.Leader = leader(10)
		check("after a crash before the next removal", state.Base.ID)
	}
}

// TestFloorOfARestoredDisk: it outlives restarts and the removal of its group.
func TestFloorOfARestoredDisk(t *testing.T) {
	t.Parallel()
	first := codec.LogID{Leader: codec.LeaderID{Term: 7, Node: 1<<63 + 5}, Index: 90}
	second := codec.LogID{Leader: codec.LeaderID{Term: 8, Node: 2}, Index: 95}
	rounded := codec.LogID{Leader: codec.LeaderID{Term: 8}, Index: 95}
	for _, group := range []codec.GroupID{firstGroup, 7} {
		log := wal.NewMemory()
		metadata := func() *Metadata { return NewRegistry(1, log).Metadata(group, nil) }
		check := func(what string, want codec.LogID) {
			t.Helper()
			if got := metadata().Floor(&codec.LogState{}).RolledBack; got != want {
				t.Errorf("group %d, %s: floor %v, want %v", group, what, got, want)
			}
			if nodes := metadata().Nodes(); len(nodes) != 1 {
				t.Errorf("group %d, %s: records are taken for nodes %v", group, what, nodes)
			}
		}
		half := func() { metadata().write(1, &floorRecord{uint64(second.Leader.Term), uint64(second.Index)}, ignored) }
		check("at first", codec.LogID{})
		half()
		check("half of the first one", rounded)
		metadata().SaveFloor(first)
		check("a whole one", first)
		metadata().Registry().Forget(group)
		check("after a removal", first)
		metadata().write(1, &floorRecord{term: uint64(consensus.MoreThanAny.Leader.Term)}, ignored)
		check("half of an unknown one", consensus.MoreThanAny)
		metadata().SaveFloor(consensus.MoreThanAny)
		check("an unknown one", consensus.MoreThanAny)
		metadata().SaveFloor(codec.LogID{})
		check("cleared", codec.LogID{})
	}
}

// crashingLog loses all records after some.
type crashingLog struct {
	Log
	left int
}

func (l *crashingLog) RememberPeer(key codec.NodeID, value codec.Incarnation, done func(error)) {
	if l.left--; l.left >= 0 {
		l.Log.RememberPeer(key, value, done)
	}
}

// Wherever two crashes cut two changes, the floor stays between the old and the new one.
func TestInterruptedFloorStaysBetween(t *testing.T) {
	t.Parallel()
	var floors []codec.LogID // ascending
	for i := range 9 {
		leader := codec.LeaderID{Term: codec.Term(7 + i/3), Node: []codec.NodeID{2, 2, 5}[i%3]}
		floors = append(floors, codec.LogID{Leader: leader, Index: codec.Index(90 + i)})
	}
	for first := range floors {
		for second := first + 1; second < len(floors); second++ {
			for third := second; third < len(floors); third++ {
				for cuts := range 16 {
					log, before := wal.NewMemory(), floors[first]
					NewMetadata(1, log, nil).SaveFloor(before)
					for i, next := range []codec.LogID{floors[second], floors[third]} {
						NewMetadata(1, &crashingLog{log, cuts >> (2 * i) & 3}, nil).SaveFloor(next)
						got := NewMetadata(1, log, nil).savedFloor()
						if got.Compare(floors[first]) < 0 || got.Compare(next) > 0 {
							t.Fatalf("from %v to %v, with cuts %04b: the floor is %v", before, next, cuts, got)
						}
						before = got
					}
				}
			}
		}
	}
}
