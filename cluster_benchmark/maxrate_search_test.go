package main

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/internal/testenv"
)

// queue is a made-up target. Its p99 is 1 ms without load and 5 ms at 80 % of its capacity.
type queue struct{ capacity float64 }

// answer returns the highest rate with p99 below 5 ms.
func (q queue) answer() float64 { return 0.8 * q.capacity }

// probe returns the result of one second at a rate.
func (q queue) probe(rate float64) result.Result {
	r := result.Result{
		Schema: result.Schema, Key: result.Key{Rate: rate, Batch: 1}, Duration: 1, Ops: uint64(min(rate, q.capacity)),
		PutPerS: min(rate, q.capacity), Latency: result.Latency{P99: 1e6}, Generator: &result.Generator{Offered: uint64(rate)},
	}
	if rate < q.capacity {
		r.Latency.P99 = 1e3 / (1 - rate/q.capacity)
	}
	return r
}

// Accidents change the result of a probe.
var (
	shortStall = func(r *result.Result) { r.Latency.P99 += 40e3 }
	longStall  = func(r *result.Result) { r.Latency.P99, r.Ops = 500e3, r.Ops/2 }
	lagging    = func(r *result.Result) { r.Latency.P99, r.Ops, r.Generator.Behind = 500e3, r.Ops/2, true }
	lucky      = func(r *result.Result) { r.Latency.P99, r.Ops = 1e3, r.Generator.Offered }
)

var defaultSearch = rateSearch{goal: defaultGoal, lowest: rateLowest, highest: rateHighest, agree: probesAgree, spoiledMax: spoiledMax}

// searchQueue runs a search to its end. change may alter the result of probe n, from 0.
func searchQueue(t *testing.T, s rateSearch, q queue, change func(n int, r *result.Result)) (a result.Answer, probes int) {
	t.Helper()
	var all []result.Result
	for rate, ok := s.next(nil); ok; rate, ok = s.next(all) {
		if rate < s.lowest || rate > s.highest || rate != float64(int(rate)) || len(all) > 1000 {
			t.Fatalf("%+v: probe %d is at %v", q, len(all), rate)
		}
		r := q.probe(rate)
		change(len(all), &r)
		all = append(all, r)
	}
	return result.Sustained(all, s.goal), len(all)
}

func undisturbed(int, *result.Result) {}

// foundBy reports whether an answer is at most the true one, and within the search's precision.
func (q queue) foundBy(a result.Answer) bool {
	return a.Best != nil && a.Best.Rate <= q.answer() && a.Best.Rate*(1+ratePrecision) >= q.answer()
}

// TestSearchSurvivesOneAccident: whichever probe an accident hits, the answer is right.
func TestSearchSurvivesOneAccident(t *testing.T) {
	t.Parallel()
	accidents := map[string]func(*result.Result){"short stall": shortStall, "long stall": longStall, "generator": lagging, "luck": lucky}
	for capacity := 1300.0; capacity < rateHighest; capacity *= testenv.Pick(3.7, 1.37) {
		q := queue{capacity}
		a, probes := searchQueue(t, defaultSearch, q, undisturbed)
		if !q.foundBy(a) || probes > defaultSearch.usualProbes()*3/2 {
			t.Errorf("%v after %d probes, want %.0f/s after about %d", a, probes, q.answer(), defaultSearch.usualProbes())
		}
		for name, accident := range accidents {
			for hit := range probes {
				a, _ := searchQueue(t, defaultSearch, q, func(n int, r *result.Result) {
					if n == hit {
						accident(r)
					}
				})
				if !q.foundBy(a) || a.Above.Outcome != result.Missed {
					t.Errorf("%s in probe %d: %v, want %.0f/s", name, hit, a, q.answer())
				}
			}
		}
	}
}

