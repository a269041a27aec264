package report

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/aclements/go-moremath/stats"
)

// TestMedianIntervalCovers: the interval has its confidence for any number of rounds, with light
// and heavy tails.
func TestMedianIntervalCovers(t *testing.T) {
	const trials = 4000
	random := rand.New(rand.NewPCG(1, 2))
	for name, draw := range map[string]func() float64{ // each has the median 1
		"uniform": func() float64 { return 2 * random.Float64() },
		"skewed":  func() float64 { return random.ExpFloat64() / math.Ln2 },
		"heavy":   func() float64 { return 1 / (1/random.Float64() - 1) },
	} {
		for _, n := range []int{6, 7, 8, 9, 11, 20} {
			random = rand.New(rand.NewPCG(1, uint64(n)))
			covered, values := 0.0, make([]float64, n)
			for range trials {
				for i := range values {
					values[i] = draw()
				}
				if i := medianInterval(values); i.Low <= 1 && i.High >= 1 {
					covered++
				}
			}
			if math.Abs(covered/trials-confidence) > 0.015 {
				t.Errorf("%s, %d values: covered in %.1f %%", name, n, 100*covered/trials)
			}
		}
	}
}

func TestMedianIntervalOfExtremes(t *testing.T) {
	never := math.Inf(1)
	for want, values := range map[Interval][]float64{
		{0, never}: {0, 1, 1, 1, 1, never}, {0, 0}: {0, 0, 0, 0, 0, 0}, {2, never}: {2, never, never, never, never, never},
		{1, 1}: {0, 1, 1, 1, 1, 1, 1, 1, never},
	} {
		if got := medianInterval(values); got != want {
			t.Errorf("%v: %v, want %v", values, got, want)
		}
	}
	many := make([]float64, 2001)
	for i := range many {
		many[i] = float64(i)
	}
	if i := medianInterval(many); math.Round(i.Low) != 956 || math.Round(i.High) != 1044 { // 1000 ± 1.96 √2001 / 2
		t.Errorf("of 2,001 values: %v", i)
	}
}

// TestShiftIntervalIsNotTooNarrow compares its critical values with the exact distribution of U.
func TestShiftIntervalIsNotTooNarrow(t *testing.T) {
	for n := unpairedMin; n <= 16; n++ {
		for m := n; m <= 16; m++ {
			ranks := make([]float64, n*m)
			for i := range ranks {
				ranks[i] = float64(i)
			}
			critical, exact := shiftInterval(ranks, n, m).Low, stats.UDist{N1: n, N2: m}
			if tail := (1 - confidence) / 2; exact.CDF(critical) > tail || exact.CDF(critical+2) <= tail {
				t.Errorf("%d and %d values: U up to %v has the probability %v", n, m, critical, exact.CDF(critical))
			}
		}
	}
}
