package search

import (
	"hash/maphash"
	"slices"
)

// Result is the result of a search.
type Result struct {
	// Fault is a shortest run that breaks a rule. It is nil if there is none.
	Fault *Outcome
	// Stopped is set if the search has run out of room. It has tried all runs of up to Depth steps
	// then.
	Stopped bool
	// States counts the states of the cluster, and NodeStates those of single nodes. Depth is the
	// number of steps to the most distant state.
	States, NodeStates, Depth int
	// Excused counts the states in which the promise for restored disks doesn't cover every entry.
	Excused int
	// Limits counts, by reason, the states that need an operator to heal.
	Limits map[string]int
	// Unconfirmed counts the steps that broke a rule only because states were merged. The search
	// does not continue after such a step.
	Unconfirmed int
}

// lineage says how a state was first reached: by a step from the state with that number.
type lineage struct {
	parent uint32
	step   step
}

// openState is a state whose successors are yet to be found.
type openState struct {
	world  world
	left   bounds
	number uint32
}

// searcher is a breadth-first search.
type searcher struct {
	scenario *Scenario
	memo     *memo
	healer   *healer
	seed     maphash.Seed
	// visited has a hash of each state with its remaining bounds.
	visited  map[uint64]struct{}
	lineages []lineage
	// next has the states of the next depth, in chunks that are freed one by one.
	next   [][]openState
	result Result
}

const chunkStates = 1 << 12

// statesMax and nodeStatesMax keep a search within a few minutes and 4 GB. They count states, so
// the result is the same on every machine.
const (
	statesMax     = 6_000_000
	nodeStatesMax = 2_000_000
)

// Search tries every order of steps within the scenario's bounds, and stops at the first fault.
func (s *Scenario) Search() Result {
	x := &searcher{
		scenario: s, memo: newMemo(s), healer: newHealer(), seed: maphash.MakeSeed(),
		visited: map[uint64]struct{}{}, result: Result{Limits: map[string]int{}},
	}
	first := s.begin(x.memo, nil)
	x.visit(&first, lineage{})
	for x.result.Fault == nil && !x.result.Stopped && len(x.next) > 0 {
		x.searchDepth()
		if len(x.next) > 0 && !x.result.Stopped {
			x.result.Depth++
		}
	}
	x.result.States, x.result.NodeStates = len(x.lineages), len(x.memo.states)-nodesMax
	return x.result
}

// searchDepth visits the successors of all open states.
func (x *searcher) searchDepth() {
	chunks := x.next
	x.next = nil
	var possible choices
	var from, to run
	for i, chunk := range chunks {
		if len(x.lineages) > statesMax || len(x.memo.states) > nodeStatesMax {
			x.result.Stopped = true
			return
		}
		chunks[i] = nil
		for k := range chunk {
			from = run{memo: x.memo, world: chunk[k].world, left: chunk[k].left}
			for _, s := range possible.of(&from) {
				to = from
				to.take(s)
				if x.visit(&to, lineage{chunk[k].number, s}); x.result.Fault != nil {
					return
				}
			}
		}
	}
}

// visit checks a state and opens it, unless it is known.
func (x *searcher) visit(r *run, o lineage) {
	if r.fault != "" {
		if !x.confirm(o) {
			x.result.Unconfirmed++
		}
		return
	}
	if !x.markVisited(r) {
		return
	}
	fault, limit := x.scenario.checkFuture(r, x.healer)
	if fault != "" {
		if x.confirm(o) {
			return
		}
		x.healer.acceptPassed()
	}
	if limit != noLimit {
		x.result.Limits[limitNames[limit]]++
	}
	if r.excusedFrom != 0 {
		x.result.Excused++
	}
	if len(x.next) == 0 || len(x.next[len(x.next)-1]) == chunkStates {
		x.next = append(x.next, nil)
	}
	last := &x.next[len(x.next)-1]
	*last = append(*last, openState{r.world, r.left, uint32(len(x.lineages))})
	x.lineages = append(x.lineages, o)
}

// markVisited reports whether a state is new. It is not if the search has been there with a step
// more to spend, since all that can follow now could follow then.
func (x *searcher) markVisited(r *run) bool {
	sum := maphash.Comparable(x.seed, r.world)
	key := func(left bounds) uint64 { return mix(sum ^ maphash.Comparable(x.seed, left)) }
	if _, known := x.visited[key(r.left)]; known {
		return false
	}
	x.visited[key(r.left)] = struct{}{}
	for class, count := range r.left {
		if count == x.scenario.bounds[class] {
			continue
		}
		more := r.left
		more[class]++
		if _, known := x.visited[key(more)]; known {
			return false
		}
	}
	return true
}

// confirm replays the steps to a state without merging, and reports whether they break a rule.
func (x *searcher) confirm(o lineage) bool {
	var steps []step
	if len(x.lineages) > 0 {
		for steps = append(steps, o.step); o.parent != 0; steps = append(steps, o.step) {
			o = x.lineages[o.parent]
		}
		slices.Reverse(steps)
	}
	if x.scenario.replay(steps, nil).Fault == "" {
		return false
	}
	outcome := x.scenario.replay(steps, &trace{})
	x.result.Fault = &outcome
	return true
}
