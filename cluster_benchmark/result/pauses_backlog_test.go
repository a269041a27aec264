package result

import (
	"slices"
	"testing"
)

// queuedRun simulates 20 s of 1,000 writes a second that take 60 ms, on a target that could do
// 1,250. Pauses and the target's own stalls stop it alike, but only pauses are recorded.
func queuedRun(intervalS float64, pauses, stalls []Pause) *Result {
	r := &Result{Key: Key{Rate: 1000}, Duration: 20, Pauses: NewPauses(pauses)}
	byInterval, stops := map[int][]float64{}, slices.Concat(pauses, stalls)
	var all []float64
	free := 0.0
	for i := range 20_000 {
		due := float64(i) / 1000
		start := max(due, free)
		for _, p := range stops {
			if end := p.At + p.Length/1e6; start >= p.At && start < end {
				start = end
			}
		}
		free = start + 1.0/1250
		at, us := int((start+0.06)/intervalS), 60e3+1e6*(start-due)
		byInterval[at], all = append(byInterval[at], us), append(all, us)
	}
	summary := func(us []float64) Latency {
		if slices.Sort(us); len(us) == 0 {
			return Latency{}
		}
		return Latency{P50: us[len(us)/2], P99: us[len(us)*99/100], Max: us[len(us)-1]}
	}
	for i := range int(20 / intervalS) {
		l := summary(byInterval[i])
		r.Series = append(r.Series, Interval{End: float64(i+1) * intervalS, Ops: uint64(len(byInterval[i])), P50: l.P50, P99: l.P99, Max: l.Max})
	}
	r.Latency = summary(all)
	return r
}

func TestBacklogAfterAPause(t *testing.T) {
	for _, intervalS := range []float64{0.1, 1} {
		for _, at := range []float64{11, 11.3, 11.6, 11.8, 11.95} {
			pause := []Pause{{at, 150e3}}
			for name, c := range map[string]struct {
				pauses, stalls []Pause
				want           bool
			}{
				"a pause":                       {pause, nil, true},
				"and a small stall":             {pause, []Pause{{3, 30e3}}, true},
				"a stall":                       {nil, pause, false},
				"an equal stall elsewhere":      {pause, []Pause{{3, 150e3}}, false},
				"a stall beside a short pause":  {[]Pause{{at - 0.4, 70e3}}, pause, false},
				"a pause within a stall":        {[]Pause{{at + 0.01, 70e3}}, pause, false},
				"a longer stall in the backlog": {pause, []Pause{{at + 0.5, 280e3}}, false},
				"a stall at the very end":       {pause, []Pause{{19.7, 300e3}}, false},
			} {
				r := queuedRun(intervalS, c.pauses, c.stalls)
				if got := r.Pauses.Explains(r, "latency_us.p99", 0.01); got != c.want || r.Pauses.Explains(r, "latency_us.p50", 0.5) {
					t.Errorf("%s at %g s, intervals of %g s: p99 explained is %v, or p50 is", name, at, intervalS, got)
				}
			}
		}
	}
}
