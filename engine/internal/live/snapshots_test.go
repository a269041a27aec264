package live

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestSnapshotWriterGivesWay: it yields often, but not so often that busy goroutines starve it.
func TestSnapshotWriterGivesWay(t *testing.T) {
	const steps, step = 100, 100 * time.Microsecond
	for _, c := range []struct {
		name         string
		pause, yield time.Duration // after each step; of each yield
		want         int
	}{
		{"no limit", 0, 0, 20},
		{"no limit, beside goroutines that compute", 0, 10 * time.Millisecond, 4},
		{"the limit pauses it", time.Millisecond, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			yields := 0
			s := &sleeper{yield: func() {
				yields++
				time.Sleep(c.yield)
			}}
			for range steps {
				time.Sleep(step)
				for _, d := range []time.Duration{c.pause, 0} { // a writer asks until it need not wait
					if err := s.sleep(t.Context(), d); err != nil {
						t.Fatal(err)
					}
				}
			}
			if yields != c.want {
				t.Errorf("%s: %d yields, want %d", c.name, yields, c.want)
			}
		})
	}
}
