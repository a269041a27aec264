package pipeline

import (
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/codec"
)

func TestProgressWakesInTimeAndRarely(t *testing.T) {
	const distanceBits = 12
	random := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		var a Applier
		applied := codec.Index(random.Uint64N(1 << 16))
		index, step := applied+1+codec.Index(random.Uint64N(1<<distanceBits)), 1+random.Uint64N(50)
		a.applied.store(codec.LogID{Index: applied})
		a.progress.reset(applied)

		c, wakes := a.Progress(index), 0
		for applied < index {
			if c == nil {
				t.Fatalf("index %d counts as applied at %d", index, applied)
			}
			applied += 1 + codec.Index(random.Uint64N(step))
			a.applied.store(codec.LogID{Index: applied})
			a.progress.advance(applied)
			select {
			case <-c:
				c, wakes = a.Progress(index), wakes+1
			default:
			}
		}
		if c != nil || wakes > distanceBits+1 {
			t.Fatalf("index %d at %d: woken %d times, still waiting: %t", index, applied, wakes, c != nil)
		}
	}
}
