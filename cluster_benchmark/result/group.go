package result

import (
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// Key identifies comparable results.
type Key = setting.Scenario

// Group has the rounds of one scenario on one target.
type Group struct {
	Key    Key
	Rounds []Result
}

// Groups groups results by key, in order of first appearance.
func Groups(results []Result) []Group {
	var groups []Group
	places := map[Key]int{}
	for _, r := range results {
		i, ok := places[r.Key]
		if !ok {
			i = len(groups)
			places[r.Key], groups = i, append(groups, Group{Key: r.Key})
		}
		groups[i].Rounds = append(groups[i].Rounds, r)
	}
	return groups
}

// Value returns a figure by its name, as [Result.Value] does: the median over the rounds that have
// it, and of maxima the greatest.
func (g *Group) Value(name string) float64 {
	var values []float64
	for i := range g.Rounds {
		if v := g.Rounds[i].Value(name); v != 0 || strings.HasSuffix(name, "per_s") || strings.HasSuffix(name, "_share") { // which can be 0
			values = append(values, v)
		}
	}
	switch {
	case len(values) == 0:
		return 0
	case strings.HasSuffix(name, ".max"):
		return slices.Max(values)
	}
	return Median(values)
}

// OK reports whether the figures of all rounds can be used.
func (g *Group) OK() bool {
	return !slices.ContainsFunc(g.Rounds, func(r Result) bool { return !r.OK() })
}

// Median returns the middle value, or the mean of the middle two. It sorts the slice, which must
// not be empty.
func Median(values []float64) float64 {
	slices.Sort(values)
	middle := len(values) / 2
	if len(values)%2 == 1 {
		return values[middle]
	}
	return (values[middle-1] + values[middle]) / 2
}

// Once removes duplicate results, as in concatenated files: a round that counted twice would make
// differences look more certain than they are.
func Once(results []Result) (all []Result) {
	type id struct { // run and round are not enough, since a round may measure several builds
		run              string
		round            int
		key              Key
		commit, modified string
		started          time.Time
		ops              uint64
	}
	seen := map[id]bool{}
	for _, r := range results {
		if one := (id{r.Run, r.Round, r.Key, r.Commit, r.Modified(), r.Started.UTC(), r.Ops}); !seen[one] {
			seen[one], all = true, append(all, r)
		}
	}
	return all
}
