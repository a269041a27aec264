package result

import "testing"

// pausedRun lasts 10 s, with a median of 1 ms. Each of its first seconds has two pauses of 20 ms.
func pausedRun(rate float64, seconds int) *Result {
	r := &Result{Key: Key{Rate: rate}, Duration: 10, Latency: Latency{Mean: 1000, P50: 1000, P99: 17e3, P999: 21e3, Max: 21e3}}
	var all []Pause
	for i := range 10 {
		r.Series = append(r.Series, Interval{End: float64(i + 1), Max: 21e3})
		if i < seconds {
			all = append(all, Pause{float64(i) + 0.2, 20e3}, Pause{float64(i) + 0.6, 20e3})
		}
	}
	r.Pauses = NewPauses(all)
	return r
}

func TestWhatPausesExplain(t *testing.T) {
	stall := func(second int, us float64) *Result {
		r := pausedRun(1000, 9)
		r.Latency.P99, r.Latency.Max = us, us
		r.Series[second].Max = us
		return r
	}
	median := func(p50, p99 float64) *Result {
		r := pausedRun(1000, 10)
		r.Series, r.Latency = nil, Latency{P50: p50, P99: p99}
		return r
	}
	reading := pausedRun(1000, 10)
	reading.Reads = &Reads{Latency: Latency{P50: 100, P99: 25e3}}
	for name, c := range map[string]struct {
		r      *Result
		field  string
		slower float64
		want   bool
	}{
		"p99 at a fixed rate":     {pausedRun(1000, 10), "latency_us.p99", 0.01, true},
		"the median":              {pausedRun(1000, 10), "latency_us.p50", 0.5, false},
		"too few pauses":          {pausedRun(1000, 3), "latency_us.p99", 0.01, false},
		"no pauses":               {pausedRun(1000, 0), "latency_us.max", 0, false},
		"p99 of a closed loop":    {pausedRun(0, 10), "latency_us.p99", 0.01, false},
		"p99.9 of a closed loop":  {pausedRun(0, 10), "latency_us.p99_9", 0.001, true},
		"the maximum":             {pausedRun(0, 1), "latency_us.max", 0, true},
		"a long stall":            {stall(3, 300e3), "latency_us.max", 0, false},
		"a stall at another time": {stall(9, 25e3), "latency_us.max", 0, false},
		"the p99 of such a stall": {stall(9, 25e3), "latency_us.p99", 0.01, false},
		"a pause with a backlog":  {stall(3, 25e3), "latency_us.max", 0, true},
		"distant nodes":           {median(60e3, 76e3), "latency_us.p99", 0.01, true},
		"a negligible part":       {median(600e3, 616e3), "latency_us.p99", 0.01, false},
		"reads":                   {reading, "reads.latency_us.p99", 0.01, true},
		"no reads":                {pausedRun(1000, 10), "reads.latency_us.p99", 0.01, false},
	} {
		if got := c.r.Pauses.Explains(c.r, c.field, c.slower); got != c.want {
			t.Errorf("%s: explained is %v", name, got)
		}
	}
}

func TestMachineAlone(t *testing.T) {
	alone := MachineAlone([]Pause{{0, 10e3}, {0.5, 30e3}}, 1)
	for slower, want := range map[float64]float64{0: 30e3, 0.01: 20e3, 0.03: 5e3, 0.5: 0} {
		if got := alone(slower); got != want {
			t.Errorf("%g of the writes wait over %g µs, want %g", slower, got, want)
		}
	}
}

func TestNeitherPausesNorTheMeterDisturb(t *testing.T) {
	all := []Result{*pausedRun(1000, 10)}
	all[0].Machine.Cores, all[0].Disturbance = 1, &Disturbance{Others: new(0.11)}
	all[0].SetMeter(0.02)
	if FindDisturbed(all); all[0].Disturbed != "" || !all[0].OK() {
		t.Errorf("disturbed: %q, invalid: %q", all[0].Disturbed, all[0].Invalid)
	}
}
