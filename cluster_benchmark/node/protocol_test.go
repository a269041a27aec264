package node

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

func TestAnswers(t *testing.T) {
	leader, other := codec.LeaderID{Term: 3, Node: 2}, codec.LeaderID{Term: 4, Node: 1}
	var applied []contract.Result
	for _, id := range []codec.LogID{{Leader: leader, Index: 7}, {Leader: leader, Index: 8}, {Leader: leader, Index: 10}, {Leader: other, Index: 11}} {
		applied = append(applied, contract.Result{LogID: id})
	}
	done := appendApplied(nil, applied)
	results, err := readApplied(done, len(applied), nil)
	if err != nil || len(results) != len(applied) {
		t.Fatalf("%+v, %v", results, err)
	}
	for i, r := range results {
		if r.LogID != applied[i].LogID {
			t.Errorf("put %d at %v, want %v", i, r.LogID, applied[i].LogID)
		}
	}
	for _, n := range []int{3, 5} {
		if _, err := readApplied(done, n, nil); !errors.Is(err, codec.ErrCorrupt) {
			t.Errorf("results of 4 puts taken for those of %d: %v", n, err)
		}
	}
	for n := range done {
		if _, err := readApplied(done[:n], len(applied), nil); !errors.Is(err, codec.ErrCorrupt) {
			t.Errorf("cut at %d: %v", n, err)
		}
	}
	if _, err := readApplied(append(done, 0), len(applied), nil); !errors.Is(err, codec.ErrCorrupt) {
		t.Errorf("with more behind it: %v", err)
	}
}
