package main

import (
	"cmp"
	"math/rand/v2"
	"slices"
)

// verdict says how much a change needs a check. The package comment explains the values.
type verdict int

const (
	required verdict = iota
	touched
	affected
	untouched
)

func (v verdict) String() string {
	return [...]string{"required", "touched", "affected", "untouched"}[v]
}

// planned is a check with its verdict.
type planned struct {
	check
	verdict verdict
}

// choose returns the checks in the order in which they start. If time runs out, the last ones are left out, so their
// order changes from commit to commit. It depends on nothing else, so a run can be repeated.
func choose(checks []check, changed changes, commit int) []planned {
	plan := make([]planned, len(checks))
	for i, c := range checks {
		plan[i] = planned{c, c.judge(changed)}
	}
	byVerdict := func(a, b planned) int { return cmp.Compare(a.verdict, b.verdict) }
	slices.SortStableFunc(plan, byVerdict)
	if first := slices.IndexFunc(plan, func(p planned) bool { return p.verdict != required }); first >= 0 {
		rest := plan[first:]
		rand.New(rand.NewPCG(uint64(commit), 0)).Shuffle(len(rest), func(i, k int) { rest[i], rest[k] = rest[k], rest[i] })
		slices.SortStableFunc(rest, byVerdict)
	}
	return plan
}

func (c check) judge(changed changes) verdict {
	for v, w := range []watch{required: c.required, touched: c.touched, affected: c.affected} {
		if w != nil && changed.include(w) {
			return verdict(v)
		}
	}
	return untouched
}
