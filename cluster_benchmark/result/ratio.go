package result

import (
	"crypto/rand"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// NewRun returns a unique name for a run, for the Run field of its results.
func NewRun() string { return rand.Text() }

// Pairs returns the results of two sides that were measured in the same round of the same run:
// of[i] beside to[i]. Both are empty for separate runs.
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

// MedianRatio returns the ratio of a figure between two sides, or false if there is no finite one.
// The suite uses it for every ratio over several rounds. It is the median of the ratios within each
// round, because a disturbance that outlasts a round affects both sides. Separate runs share no
// rounds, so they get the ratio of their medians. Each side must have at least one round.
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

// binds reports whether a ceiling is a hard limit. [setting.CeilingNet] is not: it has one round
// trip at a time, and an engine can have more.
func binds(ceiling, store string) bool {
	return ceiling == setting.CeilingHandoff || ceiling == setting.CeilingWake || ceiling == setting.CeilingDisk && store == setting.StoreWAL
}

// SetCeilings sets each target's ratio to the ceilings of the same scenario and round. It skips
// fixed rates, at which all targets do the same.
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
		}
	}
}

// Exceeded returns the ceilings that a result is above although they are hard limits, by name.
func (r *Result) Exceeded() (ceilings []string) {
	for _, name := range slices.Sorted(maps.Keys(r.Ratios)) {
		if r.Ratios[name] > 1 && binds(name, r.Store) {
			ceilings = append(ceilings, name)
		}
	}
	return ceilings
}

// FoundAbove reports whether a result was noted to be above a ceiling of its own round. The ratio
// of these two throughputs is then wrong, whichever way it is taken.
func (r *Result) FoundAbove(ceiling *Result) bool {
	return len(r.AboveCeiling) > 0 && r.Run == ceiling.Run && r.Round == ceiling.Round &&
		binds(ceiling.Target, r.Store) && r.PutPerS > ceiling.PutPerS
}

// Recheck replaces the ratio to an exceeded ceiling by that of a second measurement of both. It
// drops the ratio if that is above 1 too, or 0 for none. The result's own figures stay as they are.
func (r *Result) Recheck(ceiling string, again float64) {
	note := fmt.Sprintf("%.2f times %s", r.Ratios[ceiling], ceiling)
	if again > 0 {
		note += fmt.Sprintf(", and %.2f when both were measured again", again)
	}
	if r.Ratios[ceiling] = again; again == 0 || again > 1 {
		delete(r.Ratios, ceiling)
		note += "; the ratio is left out"
	}
	r.AboveCeiling = append(r.AboveCeiling, note)
}
