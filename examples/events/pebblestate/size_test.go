package pebblestate

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// incompressible returns a state of about a megabyte.
func incompressible(t *testing.T) []byte {
	var state bytes.Buffer
	w, value := NewWriter(&state), make([]byte, 1000)
	for i := range 1000 {
		rand.Read(value)
		check(t, w.Add(fmt.Appendf(nil, "%04d", i), value))
	}
	check(t, w.Close())
	return state.Bytes()
}

func TestEstimateFollowsTheState(t *testing.T) {
	s, state := open(t, vfs.NewMem()), incompressible(t)
	expect := func(when string, want int) {
		t.Helper()
		if got := int(notes{s}.EstimateStateBytes()); got < want*9/10 || got > want*11/10 {
			t.Errorf("%s: %d bytes, want about %d", when, got, want)
		}
	}
	expect("at first", 0)
	check(t, s.Adopt(bytes.NewReader(state), idAt(1)))
	expect("after Adopt", len(state))
	set(t, s, 2, "more="+string(state))
	_, err := s.Sync()
	check(t, err)
	expect("after Sync", 2*len(state))
	check(t, s.Close())
	expect("after Close", 0)
}

// Pebble panics if it is asked after Close.
func TestEstimateDuringRestoreAndClose(t *testing.T) {
	s, state := open(t, vfs.NewMem()), incompressible(t)
	check(t, s.Restore(bytes.NewReader(state)))
	var asking sync.WaitGroup
	asking.Go(func() {
		for s.EstimateStateBytes() > 0 {
		}
		if _, err := contents(s); err != ErrClosed {
			t.Errorf("no estimate, although a read returns %v", err)
		}
	})
	check(t, s.Restore(bytes.NewReader(state)))
	check(t, s.Adopt(bytes.NewReader(state), idAt(1)))
	check(t, s.Close())
	asking.Wait()
}