// TestSearchOnANoisyMachine: one probe in ten stalls. The answer is never too high, and more
// agreeing probes make it right more often.
func TestSearchOnANoisyMachine(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct{ agree, least, most int }{{1, 600, 850}, {2, 890, 1000}, {3, 960, 1000}} {
		s, right := defaultSearch, 0
		s.agree = c.agree
		for range 1000 {
			q := queue{20e3 + 500e3*random.Float64()}
			a, _ := searchQueue(t, s, q, func(_ int, r *result.Result) {
				if random.IntN(10) == 0 {
					shortStall(r)
				}
			})
			if a.Best != nil && a.Best.Rate > q.answer() {
				t.Fatalf("%v, want at most %.0f/s", a, q.answer())
			}
			if q.foundBy(a) {
				right++
			}
		}
		t.Logf("%d agreeing: %d of 1000 are right", c.agree, right)
		if right < c.least || right > c.most {
			t.Errorf("%d agreeing: want %d to %d right answers", c.agree, c.least, c.most)
		}
	}
}

func TestSearchAtItsLimits(t *testing.T) {
	t.Parallel()
	above := func(rate float64, accident func(*result.Result)) func(int, *result.Result) {
		return func(_ int, r *result.Result) {
			if r.Rate > rate {
				accident(r)
			}
		}
	}
	slowWhenIdle := func(_ int, r *result.Result) {
		if r.Rate < 5000 {
			shortStall(r)
		}
	}
	for name, c := range map[string]struct {
		queue
		change func(int, *result.Result)
		want   string
	}{
		"too little capacity": {queue{500}, undisturbed, "none; at 1,000/s, the lowest rate, 50.0 % of the writes were answered"},
		"always too slow":     {queue{100e3}, above(0, shortStall), "none; at 1,000/s, the lowest rate, p99 was 41 ms"},
		"slow when idle":      {queue{100e3}, slowWhenIdle, "79,500/s; at 83,000/s p99 was "},
		"no limit":            {queue{1e9}, undisturbed, "at least 10,000,000/s; no higher rate was tried"},
		"a weak generator":    {queue{1e9}, above(64e3, lagging), "at least 64,000/s; at 66,800/s the load generator fell behind"},
		"no generator":        {queue{1e9}, above(0, lagging), "unknown; at 1,000/s, the lowest rate, the load generator fell behind"},
	} {
		if a, probes := searchQueue(t, defaultSearch, c.queue, c.change); !strings.HasPrefix(a.String(), c.want) || probes > 25 {
			t.Errorf("%s: %q after %d probes, want %q", name, a, probes, c.want)
		}
	}
	tiny := rateSearch{goal: defaultGoal, lowest: 1, highest: 100, agree: 2}
	if a, _ := searchQueue(t, tiny, queue{7}, undisturbed); a.Rate() != "5/s" {
		t.Errorf("whole rates that are more than 5 %% apart: %v", a)
	}
}

// TestDisturbedProbesProveNoMiss: a spell that ends leaves the answer as it is, and one that lasts
// leaves it open.
func TestDisturbedProbesProveNoMiss(t *testing.T) {
	t.Parallel()
	q := queue{100e3}
	search := func(disturbed func(n int, rate float64) bool) result.Answer {
		a, _ := searchQueue(t, defaultSearch, q, func(n int, r *result.Result) {
			if disturbed(n, r.Rate) {
				r.Disturbed, r.Latency.P99 = "39 % CPU steal", 80e3
			}
		})
		return a
	}
	if a := search(func(n int, _ float64) bool { return n >= 2 && n < 8 }); !q.foundBy(a) {
		t.Errorf("after a spell of six probes the answer is %v", a)
	}
	if a := search(func(_ int, rate float64) bool { return rate > 16e3 }); a.Rate() != "at least 16,000/s" {
		t.Errorf("with all higher rates disturbed the answer is %v", a)
	}
	if a := search(func(int, float64) bool { return true }); a.Rate() != "unknown" {
		t.Errorf("with all probes disturbed the answer is %v", a)
	}
}
