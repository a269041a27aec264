package report

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// ladder is a series of open-loop runs of one target that differ only in the offered rate. Its
// answer is the highest rate that met the latency goal or, without a goal, the highest rate that
// the target kept up with.
type ladder struct {
	key      result.Key // its Rate is 0
	row      string     // the name of the row that sweeps its rates, if any
	settings string     // the settings that distinguish it from the other ladders
	answer   result.Answer
	file     int
}

// withoutRate returns the key that the open loops of a ladder share.
func withoutRate(k result.Key) result.Key {
	k.Rate = 0
	return k
}

// ladders returns the ladders in results that have several rates or a goal. It skips runs with a
// deadline, which overload the target on purpose.
func ladders(results []result.Result) (all []ladder) {
	type search struct {
		key  result.Key
		goal result.Goal
	}
	of := func(r result.Result) search { return search{withoutRate(r.Key), *cmp.Or(r.Goal, &result.Goal{})} }
	open := only(results, func(r result.Result) bool { return r.Rate > 0 && r.Deadline == 0 })
	for _, probes := range groupBy(open, of) {
		s := of(probes[0])
		if answer := Sustained(probes, s.goal); len(answer.Trials) > 1 || probes[0].Goal != nil {
			l := ladder{key: s.key, answer: answer}
			if rows := Rows(probes); len(rows) == 1 {
				l.row = rows[0].Name
			}
			all = append(all, l)
		}
	}
	nameLadders(all)
	return all
}

// best returns the answer in writes per second, 0 if there is none.
func (l *ladder) best() float64 {
	if l.answer.Unsafe || l.answer.Best == nil {
		return 0
	}
	return l.answer.Best.Rate
}

// nameLadders sets the settings of each ladder.
func nameLadders(all []ladder) {
	var groups []result.Group
	for _, l := range all {
		groups = append(groups, result.Group{Key: l.key, Rounds: []result.Result{{Row: l.row}}})
	}
	for i, words := range settings(groups) {
		all[i].settings = words
	}
}

// question returns the phrase that follows "the highest" in the description of a ladder's answer.
func (l *ladder) question() string {
	if l.answer.Goal.Bound == 0 {
		return "rate answered in full"
	}
	return "rate with " + l.answer.Goal.String()
}

// noteHighestRates reports the highest sustained rate of each ladder.
func noteHighestRates(results []result.Result, say func(text, of string)) {
	for _, l := range ladders(results) {
		say("Highest "+l.question(), join(l.key.Subject(), l.settings)+": "+l.answer.String())
	}
}

// byRate sorts the open loops of each target and scenario by their rate: a search measures them in
// any order. Other groups keep their places.
func byRate(groups []result.Group) []result.Group {
	var open []int
	for i := range groups {
		if groups[i].Key.Rate > 0 {
			open = append(open, i)
		}
	}
	sorted := slices.Clone(groups)
	for _, places := range groupBy(open, func(i int) result.Key { return withoutRate(groups[i].Key) }) {
		rising := slices.SortedFunc(slices.Values(places), func(a, b int) int { return cmp.Compare(groups[a].Key.Rate, groups[b].Key.Rate) })
		for i, at := range places {
			sorted[at] = groups[rising[i]]
		}
	}
	return sorted
}

// addLadders finds the ladders of all files.
func (p *page) addLadders(sources []Source) {
	for i, s := range sources {
		for _, l := range ladders(s.Results) {
			l.file = i
			p.ladders = append(p.ladders, l)
		}
	}
	nameLadders(p.ladders)
}

// runAt returns the run of a ladder's trial.
func (p *page) runAt(l *ladder, t *result.Trial) *run {
	key := l.key
	key.Rate = t.Rate
	return p.find(l.file, key)
}

// shown returns the run that represents a ladder: the one at its highest sustained rate, or at its
// lowest rate if none was sustained.
func (p *page) shown(l *ladder) *run { return p.runAt(l, cmp.Or(l.answer.Best, l.answer.Above)) }

