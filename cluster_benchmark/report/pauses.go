package report

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

const (
	pausesWarning    = "Warning: pauses of the machine itself could explain these latencies; nothing was subtracted"
	throttledWarning = "Warning: a CPU limit throttled these runs"
)

// tails returns the percentiles and maxima of writes and reads.
func tails() []Figure {
	return only(Figures(), func(f Figure) bool { return f.isTail() })
}

func (f *Figure) isTail() bool {
	return strings.Contains(f.field, "latency_us.") && (f.slower > 0 || strings.HasSuffix(f.field, ".max"))
}

// has reports whether a table has a column for one of the [tails].
func (t *Table) has(f *Figure) bool {
	title, ofReads := strings.CutPrefix(f.Name, "read ")
	return ofReads == (t.ID == "reads") && slices.ContainsFunc(t.Columns, func(c Column) bool { return c.Title == title })
}

// comparedTails is tails for a comparison, which shows the median of the rounds' maxima.
func comparedTails() []Figure {
	all := tails()
	for i := range all {
		all[i].everyRound = false
	}
	return all
}

// notePauses returns a noter that warns of throttling, and of the shown figures that pauses could
// explain. Without such a warning, it gives the advice on CPU steal.
func notePauses(shown []Figure) noter {
	return func(results []result.Result, say func(text, of string)) {
		warned := false
		warnOfPauses(results, shown, func(text, of string) {
			warned = true
			say(text, of)
		})
		mayHalt := func(r result.Result) bool {
			return r.Steal != result.NoSteal && !r.Awake && !r.Connect && !isRemote(&r) && r.Machine.OS == "linux"
		}
		if !warned && slices.ContainsFunc(results, mayHalt) {
			say("Much CPU steal can be the time that the host takes to wake a halted core",
				"--awake keeps the cores from halting; --awake=false,true shows whether that helps here")
		}
	}
}

// PrintPauses prints the warnings about pauses for the probes of a search, and the goal's
// percentile.
func PrintPauses(w io.Writer, probes []result.Result, goal result.Goal) {
	printNotes(w, collect([]Source{{Results: probes}}, func(results []result.Result, say func(text, of string)) {
		warnOfPauses(results, figuresNamed(goal.Name()), say)
	}))
}

func warnOfPauses(results []result.Result, shown []Figure, say func(text, of string)) {
	groups := countedAmong(result.Groups(results))
	for i, words := range settings(groups) {
		g := &groups[i]
		if goal := g.Rounds[0].Goal; goal != nil {
			g = probesAt(only(results, func(r result.Result) bool { return r.Key == g.Key }), *goal, g.Key.Rate)
		}
		for _, m := range pausedMachines(g.Rounds) {
			run := join(g.Key.Subject(), words)
			if m.host != "" {
				run += ", host " + m.host
			}
			var names distinct
			for _, f := range shown {
				if f.isExplained(g, m.host) {
					names = names.add(f.Name)
				}
			}
			if len(names) > 0 {
				say(pausesWarning, fmt.Sprintf("%s: %s (%s in %.1f s, up to %s, %s together)",
					run, enumerate(names), setting.Plural(m.Count, "pause"), m.seconds, latency(m.Longest), latency(m.Total)))
				if g.Key.Awake {
					say(pausesWarning, "the loops of --awake can make a host pause the machine; try without them")
				}
			}
			if t := m.throttled; t.Periods > 0 {
				say(throttledWarning, fmt.Sprintf("%s: %s in %.1f s, for about %s together",
					run, setting.Plural(t.Periods, "time"), m.seconds, latency(t.Total)))
			}
		}
	}
}

// isExplained reports whether a host's pauses could explain the figure that is shown for a group:
// the median of its rounds, or the highest maximum.
func (f *Figure) isExplained(g *result.Group, host string) bool {
	rounds := g.Rounds
	if f.everyRound {
		rounds = []result.Result{slices.MaxFunc(rounds, func(a, b result.Result) int { return cmp.Compare(f.Of(&a), f.Of(&b)) })}
	}
	explained := only(rounds, func(r result.Result) bool {
		p := r.PausesByHost()[host]
		return p != nil && p.Explains(&r, f.field, f.slower)
	})
	return 2*len(explained) >= len(rounds) && f.isReached(g)
}

// pausedMachine has the pauses of one machine in all rounds that measured them.
type pausedMachine struct {
	result.Pauses
	throttled result.Throttled
	host      string
	seconds   float64
}

func pausedMachines(rounds []result.Result) []pausedMachine {
	byHost := map[string]pausedMachine{}
	for i := range rounds {
		for host, p := range rounds[i].PausesByHost() {
			m := byHost[host]
			m.host = host
			m.seconds += rounds[i].Duration
			m.Count += p.Count
			m.Total += p.Total
			m.Longest = max(m.Longest, p.Longest)
			m.List = append(m.List, p.List...)
			if p.Throttled != nil {
				m.throttled.Periods += p.Throttled.Periods
				m.throttled.Total += p.Throttled.Total
			}
			byHost[host] = m
		}
	}
	return slices.SortedFunc(maps.Values(byHost), func(a, b pausedMachine) int { return cmp.Compare(a.host, b.host) })
}

// aloneMin is where the machine's curve begins, in microseconds. It rises from 0, which would
// stretch a logarithmic axis.
const aloneMin = 200

// machineCurve returns the latency that the pauses of the worst host alone would cause, as far as
// the target's curve reaches. It is nil without a fixed rate, and without pauses.
func machineCurve(g *result.Group, axis []float64, target []*float64) []*float64 {
	if g.Key.Rate == 0 {
		return nil
	}
	points := make([]*float64, len(target))
	for _, m := range pausedMachines(g.Rounds) {
		alone := result.MachineAlone(m.List, m.seconds)
		for i := range points {
			if v := alone(1 / axis[i]); points[i] == nil || v > *points[i] {
				points[i] = some(v, target[i] != nil && v >= aloneMin)
			}
		}
	}
	if cmp.Or(points...) == nil {
		return nil
	}
	return points
}
