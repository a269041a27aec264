package watch

import (
	"sync"
	"testing"
)

// TestNoCopiesForNobody: without a call that waits, the value is not read.
func TestNoCopiesForNobody(t *testing.T) {
	t.Parallel()
	h := NewHub[int]()
	h.Publish(func() int { t.Error("it was read"); return 0 })
}

// TestCallAsksForWhatItMissed: what changed before a call began to wait would otherwise be reported
// only with the next change.
func TestCallAsksForWhatItMissed(t *testing.T) {
	t.Parallel()
	h := NewHub[int]()
	first := h.Now(1)
	publish := func(value int) func() {
		return func() { h.Publish(func() int { return value }) }
	}
	publish(0)() // nobody waits
	second := h.Newer(first, publish(2), nil, nil)
	if second.Value != 2 {
		t.Errorf("%d, want 2", second.Value)
	}
	if again := h.Newer(first, publish(3), nil, nil); again != second {
		t.Errorf("%d after 1 while 2 is the newest", again.Value)
	}
	ended := make(chan struct{})
	close(ended)
	if c := h.Newer(second, func() { t.Error("it asks although nothing changed") }, ended, nil); c != nil {
		t.Errorf("%d after 2, which is the newest", c.Value)
	}
}

// TestEveryCallSeesTheLastValue, however calls and changes interleave.
func TestEveryCallSeesTheLastValue(t *testing.T) {
	t.Parallel()
	const last = 2000
	h := NewHub[int]()
	value, wake, quit := 0, make(chan struct{}, 1), make(chan struct{})
	ask := func() {
		select {
		case wake <- struct{}{}:
		default:
		}
	}
	var owner, calls sync.WaitGroup
	first := h.Now(value)
	owner.Go(func() {
		for {
			h.Publish(func() int { return value })
			if value < last {
				value++
				continue
			}
			select {
			case <-wake:
			case <-quit:
				return
			}
		}
	})
	for range 16 {
		calls.Go(func() {
			for c := first; c.Value < last; {
				next := h.Newer(c, ask, nil, nil)
				if next.Value < c.Value {
					t.Errorf("%d after %d", next.Value, c.Value)
				}
				c = next
			}
		})
	}
	calls.Wait()
	close(quit)
	owner.Wait()
}
