package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// answer returns the summary sentence at the top of the page, and the runs that it describes, which
// the charts show initially. The sentence is based on usable results only.
func (p *page) answer() (sentence string, featured []*run) {
	usable := only(p.Runs, func(r *run) bool { return r.Problem == "" })
	if slices.ContainsFunc(p.Runs, func(r *run) bool { return !r.ceiling() }) {
		usable = only(usable, func(r *run) bool { return !r.ceiling() })
	}
	if len(usable) == 0 {
		return p.withDoubt("None of the results can be used.", p.Runs, nil), p.Runs
	}
	scenarios := groupBy(usable, func(r *run) string { return r.Settings })
	rivals := headline(scenarios)
	pairs := only(p.pairs, func(c pair) bool { return slices.Contains(usable, c.run) && slices.Contains(usable, c.base) })
	targets := len(groupBy(usable, func(r *run) string { return r.Name }))
	var quoted []*run
	switch {
	case slices.ContainsFunc(usable, (*run).imported):
		sentence, featured = p.answerLatency(usable)
		quoted = featured
	case len(p.ladders) > 0:
		sentence, featured = p.answerHighest()
	case rivals[0].group.Key.CountsLate():
		sentence, featured = p.answerOverload(usable)
		quoted = featured
	case len(pairs) > 0 && (len(p.Files) > 1 || targets == 1):
		sentence, featured, quoted = p.answerChange(pairs)
	case len(rivals) > 1:
		sentence, quoted = p.answerRanking(rivals, scenarios)
		featured = rivals
	default:
		sentence, quoted = p.answerBest(usable)
		featured = usable
	}
	return p.withDoubt(sentence, featured, quoted), featured
}

// withDoubt appends caveats to the summary sentence. A failure in any featured run needs one, but a
// disturbance only in the quoted runs, whose figures the sentence gives.
func (p *page) withDoubt(sentence string, featured, quoted []*run) string {
	featured = only(featured, func(r *run) bool { return r.Problem == "" })
	var doubts []string
	for _, r := range featured {
		if len(p.ladders) > 0 && !r.imported() {
			// A rate with failures is never reported as the highest, so it needs no caveat.
			continue
		}
		for _, of := range failures {
			if r.imported() {
				of.noun = "operations"
			}
			if share := r.group.Value(of.field); share >= failedMany {
				doubts = append(doubts, fmt.Sprintf("%s of the %s of %s failed", percentText(share), of.noun, p.label(r)))
			}
		}
		doubts = append(doubts, lapses(p.label(r), r.all, r.group)...)
	}
	calm := func(r *run) bool { return len(quiet(r.all.Rounds)) > 0 }
	switch measured := p.measured(); {
	case len(measured) > 0 && !slices.ContainsFunc(measured, calm):
		doubts = append(doubts, "other work disturbed the machine in every round")
	case len(p.ladders) == 0 && slices.ContainsFunc(quoted, func(r *run) bool { return r.Disturbed }):
		doubts = append(doubts, "some of these figures are from a disturbed machine")
	}
	if len(doubts) == 0 {
		return sentence
	}
	return strings.TrimSuffix(sentence, ".") + "; " + enumerate(doubts) + "."
}

// headline returns the scenario with the most runs. A tie goes to the last one, which in a sweep
// has the highest load.
func headline(scenarios [][]*run) (most []*run) {
	for _, runs := range scenarios {
		if len(runs) >= len(most) {
			most = runs
		}
	}
	return most
}

// label names a run in a sentence, without its settings.
func (p *page) label(r *run) string {
	targets := groupBy(only(p.measured(), func(r *run) bool { return !r.ceiling() }), func(r *run) string { return r.Name })
	switch {
	case r.Letter == "", r.imported():
		return r.Name
	case len(targets) == 1 && !r.ceiling():
		return r.Letter
	}
	return r.Name + " in " + r.Letter
}

// with returns the start of a sentence about a run's scenario, "" if there is no other scenario.
func with(r *run) string {
	if r.Settings == "" {
		return ""
	}
	if rowOf(r.group) != "" { // a name is free text, and may not fit after "With"
		return "In the row “" + r.Settings + "”, "
	}
	return "With " + r.Settings + ", "
}

// aside returns words in parentheses, or "" if words is empty.
func aside(words string) string {
	if words == "" {
		return ""
	}
	return " (" + words + ")"
}

// listedMax is the number of items that a sentence lists.
const listedMax = 6

// enumerate returns "a, b and c".
func enumerate(items []string) string {
	if n := len(items); n > listedMax {
		return fmt.Sprintf("%s; the tables have %d more", enumerate(items[:listedMax]), n-listedMax)
	}
	if n := len(items); n > 1 {
		return strings.Join(items[:n-1], ", ") + " and " + items[n-1]
	}
	return items[0]
}

