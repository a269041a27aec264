package futile

import "testing"

func TestBackoff(t *testing.T) {
	const occasions = 10_000
	for _, c := range []struct{ futileEvery, waitsMin, waitsMax int }{
		{1, occasions / (SkipsMax + 1), occasions / 100},
		{2, occasions / (SkipsMax + 1), occasions / 40},
		{10, occasions, occasions},
	} {
		var b Backoff
		waits := 0
		for range occasions {
			if b.Skip() {
				continue
			}
			if waits++; waits%c.futileEvery == 0 {
				b.NoteFutile()
			} else {
				b.NoteUseful()
			}
		}
		if waits < c.waitsMin || waits > c.waitsMax {
			t.Errorf("%d waits, want %+v", waits, c)
		}
	}
}
