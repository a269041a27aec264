package result

import (
	"crypto/rand"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// NewRun returns a unique name for a run, for the Run field of its results.
func NewRun() string { return rand.Text() }

// Pairs returns the results of two sides that were measured in the same round of the same run: of[i] beside to[i].
// Both are empty for separate runs.
func Pairs(allOf, allTo []Result) (of, to []Result) {
	type key struct {
		run   string
		round int
	}
	bases := make(map[key]int, len(allTo))
	of, to = make([]Result, 0, len(allOf)), make([]Result, 0, len(allOf))
	for i := range allTo {
		bases[key{allTo[i].Run, allTo[i].Round}] = i
	}
	for i := range allOf {
		k := key{allOf[i].Run, allOf[i].Round}
		if base, both := bases[k]; both {
			of, to = append(of, allOf[i]), append(to, allTo[base])
			delete(bases, k) // a file may have another run without a name
		}
	}
	return of, to
}

// MedianRatio returns the ratio of a figure between two sides, or false if there is no finite one. The suite uses
// it for every ratio over several rounds. It is the median of the ratios within each round, because a disturbance
// that outlasts a round affects both sides. Separate runs share no rounds, so they get the ratio of their medians.
// Each side must have at least one round.
func MedianRatio(of, to []Result, figure func(*Result) float64) (value float64, ok bool) {
	var ratios []float64
	if pairedOf, pairedTo := Pairs(of, to); len(pairedOf) > 0 {
		for i := range pairedOf {
			ratios = append(ratios, figure(&pairedOf[i])/figure(&pairedTo[i]))
		}
	} else {
		ratios = append(ratios, medianOf(of, figure)/medianOf(to, figure))
	}
	if ratios = slices.DeleteFunc(ratios, math.IsNaN); len(ratios) == 0 { // neither side has the figure
		return 0, false
	}
	if value = Median(ratios); math.IsInf(value, 0) {
		return 0, false
	}
	return value, true
}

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