func (r *run) throughput() float64 { return r.group.Value("put_per_s") }

// latency formats the named latency figure. If a percentile has too few samples, it gives the
// maximum as an upper bound.
func (r *run) latency(name string) string {
	if f := figuresNamed(name)[0]; f.isReached(r.group) {
		return f.of(r.group)
	}
	return "at most " + r.latency("max")
}

// lacksP99 reports whether a run has too few samples for a p99.
func (r *run) lacksP99() bool { return !hasP99(r.group.Rounds...) }

// answerLatency summarizes a page with histogram files by its latencies.
func (p *page) answerLatency(usable []*run) (string, []*run) {
	if r := usable[0]; len(p.Runs) == 1 && r.lacksP99() {
		return fmt.Sprintf("Of %s, too few for a p99, the slowest took %s.", setting.Plural(r.group.Rounds[0].Samples(), "operation"), r.latency("max")), usable
	} else if len(p.Runs) == 1 {
		operations := setting.Plural(r.group.Rounds[0].Samples(), "operation")
		if p.OverTime() {
			operations += p.atRate(r)
		}
		return fmt.Sprintf("Of %s, half took at most %s, 99 %% at most %s, and the slowest took %s.",
			operations, r.latency("p50"), r.latency("p99"), r.latency("max")), usable
	}
	measured := headline(groupBy(only(usable, func(r *run) bool { return !r.imported() }), func(r *run) string { return r.Settings }))
	featured := only(usable, func(r *run) bool { return r.imported() || slices.Contains(measured, r) })
	figure, start := "p99", "The p99 latency is "
	if slices.ContainsFunc(featured, (*run).lacksP99) {
		figure, start = "max", "There are too few samples to compare the p99; the longest latency is "
	}
	var items []string
	for _, r := range featured {
		items = append(items, r.latency(figure)+" for "+p.label(r)+aside(r.Settings)+p.atRate(r))
	}
	return start + enumerate(items) + ".", featured
}

// answerHighest summarizes open-loop runs at several rates. It prefers a rate search with a latency
// goal.
func (p *page) answerHighest() (sentence string, featured []*run) {
	first := max(0, slices.IndexFunc(p.ladders, func(l ladder) bool { return l.answer.Goal.Bound > 0 }))
	question := p.ladders[first].question()
	ladders := only(p.ladders, func(l ladder) bool { return l.question() == question })
	if engines := only(ladders, func(l ladder) bool { return !setting.IsCeiling(l.key.Target) }); len(engines) > 0 {
		ladders = engines
	}
	slices.SortStableFunc(ladders, func(a, b ladder) int { return cmp.Compare(b.best(), a.best()) })
	var found, lacking, unknown []string
	for _, l := range ladders {
		r := p.shown(&l)
		featured = append(featured, r)
		if name := p.label(r) + aside(l.settings); l.best() > 0 {
			found = append(found, l.answer.Rate()+" for "+name)
		} else if l.answer.Unknown() {
			unknown = append(unknown, name+aside(l.answer.Limit()))
		} else {
			lacking = append(lacking, name+aside(l.answer.Limit()))
		}
	}
	if len(unknown) > 0 {
		found = append(found, "unknown for "+enumerate(unknown))
	}
	if len(found) == 0 {
		return "No write " + question + " was found for " + enumerate(lacking) + ".", featured
	}
	sentence = "The highest write " + question + " is " + enumerate(found)
	if len(lacking) > 0 {
		sentence += "; none was found for " + enumerate(lacking)
	}
	return sentence + ".", featured
}

// answerOverload summarizes runs whose writes have a deadline, at the highest offered rate.
func (p *page) answerOverload(usable []*run) (string, []*run) {
	limited := only(usable, func(r *run) bool { return r.group.Key.CountsLate() })
	highest := slices.MaxFunc(limited, func(a, b *run) int { return cmp.Compare(a.group.Key.Rate, b.group.Key.Rate) })
	featured := only(limited, func(r *run) bool { return r.Settings == highest.Settings })
	slices.SortStableFunc(featured, func(a, b *run) int { return cmp.Compare(b.throughput(), a.throughput()) })
	var items []string
	for _, r := range featured {
		items = append(items, p.label(r)+" answers "+rateText(r.throughput()))
	}
	key := &highest.group.Key
	return fmt.Sprintf("Of %s writes offered a second with a deadline of %v, %s in time.",
		setting.Count(key.Rate), key.Deadline, enumerate(items)), featured
}

// change is the verdicts on a pair's throughput and p99.
type change struct {
	pair
	throughput, p99 Verdict
}

