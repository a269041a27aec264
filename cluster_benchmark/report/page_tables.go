package report

import (
	"cmp"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// addTables fills in all tables of the page.
func (p *page) addTables() {
	groups := groupsOf(p.Runs)
	for _, t := range append(tables(groups), overloadTable(groups)) {
		for i := range t.Rows {
			t.Rows[i].Run = p.Runs[t.Rows[i].group]
		}
		p.Measured[t.ID] = t
	}
	countImported(p.Measured["summary"])
	addStageBars(p.Measured["stages"])
	p.Measured["events"], p.Measured["profiles"] = p.eventsTable(), p.profilesTable()
	p.Measured["limits"] = p.limitsTable()
	for _, pairs := range groupBy(p.pairs, func(c pair) string { return c.baseName }) {
		p.Compared = append(p.Compared, comparedTable(pairs, len(p.Compared)))
	}
	if p.sectioned() {
		for _, t := range p.Measured {
			t.addSections()
		}
		for _, t := range p.Compared {
			t.addSections()
		}
	}
	p.Measured["highest"] = p.highestTable()
}

// addSections puts a heading above the rows of each scenario, if a scenario has several, and
// scales the meters to the longest in their section.
func (t *Table) addSections() {
	sections := groupBy(t.Rows, func(r Row) string { return r.Run.Settings })
	if len(sections) == len(t.Rows) || len(t.Columns) == 0 {
		return
	}
	t.Sectioned = true
	for i := range t.Rows {
		if settings := t.Rows[i].Run.Settings; i == 0 || settings != t.Rows[i-1].Run.Settings {
			t.Rows[i].Section = cmp.Or(settings, "default settings")
		}
	}
	for _, rows := range sections {
		most := slices.MaxFunc(rows, func(a, b Row) int { return cmp.Compare(a.Cells[0].Meter, b.Cells[0].Meter) }).Cells[0].Meter
		for _, r := range rows {
			r.Cells[0].Meter *= 100 / max(most, 1e-9)
		}
	}
}

// countImported shows the sample count of histogram files in the throughput column, below any rate.
func countImported(summary *Table) {
	measured := slices.ContainsFunc(summary.Rows, func(r Row) bool { return !r.Run.imported() })
	rates := slices.ContainsFunc(summary.Rows, func(r Row) bool { return hasImportedRate(*r.Run.group) })
	if rates {
		summary.Columns[0].Title = rateTitle
	} else if !measured {
		summary.Columns[0].Title = "values"
	}
	for _, r := range summary.Rows {
		switch count := r.Run.group.Rounds[0].Samples(); {
		case !measured && !rates:
			r.Cells[0] = Cell{Text: setting.Count(count)}
		case r.Run.imported():
			r.Cells[0] = Cell{Text: importedRateText(r.Run.group), Strong: hasImportedRate(*r.Run.group), Small: setting.Plural(count, "value")}
		}
	}
}

// addStageBars adds the sum of the consecutive stages, and a bar with the share of each.
func addStageBars(t *Table) {
	t.Legend = result.StagesInSum
	t.Columns = slices.Insert(t.Columns, 0, Column{Title: "share of the mean", Words: true}, Column{Title: "sum"})
	for i := range t.Rows {
		row, sum := &t.Rows[i], 0.0
		mean := func(stage string) float64 { return row.Run.group.Value("stages_us." + stage + ".mean") }
		for _, stage := range result.StagesInSum {
			sum += mean(stage)
		}
		var bar []Share
		for _, stage := range result.StagesInSum {
			bar = append(bar, Share{About: stage + " " + latency(mean(stage)), Percent: 100 * mean(stage) / max(sum, 1e-9)})
		}
		row.Cells = slices.Insert(row.Cells, 0, Cell{Bar: bar}, Cell{Text: latency(sum), Strong: true})
	}
}

// eventsTable lists the events of each round.
func (p *page) eventsTable() *Table {
	t := &Table{ID: "events", Title: "Events", Columns: []Column{
		{Title: "round"}, {Title: "at"}, {Title: "recovery"}, {Title: "before"}, {Title: "during"}, {Title: "after"},
		{Title: "event", Words: true},
	}}
	t.About = "Before, during and after are put/s. Recovery lasts until the next acknowledged write after the leader is killed, " +
		"until 90 % of the full rate is sustained after a stall, and otherwise until the node has caught up."
	for _, r := range p.measured() {
		for i := range r.all.Rounds {
			round := &r.all.Rounds[i]
			for j := range round.Events {
				t.Rows = append(t.Rows, Row{Run: r, Cells: eventCells(round, &round.Events[j])})
			}
		}
	}
	return t
}

func eventCells(round *result.Result, e *result.Event) []Cell {
	recovery := Cell{Text: "–"}
	if e.Recovery > 0 {
		recovery = Cell{Text: latency(1e3 * e.Recovery), Strong: true}
	}
	cells := []Cell{{Text: strconv.Itoa(round.Round)}, {Text: fmt.Sprintf("%.1f s", e.At)}, recovery}
	for _, s := range []*result.Stretch{e.Before, e.During, e.After} {
		c := Cell{Text: "–"}
		if s != nil {
			c.Text = rateText(s.PutPerS)
		}
		if s != nil && s.P99 > 0 && hasP99(*round) {
			c.Small = "p99 " + latency(s.P99)
		}
		cells = append(cells, c)
	}
	return append(cells, Cell{Text: e.Kind + eventDetails(e)})
}

// profilesTable links to the profiles and traces of each round.
func (p *page) profilesTable() *Table {
	t := &Table{ID: "profiles", Title: "Profiles", Columns: []Column{{Title: "round"}, {Title: "files", Words: true}}}
	t.About = "They cover the measured time. Open a CPU profile with “go tool pprof -http=: FILE” and a trace with " +
		"“go tool trace FILE”. The links work as long as this page and the files are moved together."
	for _, r := range p.Runs {
		for i := range r.all.Rounds {
			var links []Link
			for _, file := range r.all.Rounds[i].ProfileFiles {
				name, _ := url.PathUnescape(path.Base(file))
				links = append(links, Link{URL: file, Text: cmp.Or(name, file)})
			}
			if len(links) > 0 {
				t.Rows = append(t.Rows, Row{Run: r, Cells: []Cell{{Text: strconv.Itoa(r.all.Rounds[i].Round)}, {Links: links}}})
			}
		}
	}
	return t
}

// pair is a run and the baseline that it is compared with.
type pair struct {
	run, base *run
	baseName  string // name of the baseline's file, target or setting
}

// judge returns the verdict on one of the [Figures]. A percentile of too few operations has no
// ratio.
func (c *pair) judge(figure string) Verdict {
	f := &figuresNamed(figure)[0]
	v := Judge(f, c.base.all, c.run.all)
	if rare := f.tooRare(c.base.group.Rounds, c.run.group.Rounds); rare != "" && !c.run.imported() && !c.base.imported() {
		v.Compared, v.Why = false, rare
	}
	if f.isBound(c.base.group) || f.isBound(c.run.group) {
		v.Compared = false
	}
	return v
}

// addPairs pairs each run with its baseline: the run of the same scenario in the first file that
// has it. With a single file, it pairs the file's [Parts].
func (p *page) addPairs(sources []Source) {
	within := len(sources) == 1
	if within {
		sources = comparedParts(sources[0].Results)
	}
	cases, _ := sideBySide(sources)
	for _, c := range cases {
		var runs []*run
		for i, file := range c.In {
			if within {
				file = 0
			}
			runs = append(runs, p.find(file, c.Groups[i].Key))
		}
		for i := 1; i < len(runs); i++ {
			name := sources[c.In[0]].Name
			if !within {
				name = runs[0].Letter + ", " + name
			}
			p.pairs = append(p.pairs, pair{runs[i], runs[0], name})
		}
	}
	slices.SortStableFunc(p.pairs, func(a, b pair) int { return a.run.ID - b.run.ID })
}

// comparedParts returns the parts of one file that the page compares, Millrace first. It leaves out
// ceilings, which have their own columns, and sweeps of a numeric setting, which have their own
// charts.
func comparedParts(results []result.Result) []Source {
	results = only(results, func(r result.Result) bool { return !setting.IsCeiling(r.Target) })
	parts := Parts(results)
	switch _, by := Cases(parts); {
	case by == nil || len(parts) < 2:
	case by.Title == setting.TitleRow:
		return variantRows(results)
	default:
		if _, numeric := by.Number(&parts[len(parts)-1].Results[0].Key); numeric {
			return variantRows(results)
		}
	}
	engine := func(s Source) bool { return s.Name == setting.Millrace }
	return append(only(parts, engine), only(parts, func(s Source) bool { return !engine(s) })...)
}

// variantRows returns the named rows if they are variants of one workload, and nil otherwise. Three
// or more rows that differ in several settings count as separate workloads, unless only the network
// and the WAL backend differ.
func variantRows(results []result.Result) []Source {
	rows, differ := comparableRows(results)
	ofLoad := func(d setting.Dimension) bool {
		return d.Title != setting.TitleNet && d.Title != setting.TitleWALBackend
	}
	if len(rows) > 2 && len(differ) > 1 && slices.ContainsFunc(differ, ofLoad) {
		return nil
	}
	return rows
}

// comparedTable returns the ratios of pairs with the same baseName. number tells such tables apart.
func comparedTable(pairs []pair, number int) *Table {
	t := &Table{ID: "compared", Title: "Compared with " + pairs[0].baseName, Class: "compared"}
	if number > 0 {
		t.ID += "-" + strconv.Itoa(number+1)
	}
	var figures []string
	for _, f := range figuresNamed("put/s", "p50", "p99", "failed", "read/s", "read p99", "read failed", "recovery") {
		has := func(c pair) bool {
			return f.in(c.base.group) && f.in(c.run.group) && (!f.share || f.anyPositive([]result.Group{*c.base.all, *c.run.all}))
		}
		if slices.ContainsFunc(pairs, has) {
			figures, t.Columns = append(figures, f.Name), append(t.Columns, Column{Title: f.Name})
		}
	}
	var about, missing distinct
	for _, c := range pairs {
		row := Row{Run: c.run}
		if c.run.imported() && c.base.Settings != "" {
			// A histogram file is compared with every scenario, so say which one this is.
			row.Name = "against " + c.base.Settings
		}
		if c.run.imported() {
			row.Name = join(row.Name, c.run.failedText())
		}
		usable := c.run.Problem == "" && c.base.Problem == ""
		if !usable {
			row.Name = "one side can't be used"
		}
		for _, name := range figures {
			var v Verdict
			if usable {
				v = c.judge(name)
			}
			row.Cells = append(row.Cells, ratioCell(&v))
			if !c.run.imported() && !c.base.imported() {
				about = about.add(ratiosAbout)
			}
			if v.Word != "" {
				about = about.add(intervalsAbout)
			} else if f := figuresNamed(name)[0]; f.in(c.base.group) && f.in(c.run.group) {
				missing = missing.add(v.Why)
			}
			if v.isFloored(&figuresNamed(name)[0]) {
				about = about.add(floorAbout)
			}
			if v.disturbedRounds() > 0 {
				row.Name = cmp.Or(row.Name, "includes "+setting.Plural(v.disturbedRounds(), "disturbed round"))
			}
		}
		t.Rows = append(t.Rows, row)
	}
	t.addImportedRates(pairs)
	if len(missing) > 0 {
		about = about.add("Where a verdict is missing: " + strings.Join(missing, "; or ") + ".")
	}
	t.About = "A ratio above 1 means a higher throughput or a longer latency. " + strings.Join(about, " ")
	return t
}

func ratioCell(v *Verdict) Cell {
	if !v.Compared {
		return Cell{Text: "–", Word: v.Word}
	}
	return Cell{Text: ratioText(v.Ratio), Strong: true, Word: v.Word, Small: v.Range()}
}
