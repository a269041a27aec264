package report

import (
	"fmt"
	"io"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// PrintAnswer prints the sentence with which the page on these results begins, from the rounds that
// [Print] counts. results must not be empty.
func PrintAnswer(w io.Writer, results []result.Result) {
	groups := result.Groups(results)
	partners := partnersAmong(groups)
	newOutline([]Source{{Results: results}}, func(_ *page, r *run) []*result.Group {
		return partners[slices.IndexFunc(groups, func(g result.Group) bool { return g.Key == r.all.Key })]
	}).printAnswer(w)
}

// printComparedAnswer is [PrintAnswer] for a comparison.
func printComparedAnswer(w io.Writer, sources []Source) {
	apart := newOutline(sources, (*page).comparedWith)
	if len(sources) <= 2 || !areOfOneRun(sources) {
		apart.printAnswer(w)
		return
	}
	// Among many rows or targets, the best one says more than the largest ratio.
	newOutline([]Source{{Results: slices.Concat(Results(sources)...)}}, func(_ *page, r *run) []*result.Group {
		return apart.comparedWith(only(apart.Runs, func(other *run) bool { return other.all.Key == r.all.Key })[0])
	}).printAnswer(w)
}

// areOfOneRun reports whether the sources are different scenarios or targets of the same run.
func areOfOneRun(sources []Source) bool {
	owners := map[result.Key]int{}
	for i, s := range sources {
		for j := range s.Results {
			r := &s.Results[j]
			if owner, known := owners[r.Key]; (known && owner != i) || r.Imported() || r.Run != sources[0].Results[0].Run {
				return false
			}
			owners[r.Key] = i
		}
	}
	return true
}

func (p *page) printAnswer(w io.Writer) {
	sentence, _ := p.answer()
	// The sentence skips unusable results, and must not make such a run look good.
	unusable := func(r result.Result) bool { return r.Problem() != "" && !invalidProbe(&r) }
	failed := only(p.Runs, func(r *run) bool { return slices.ContainsFunc(r.all.Rounds, unusable) })
	if len(failed) > 0 && len(failed) < len(p.Runs) {
		sentence = "Some results are unusable; see below. " + sentence
	}
	fmt.Fprintf(w, "Summary: %s\n\n", sentence)
}
