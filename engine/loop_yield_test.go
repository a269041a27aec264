package engine

import (
	"testing"
	"time"

	"github.com/millrace/millrace/engine/consensus"
)

func TestSlowYieldsAreSkipped(t *testing.T) {
	for name, c := range map[string]struct {
		took               time.Duration
		calls, wantSkipped int
	}{
		"idle processor": {took: 20 * time.Microsecond, calls: 2},
		"busy processor": {took: 10 * time.Millisecond, calls: 2, wantSkipped: yieldsSkipped},
		"many callers":   {took: 10 * time.Millisecond, calls: 2000},
	} {
		var y forwardYields
		now := consensus.Instant(time.Hour)
		y.noteWaiting(now)
		y.noteWaiting(now.Add(c.took))
		y.noteRound(c.calls)
		skipped := 0
		for ; y.skip > 0 && skipped <= yieldsSkipped; skipped++ {
			y.noteRound(0) // a heartbeat does not count
			now = now.Add(time.Second)
			y.noteWaiting(now)
			y.noteRound(1)
		}
		if skipped != c.wantSkipped {
			t.Errorf("%s: %d yields are skipped, want %d", name, skipped, c.wantSkipped)
		}
	}
}
