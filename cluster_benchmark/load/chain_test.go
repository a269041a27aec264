package load

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec/contract"
)

// TestCallbacks: clients that write from callbacks count like others, also when writes fail or find
// no room.
func TestCallbacks(t *testing.T) {
	failing := func(n int) (time.Duration, error) {
		switch n {
		case 20:
			return time.Millisecond, errors.New("refused")
		case 40:
			return time.Millisecond, &contract.UnknownError{Cause: errors.New("lost")}
		}
		return time.Millisecond, nil
	}
	for name, c := range map[string]struct {
		takes  func(int) (time.Duration, error)
		busy   bool
		errors uint64
	}{
		"all answered": {always(time.Millisecond), false, 0},
		"no room":      {always(time.Millisecond), true, 0},
		"two failures": {failing, false, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newServer(10, 32, c.takes)
				s.busy = c.busy
				cfg := Config{Clients: 10, Inflight: 1, Batch: 1, Payload: 32, Callbacks: true, Warmup: 100 * time.Millisecond, Duration: time.Second}
				m := s.check(t, Start(cfg, s))
				if latency := time.Duration(m.Latency.Max()); m.Ops != 10*1000 || m.Errors != c.errors || !about(latency, time.Millisecond) {
					t.Errorf("%d writes in at most %v, %d errors; want 10,000 in 1ms, and %d", m.Ops, latency, m.Errors, c.errors)
				}
			})
		})
	}
}
