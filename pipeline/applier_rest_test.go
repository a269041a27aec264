package pipeline

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/codec"
)

// An applier has a goroutine only while there is work, or until it is told to rest, and loses
// nothing by that.
func TestApplierRests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sm := &journal{}
		a := newTestApplier(t, sm, ApplierEvents{})
		runs := func() bool {
			synctest.Wait()
			a.mu.Lock()
			defer a.mu.Unlock()
			return a.running
		}
		if runs() {
			t.Error("a new applier has a goroutine")
		}
		for i := codec.Index(1); i <= 3; i++ {
			a.Rest() // nothing has begun, or ended
			f, b, _ := frameWith(t, i, fmt.Sprint(i))
			a.Push(f, b)
			if !runs() {
				t.Error("no goroutine after work")
			}
			if a.Rest(); runs() {
				t.Error("the goroutine does not end at rest")
			}
		}
		f, b, answers := frameWith(t, 4, "4")
		a.Push(f, b)
		a.Rest()
		if err := a.Close(); err != nil || a.Applied() != 4 || len(sm.entries) != 4 {
			t.Errorf("applied %v up to %d, %v; want 4 entries", sm.entries, a.Applied(), err)
		}
		if got := answers(); got != "4:4:<nil>" {
			t.Errorf("the last caller got %q", got)
		}
	})
}
