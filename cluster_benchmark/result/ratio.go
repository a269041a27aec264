package result

import (
	"crypto/rand"
	"fmt"
	"math"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// NewRun returns a unique name for a run, for the Run field of its results.
func NewRun() string { return rand.Text() }

// MedianRatio returns the ratio of a figure between two sides, or false if there is none. The suite uses it for every ratio
// over several rounds. It is the median of the ratios within each round, because a disturbance that outlasts a round affects
// both sides. Separate runs share no rounds, so they get the ratio of their medians. Each side must have at least one round.
func MedianRatio(of, to []Result, figure func(*Result) float64) (value float64, ok bool) {
	type key struct {
		run   string
		round int
	}
	bases := map[key]float64{}
	for i := range to {
		bases[key{to[i].Run, to[i].Round}] = figure(&to[i])
	}
	var ratios []float64
	paired := false
	for i := range of {
		k := key{of[i].Run, of[i].Round}
		base, both := bases[k]
		delete(bases, k) // a file may have another run without a name
		if paired = paired || both; usable(base, figure(&of[i])) {
			ratios = append(ratios, figure(&of[i])/base)
		}
	}
	switch {
	case !paired:
		base, value := medianOf(to, figure), medianOf(of, figure)
		if !usable(base, value) {
			return 0, false
		}
		return value / base, true
	case len(ratios) == 0:
		return 0, false
	}
	return Median(ratios), true
}

// usable reports whether two figures have a ratio. The recovery after a stall can be infinite.
func usable(base, value float64) bool { return base > 0 && !math.IsInf(base+value, 0) }

func medianOf(rounds []Result, figure func(*Result) float64) float64 {
	values := make([]float64, len(rounds))
	for i := range rounds {
		values[i] = figure(&rounds[i])
	}
	return Median(values)
}

// binds reports whether a ceiling is a hard limit. [setting.CeilingNet] is not: it has one round trip at a time, and an engine
// can have more.
func binds(ceiling, store string) bool {
	return ceiling == setting.CeilingHandoff || ceiling == setting.CeilingWake || ceiling == setting.CeilingDisk && store == setting.StoreWAL
}

// ceilingDisturbed ends Invalid for a target above a ceiling.
const ceilingDisturbed = "the ceiling is built badly, or was disturbed"

// SetCeilings sets each target's ratio to the ceilings of the same scenario and round, and marks targets above a ceiling as invalid, unless
// other programs slowed the ceiling down. It skips fixed rates, at which all targets do the same.
func SetCeilings(round []Result) {
	for i := range round {
		r := &round[i]
		for _, ceiling := range round {
			if setting.IsCeiling(r.Target) || r.Rate > 0 || !setting.IsCeiling(ceiling.Target) || ceiling.PutPerS == 0 {
				continue
			}
			if r.Ratios == nil {
				r.Ratios = map[string]float64{}
			}
			r.Ratios[ceiling.Target] = r.PutPerS / ceiling.PutPerS
			above := r.PutPerS > ceiling.PutPerS && binds(ceiling.Target, r.Store)
			if above && r.Invalid == "" && ceiling.Disturbance.why(ceiling.Machine.Cores, math.Inf(1)) == "" {
				r.Invalid = fmt.Sprintf("%.0f put/s is above the %.0f put/s of %s: %s", r.PutPerS, ceiling.PutPerS, ceiling.Target, ceilingDisturbed)
			}
		}
	}
}