func (c *change) has(word string) bool { return c.throughput.Word == word || c.p99.Word == word }

// weight returns a change's sort key. kind ranks "worse" above "better" above any other verdict.
// size is the magnitude of the largest change with that verdict.
func (c *change) weight() (kind int, size float64) {
	for _, v := range []*Verdict{&c.throughput, &c.p99} {
		k, s := slices.Index([]string{"better", "worse"}, v.Word)+1, 0.0
		if v.Compared {
			s = math.Abs(math.Log(v.Ratio))
		}
		if k > kind || k == kind && s > size {
			kind, size = k, s
		}
	}
	return kind, size
}

// answerChange summarizes a comparison of files, or of configurations of one target. It starts with
// the largest regression.
func (p *page) answerChange(pairs []pair) (sentence string, featured, quoted []*run) {
	var changes []change
	for _, c := range pairs {
		changes = append(changes, change{c, c.judge("put/s"), c.judge("p99")})
	}
	c := slices.MaxFunc(changes, func(a, b change) int {
		kindA, sizeA := a.weight()
		kindB, sizeB := b.weight()
		return cmp.Or(kindA-kindB, cmp.Compare(sizeA, sizeB))
	})
	lead, name, base := with(c.run), p.label(c.run), p.label(c.base)
	featured = only(p.Runs, func(r *run) bool { return r.Settings == c.run.Settings && !r.ceiling() })
	if c.run.Settings != c.base.Settings || len(featured) == 0 {
		featured = []*run{c.base, c.run}
		lead, name, base = "", name+aside(c.run.Settings), base+aside(c.base.Settings)
	}
	sentence = fmt.Sprintf("%s%s has %s throughput of %s%s and %s p99%s",
		lead, name, multiple(&c.throughput, "the"), base, c.remark("put/s", &c.throughput),
		multiple(&c.p99, "its"), c.remark("p99", &c.p99))
	return sentence + tally(changes, &c) + ".", featured, []*run{c.base, c.run}
}

// remark returns the verdict on a figure in parentheses. A ratio is taken within each round, while
// bars and tables show medians, so it also gives these if they point the other way.
func (c *pair) remark(figure string, v *Verdict) string {
	f := figuresNamed(figure)[0]
	median := func(r *run) float64 { return side(f.values(r.group.Rounds)).Median }
	own, base := median(c.run), median(c.base)
	if !v.Compared || ratioDigits(v.Ratio) == "1.00" || cmp.Compare(v.Ratio, 1) == cmp.Compare(own, base) {
		return aside(v.Word)
	}
	medians := fmt.Sprintf("round by round, although its median is %s against %s", f.rounded(own), f.rounded(base))
	return aside(strings.TrimPrefix(v.Word+"; "+medians, "; "))
}

// multiple returns a phrase such as "1.50 times the", or "no ratio to the" if there is no ratio.
func multiple(v *Verdict, article string) string {
	if !v.Compared {
		return "no ratio to " + article
	}
	return ratioDigits(v.Ratio) + " times " + article
}

// word returns the verdict on a change as a whole: a loss in one figure outweighs a gain in the
// other.
func (c *change) word() string {
	switch {
	case c.has("worse"):
		return "worse"
	case c.has("better"):
		return "better"
	case c.has(wordNoise):
		return "within noise"
	}
	return "without a verdict"
}

// tally returns the end of the sentence about the change told. It summarizes the verdicts on the
// other changes.
func tally(changes []change, told *change) string {
	if !slices.ContainsFunc(changes, func(c change) bool { return c.throughput.Word != "" || c.p99.Word != "" }) {
		return ", but there is no verdict (" + told.throughput.Why + ")"
	}
	others := only(changes, func(c change) bool { return c.pair != told.pair })
	alike := groupBy(others, func(c change) string { return c.word() })
	switch {
	case len(others) == 0:
		return ""
	case len(others) == 1:
		return "; the other comparison is " + others[0].word()
	case len(alike) == 1:
		return fmt.Sprintf("; the other %d comparisons are %s", len(others), others[0].word())
	}
	var counts []string
	for _, same := range alike {
		counts = append(counts, fmt.Sprintf("%d %s", len(same), same[0].word()))
	}
	return "; the other comparisons come out as " + enumerate(counts)
}

