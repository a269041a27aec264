package event

import (
	"context"
	"errors"
	"testing"

	"github.com/millrace/millrace/codec/contract"
)

func all(int) bool { return true }

// TestStreamIsBounded: the oldest unread events are dropped and counted, the minor ones first.
func TestStreamIsBounded(t *testing.T) {
	t.Parallel()
	var h Hub[int]
	s := h.Subscribe(4, func(e int) bool { return e != 9 }, func(e int) bool { return e < 0 })
	for _, e := range []int{1, 2, -1, 9, -2, 3, 4, 5} { // 9 is not wanted, then -1, -2 and 1 have to go
		h.Emit(e)
	}
	if n := s.Dropped(); n != 3 {
		t.Errorf("%d dropped, want 3", n)
	}
	want := 2
	for e := range All(t.Context(), s.Next) {
		if e != want {
			t.Fatalf("event %d, want %d", e, want)
		}
		if want++; want == 6 {
			break
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if e, err := s.Next(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("%v, %v, want the context's error", e, err)
	}
}

// TestStreamThatIsClosed gets nothing more, and everybody who waits for it is told.
func TestStreamThatIsClosed(t *testing.T) {
	t.Parallel()
	var h Hub[int]
	s, other := h.Subscribe(4, all, all), h.Subscribe(4, all, all)
	waits := make(chan error, 2)
	for range cap(waits) {
		go func() {
			_, err := s.Next(t.Context())
			waits <- err
		}()
	}
	s.Close()
	s.Close()
	for range cap(waits) {
		if err := <-waits; !errors.Is(err, contract.ErrStopped) {
			t.Errorf("whoever waited for a stream that is closed: %v", err)
		}
	}
	if n := h.live.Load(); n != 1 {
		t.Errorf("%d streams are left, want 1", n)
	}
	h.Emit(1)
	end := errors.New("end")
	h.End(end)
	if e, err := other.Next(t.Context()); e != 1 || err != nil {
		t.Errorf("%d, %v before the end, want 1", e, err)
	}
	if _, err := other.Next(t.Context()); err != end {
		t.Errorf("%v, want %v", err, end)
	}
}