// highestTable lists each ladder's highest sustained rate, its latency, and what limited it.
func (p *page) highestTable() *Table {
	t := &Table{ID: "highest", Title: "Highest rate", Columns: []Column{
		{Title: "offered"}, {Title: "achieved/s", Far: 1}, {Title: "latency"}, {Title: "why not higher", Words: true},
	}}
	t.About = "A rate counts if most of its rounds were answered in full and met the goal, if there is one. A miss on a disturbed machine does not count."
	if questions := groupBy(p.ladders, func(l ladder) string { return l.question() }); len(questions) == 1 {
		t.Title = "Highest " + p.ladders[0].question()
	}
	most := 0.0
	for _, l := range p.ladders {
		most = max(most, l.best())
	}
	for _, l := range p.ladders {
		r := *p.shown(&l)
		r.Settings = l.settings
		row := Row{Run: &r, Cells: []Cell{{Text: l.answer.Rate(), Strong: true}, {Text: "–"}, {Text: "–"}, {Text: l.answer.Limit()}}}
		if t.Title != "Highest "+l.question() {
			row.Name = l.question()
		}
		if best := l.answer.Best; l.best() > 0 {
			name := l.percentile()
			row.Cells[0].Meter = 100 * best.Rate / most
			row.Cells[1].Text = rateText(best.Achieved)
			if us := p.latencies(&l, best)[name]; us > 0 {
				row.Cells[2] = Cell{Text: latency(us), Small: name}
			}
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// percentile returns the name of the percentile that matters most for a ladder.
func (l *ladder) percentile() string {
	if l.answer.Goal.Bound == 0 {
		return "p99"
	}
	return l.answer.Goal.Name()
}

// latencies returns a trial's percentiles by name, in microseconds. For the goal's percentile it
// returns the value of [Sustained]. The others are 0 if there were too few writes.
func (p *page) latencies(l *ladder, t *result.Trial) map[string]float64 {
	g, all := p.runAt(l, t).group, map[string]float64{}
	for _, f := range figuresNamed("p50", "p99", "p99.9") {
		all[f.Name] = 0
		if f.isDrawn(g) {
			all[f.Name] = g.Value(f.field)
		}
	}
	if l.answer.Goal.Bound > 0 {
		all[l.percentile()] = t.Latency
	}
	return all
}

// load is a ladder for the chart of latency over achieved throughput.
type load struct {
	Run        int         `json:"run"` // ID of the run that gives it its color and name
	Settings   string      `json:"settings"`
	Percentile string      `json:"percentile"`
	Bound      float64     `json:"bound"` // goal for Percentile in microseconds; 0 for none
	Points     []loadPoint `json:"points"`
}

type loadPoint struct {
	Offered   float64            `json:"offered"`
	Achieved  float64            `json:"achieved"`
	Latencies map[string]float64 `json:"latencies"`
	Best      bool               `json:"best"`
	Disturbed bool               `json:"disturbed,omitempty"`
}

// loads returns a curve for each ladder. It omits ladders that failed a safety check, and rates
// without a usable measurement.
func (p *page) loads() []load {
	all := []load{}
	for _, l := range p.ladders {
		one := load{Run: p.shown(&l).ID, Settings: l.settings, Percentile: l.percentile(), Bound: l.answer.Goal.Bound}
		for i := range l.answer.Trials {
			t := &l.answer.Trials[i]
			if (t.Outcome != result.Unknown || t.Disturbed > 0) && t.Achieved > 0 && !l.answer.Unsafe {
				one.Points = append(one.Points, loadPoint{t.Rate, round(t.Achieved), p.latencies(&l, t), t == l.answer.Best, p.runAt(&l, t).Disturbed})
			}
		}
		if len(one.Points) > 0 {
			all = append(all, one)
		}
	}
	return all
}
