package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// roundWarning is a warning about one round of a run.
type roundWarning struct {
	text, run string
	round     int
	// label names the round or the run before detail. It is "" for advice that concerns all runs.
	label, detail string
	// size ranks the rounds with the same warning.
	size float64
}

// noteWarnings reports conditions that make the figures less reliable or incomplete, for each
// round.
func noteWarnings(results []result.Result, say func(text, of string)) {
	for _, w := range roundWarnings(results) {
		say(w.text, w.label+w.detail)
	}
}

// noteMergedWarnings is noteWarnings for a terminal: it lists the rounds of a run that have a
// warning, and gives the details of the worst one.
func noteMergedWarnings(results []result.Result, say func(text, of string)) {
	for _, same := range groupBy(roundWarnings(results), func(w roundWarning) [2]string { return [2]string{w.text, w.run} }) {
		var rounds []int
		var details distinct
		for _, w := range same {
			rounds, details = append(rounds, w.round), details.add(w.detail)
		}
		slices.Sort(rounds)
		rounds = slices.Compact(rounds)
		worst := slices.MaxFunc(same, func(a, b roundWarning) int { return cmp.Compare(a.size, b.size) })
		label := worst.label
		if len(rounds) > 1 && label != "" {
			label = fmt.Sprintf("%s, rounds %s: ", worst.run, spans(rounds))
			if len(details) > 1 {
				label += fmt.Sprintf("in round %d, ", worst.round)
			}
		}
		for _, w := range same {
			if w.round == worst.round {
				say(w.text, label+w.detail)
			}
		}
	}
}

// spans formats ascending numbers, as "1–3, 5".
func spans(numbers []int) string {
	var all []string
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] == numbers[0]+n {
			n++
		}
		span := strconv.Itoa(numbers[0])
		if n > 1 {
			span += "–" + strconv.Itoa(numbers[n-1])
		}
		all, numbers = append(all, span), numbers[n:]
	}
	return strings.Join(all, ", ")
}

// coresLost returns the cores that other programs and the hypervisor took in a round.
func coresLost(r *result.Result) float64 {
	d := cmp.Or(r.Disturbance, &result.Disturbance{})
	return *cmp.Or(d.Others, new(0.0)) + d.Stolen*float64(r.Machine.Cores)
}
