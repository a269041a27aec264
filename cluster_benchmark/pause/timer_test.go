package pause

import (
	"testing"
	"time"
)

// TestPrecisePause: a pause is never too short, and the timer can be used again and again.
func TestPrecisePause(t *testing.T) {
	p := Precise()
	defer p.Close()
	for _, d := range []time.Duration{0, time.Microsecond, 100 * time.Microsecond, 3 * time.Millisecond, -time.Millisecond} {
		for range 3 {
			begun := time.Now()
			p.Pause(d)
			if took := time.Since(begun); took < d {
				t.Errorf("a pause of %v took %v", d, took)
			}
		}
	}
}