// leaders returns the best two runs of a scenario, the figure that ranks them, and the verdict on
// it. That figure is the recovery time after an event, p99 at a fixed rate (p50 if there are too
// few samples), and throughput otherwise.
func leaders(rivals []*run) (pair, Figure, Verdict) {
	f := figuresNamed("put/s")[0]
	if key := &rivals[0].group.Key; recovery.expected(key) {
		f = recovery
	} else if key.Rate > 0 && slices.ContainsFunc(rivals, (*run).lacksP99) {
		f = figuresNamed("p50")[0]
	} else if key.Rate > 0 {
		f = figuresNamed("p99")[0]
	}
	ranked := slices.SortedStableFunc(slices.Values(rivals), func(a, b *run) int {
		if f.Better == More {
			a, b = b, a
		}
		return cmp.Compare(side(f.values(a.group.Rounds)).Median, side(f.values(b.group.Rounds)).Median)
	})
	c := pair{run: ranked[0], base: ranked[1]}
	return c, f, c.judge(f.Name)
}

// answerRanking summarizes a comparison of several targets. It also names the targets that lead in
// other scenarios, so that the choice of scenario doesn't favor any of them.
func (p *page) answerRanking(rivals []*run, scenarios [][]*run) (sentence string, quoted []*run) {
	c, f, v := leaders(rivals)
	best, next := p.label(c.run), p.label(c.base)
	median := func(r *run) string { return f.rounded(side(f.values(r.group.Rounds)).Median) }
	sentence = fmt.Sprintf("%s%s has the shortest %s (%s)", with(c.run), best, f.Name, median(c.run))
	second := median(c.base)
	if f.Better == More {
		sentence = fmt.Sprintf("%s%s answers the most writes a second (%s at a p99 of %s)",
			with(c.run), best, median(c.run), c.run.latency("p99"))
		second += " at " + c.base.latency("p99")
	}
	sentence += fmt.Sprintf(", followed by %s (%s)", next, second)
	quoted = []*run{c.run, c.base}
	if len(rivals) > 2 {
		sentence += " and " + setting.Plural(len(rivals)-2, "other")
	}
	// A disturbance may be the reason why a target ranks lower.
	if behind := only(rivals, func(r *run) bool { return r.Disturbed && !slices.Contains(quoted, r) }); len(behind) > 0 {
		sentence += fmt.Sprintf(" (%d disturbed)", len(behind))
	}
	switch v.Word {
	case wordNoise:
		sentence += ", but its lead is within noise"
	case "worse": // the medians rank the runs, and the verdict compares them within each round
		sentence += ", but round by round it is behind"
	case "":
		sentence += ", but there is no verdict on its lead"
	}
	var winners []*run
	for _, runs := range only(scenarios, func(runs []*run) bool { return len(runs) > 1 }) {
		if other, _, _ := leaders(runs); p.label(other.run) != best {
			winners = append(winners, other.run)
		}
	}
	var others []string
	for _, won := range groupBy(winners, p.label) {
		where := "with " + cmp.Or(won[0].Settings, "default settings")
		if len(won) > 1 { // settings have commas, so a list of them can't be read
			where = fmt.Sprintf("in %d of the %d scenarios", len(won), len(scenarios))
		}
		others = append(others, p.label(won[0])+" leads "+where)
	}
	if len(others) > 0 {
		sentence += "; " + enumerate(others)
	}
	return sentence + ".", quoted
}

// answerBest summarizes runs that have nothing to be compared with, by describing the one with the
// highest throughput.
func (p *page) answerBest(usable []*run) (sentence string, quoted []*run) {
	byThroughput := func(a, b *run) int { return cmp.Compare(a.throughput(), b.throughput()) }
	r := slices.MaxFunc(usable, byThroughput)
	quoted = []*run{r}
	if r.throughput() == 0 {
		return "No write was answered.", usable
	}
	lead := with(r)
	if len(usable) > 1 {
		lead = "At its best" + aside(r.Settings) + ", "
	}
	sentence = fmt.Sprintf("%s%s answers %s writes a second, half of them within %s and 99 %% within %s",
		lead, p.label(r), rateText(r.throughput()), r.latency("p50"), r.latency("p99"))
	if reads := r.group.Value("reads.per_s"); reads > 0 {
		sentence += ", beside " + rateText(reads) + " reads a second"
	}
	if key := &r.group.Key; recovery.expected(key) {
		took := side(recovery.values(r.group.Rounds)).Median
		if math.IsInf(took, 1) {
			return sentence + "; it did not recover from the event " + key.Event + ".", quoted
		}
		sentence += "; it recovers from the event " + key.Event + " in " + latency(took)
	}
	// Also give the best rate on disk: in-memory throughput says little about a service that needs
	// durable writes.
	durable := only(usable, func(r *run) bool { return r.group.Key.Store == setting.StoreWAL })
	if len(durable) > 0 && !slices.Contains(durable, r) {
		best := slices.MaxFunc(durable, byThroughput)
		sentence += "; the best rate on disk is " + rateText(best.throughput()) + aside(best.Settings)
		quoted = append(quoted, best)
	}
	return sentence + ".", quoted
}
