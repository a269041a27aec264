package pipeline

import (
	"io"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
)

// restoreHook is a state machine that calls a function in Restore.
type restoreHook struct {
	Snapshotter
	call func()
}

func (h *restoreHook) Restore(io.Reader) error {
	h.call()
	return nil
}

// TestImportThatIsReplacedCountsAsNothing: with the index of the import, a read at a lower one
// would be answered from the wrong state.
func TestImportThatIsReplacedCountsAsNothing(t *testing.T) {
	t.Parallel()
	fail := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	sm := &restoreHook{}
	a, err := NewApplier(sm, ApplierStart{Manual: true}, ApplierEvents{Room: func() {}, Failed: fail})
	fail(err)
	sm.call = func() {
		if got := a.Applied(); got != 0 {
			t.Errorf("applied %d during a restore, want 0", got)
		}
	}
	empty := func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("")), nil }
	imported := codec.LogID{Leader: codec.LeaderID{Node: 77}, Index: 90}
	committed := codec.LogID{Leader: codec.LeaderID{Term: 2, Node: 1}, Index: 5}
	for _, id := range []codec.LogID{imported, committed} {
		a.Restore(codec.LogBase{ID: id}, nil, empty, fail)
		for a.Pump() {
		}
		if got := a.Applied(); got != id.Index {
			t.Errorf("applied %d after the restore of %v", got, id)
		}
	}
	fail(a.Close())
}
