package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// tables returns the tables for writes, reads, stages, resource use and the latency floor, in that
// order. Some may have no rows.
func tables(groups []result.Group) []*Table {
	reads := newTable("reads", "Reads", groups, operations("read/s", "reads.per_s", "read ", "reads."))
	reads.About = "The same clients read between their writes. All other figures are of writes."
	return []*Table{newTable("summary", "Summary", groups, append(operations("put/s", "put_per_s", "", ""), recovery)), reads, stagesTable(groups),
		newTable("work", "Resource use", groups, slices.Concat(allowed(), work, cpuByRole, bytesPerPut(groups))), floorTable(groups)}
}

// floorTable has rows for the groups that ran on hosts.
func floorTable(groups []result.Group) *Table {
	return newTable("floor", "Latency relative to network and disks", groups, overFloor)
}

// newTable returns a table with a column per figure and a row per group. It omits empty columns
// other than throughput, and empty rows unless the table is the summary.
func newTable(id, title string, groups []result.Group, figures []Figure) *Table {
	t := &Table{ID: id, Title: title}
	figures = slices.DeleteFunc(slices.Clone(figures), func(f Figure) bool { return f.Better != More && !f.anyPositive(groups) })
	var about distinct
	for _, f := range figures {
		t.Columns = append(t.Columns, Column{Title: strings.TrimPrefix(f.Name, "read "), Far: f.far})
		about = about.add(f.about)
	}
	t.About = strings.Join(about, " ")
	most := 0.0 // largest value of the first figure, which scales the bars
	for i := range groups {
		most = max(most, groups[i].Value(append(figures, Figure{field: "ops"})[0].field))
	}
	for i := range groups {
		g, r := &groups[i], Row{group: i}
		if id != "summary" && !slices.ContainsFunc(figures, func(f Figure) bool { return f.anyPositive(groups[i : i+1]) }) {
			continue
		}
		for _, f := range figures {
			c := Cell{Text: f.of(g), Marks: f.marks(g)}
			if f.beside != "" && f.anyPositive(groups[i:i+1]) && hasP99(g.Rounds...) {
				c.Small = "p99 " + latency(g.Value(f.beside))
			}
			if f.Better == More {
				c.Strong, c.Meter, c.Small = true, 100*g.Value(f.field)/max(most, 1e-9), side(f.Rounds(g)).spread()
			}
			r.Cells = append(r.Cells, c)
		}
		t.Rows = append(t.Rows, r)
	}
	return t
}

// stagesTable breaks the latency of a write down by stage.
func stagesTable(groups []result.Group) *Table {
	t := newTable("stages", "Where the time of a write goes", groups, stages())
	t.About = "Means of a random sample of writes. " + strings.Join(result.StagesInSum, " + ") + " add up to the time in the engine. The latency also includes the time " +
		"before and after it: the network to clients elsewhere, and the wait for other writes in flight or for a late start. wal_write and wal_sync (the " +
		"leader's log) and network (the round trip to each peer) are part of quorum, but can take longer: quorum ends with the first majority."
	return t
}

// Print prints the answer in a sentence, the throughput and latency of each scenario and target,
// and the ratios between targets. If all is set, it also prints the stages of a write and the
// resource use. results must not be empty.
func Print(w io.Writer, results []result.Result, all bool) {
	w = Wrapped(w)
	PrintAnswer(w, results)
	groups := result.Groups(results)
	names := printHeading(w, results, groups)
	compared := slices.ContainsFunc(groups, func(g result.Group) bool { return g.Key.Subject() != groups[0].Key.Subject() })
	var shown []Figure
	explained := false // the first table has the rates
	for _, t := range printed(groups, compared, all) {
		if len(t.Rows) == 0 {
			continue
		}
		for i := range t.Rows {
			t.Rows[i].Name = names[t.Rows[i].group]
		}
		t.Print(w, all)
		if !explained {
			PrintCauses(w, results)
			explained = true
		}
		shown = append(shown, only(tails(), func(f Figure) bool { return t.has(&f) && (all || f.far == 0) })...)
		if t.About != "" {
			fmt.Fprintln(w, t.About)
		}
		fmt.Fprintln(w)
	}
	printRows(w, groups)
	explain(w, groups)
	notes(w, results, shown)
}

// printHeading prints what the groups have in common and where they ran. It returns the names of
// their rows.
func printHeading(w io.Writer, results []result.Result, groups []result.Group) (names []string) {
	var targets distinct
	for i := range groups {
		targets = targets.add(groups[i].Key.Subject())
	}
	names = settings(groups)
	for i := range names {
		// If there is only one target, the heading names it, so the rows need not.
		if len(targets) > 1 || names[i] == "" {
			names[i] = join(groups[i].Key.Subject(), names[i])
		}
	}
	others := only(targets, func(name string) bool { return name != results[0].Workload })
	fmt.Fprintf(w, "%s: %s\n", Title(&results[0]), strings.Join(append(others, heading(groups)...), ", "))
	fmt.Fprintf(w, "%s\n\n", strings.Join(machines(results), "\n"))
	return names
}

// Title returns the name of a result's run: that of a user's workload, or else the profile's.
func Title(r *result.Result) string { return cmp.Or(r.Workload, r.Profile) }

// printed returns the tables for a terminal. compared says that the groups have several targets.
func printed(groups []result.Group, compared, all bool) []*Table {
	figures := append(operations("put/s", "put_per_s", "", ""), recovery)
	sizes := bytesPerPut(groups)
	if compared || len(sizes) > 0 {
		figures = append(figures, cpuPerPut)
	}
	figures = append(figures, sizes...)
	if !all { // with all, the resource use table shows these
		figures = append(figures, cpuByRole...)
	}
	ratios := ratioTable(groups)
	groups = countedAmong(groups)
	summary := withSpread(newTable("summary", "", groups, figures))
	reads := withSpread(newTable("reads", "", groups, operations("read/s", "reads.per_s", "read ", "reads.")))
	overload := overloadTable(groups)
	switch {
	case all:
		use := newTable("work", "", groups, slices.Concat(allowed(), work, cpuByRole))
		means, tails := stagesTable(groups), newTable("stages", "", groups, besides(stages()))
		means.Head, tails.Head = "mean", "p99"
		return []*Table{overload, summary, reads, floorTable(groups), ratios, means, tails, use}
	case len(overload.Rows) == len(groups): // the summary would repeat the overload table
		return []*Table{overload, reads, ratios}
	}
	return []*Table{overload, summary, reads, floorTable(groups), ratios}
}

// besides returns the p99 figures that the HTML page shows in the same cells as the given figures.
func besides(figures []Figure) (all []Figure) {
	for _, f := range figures {
		all = append(all, Figure{Name: f.Name, field: f.beside, text: f.text, ops: "ops", slower: 0.01})
	}
	return all
}

// withSpread adds a column for the spread of a table's first figure. The HTML page shows it inside
// the cell instead.
func withSpread(t *Table) *Table {
	t.Columns = slices.Insert(t.Columns, 1, Column{Title: "spread", attached: true})
	for i := range t.Rows {
		r := &t.Rows[i]
		r.Cells = slices.Insert(r.Cells, 1, Cell{Text: r.Cells[0].Small})
	}
	return t
}

// baseTarget returns the baseline for ratios: Millrace if it was measured, otherwise the first
// target.
func baseTarget(groups []result.Group) string {
	if slices.ContainsFunc(groups, func(g result.Group) bool { return g.Key.Target == setting.Millrace }) {
		return setting.Millrace
	}
	return groups[0].Key.Target
}

// baseOf returns the index of the group that ran g's scenario on the base target. It returns -1 if
// there is none, or if g itself belongs to the base target.
func baseOf(groups []result.Group, g *result.Group, base string) int {
	return slices.IndexFunc(groups, func(other result.Group) bool {
		key := g.Key
		key.Target, key.WALBackend = base, other.Key.WALBackend // WAL backends differ between libraries
		return other.Key == key && g.Key.Target != base
	})
}

// partnersAmong returns for each group those that [ratioTable] compares it with.
func partnersAmong(groups []result.Group) [][]*result.Group {
	base, others := baseTarget(groups), make([][]*result.Group, len(groups))
	for i := range groups {
		if at := baseOf(groups, &groups[i], base); at >= 0 {
			others[i], others[at] = append(others[i], &groups[at]), append(others[at], &groups[i])
		}
	}
	return others
}

// countedAmong returns the groups with the rounds that [ratioTable] counts.
func countedAmong(groups []result.Group) []result.Group {
	all, others := make([]result.Group, len(groups)), partnersAmong(groups)
	for i := range groups {
		all[i] = *counted(&groups[i], others[i])
	}
	return all
}

// ratioTable compares each target with the base target in the same scenario.
func ratioTable(groups []result.Group) *Table {
	base := baseTarget(groups)
	t := &Table{Head: "ratio to " + base}
	figures := figuresNamed("put/s", "p50", "p99", "failed", "read/s", "read p99", "read failed")
	figures = slices.DeleteFunc(figures, func(f Figure) bool { return !f.anyPositive(groups) })
	for _, f := range figures {
		t.Columns = append(t.Columns, Column{Title: f.Name}, Column{Words: true, attached: true})
	}
	judged := false
	for i := range groups {
		g := &groups[i]
		at := baseOf(groups, g, base)
		if at < 0 {
			continue
		}
		row := Row{group: i}
		for _, f := range figures {
			v := Judge(&f, &groups[at], g)
			ratio, verdict := "–", ""
			if v.Compared && f.tooRare(groups[at].Rounds, g.Rounds) == "" {
				ratio = ratioText(v.Ratio)
			}
			if v.Word != "" {
				verdict, judged = v.Range()+" "+v.Word, true
			}
			row.Cells = append(row.Cells, Cell{Text: ratio}, Cell{Text: verdict})
		}
		t.Rows = append(t.Rows, row)
	}
	t.About = fmt.Sprintf("A ratio above 1 means a higher throughput or a longer latency than %s in the same round.", base)
	if judged {
		t.About += "\n" + intervalsAbout
	}
	return t
}

// explain says what ceilings are, and where the clients ran if the scenario's description leaves
// that out.
func explain(w io.Writer, groups []result.Group) {
	if slices.ContainsFunc(groups, func(g result.Group) bool { return setting.IsCeiling(g.Key.Target) }) {
		fmt.Fprintln(w, "Ceilings have no Raft: they show what the same clients reach on this machine.")
	}
	if about := stateAbout(groups); about != "" {
		fmt.Fprintln(w, about)
	}
	together := func(g result.Group) bool { return hasScenario(&g.Key) && !g.Key.Apart() }
	// Naming the leader would suggest that the clients wrote there.
	where := "the leader's process, which all nodes shared"
	if slices.ContainsFunc(groups, func(g result.Group) bool { return together(g) && g.Key.WriteAt != "" }) {
		where = "one process with all nodes"
	}
	switch {
	case !slices.ContainsFunc(groups, together):
	case slices.ContainsFunc(groups, func(g result.Group) bool { return g.Key.Apart() }):
		fmt.Fprintf(w, "Unless a scenario says otherwise, clients ran in %s.\n", where)
	default:
		fmt.Fprintf(w, "Clients ran in %s.\n", where)
	}
}

// machines returns the build and machine of the first result and, if nodes ran elsewhere, a line
// for each of them.
func machines(results []result.Result) []string {
	places := hostPlaces(results)
	for i := range results {
		for _, place := range results[i].Places {
			if !results[i].Hosts {
				places = places.add(place)
			}
		}
	}
	if len(places) == 0 {
		return []string{describe(&results[0])}
	}
	return append([]string{"clients: " + describe(&results[0])}, places...)
}

// describe returns build and machine on one line.
func describe(r *result.Result) string {
	return join(builtWith(r), machine(&r.Machine))
}

// buildOf returns the version, and the commit if the version does not contain it.
func buildOf(r *result.Result) string {
	commit, modified := r.Commit[:min(len(r.Commit), 12)], ""
	if commit == "unknown" || strings.Contains(r.Version, commit) {
		commit = ""
	}
	if r.Modified() == "true" && !strings.HasSuffix(r.Version, "+dirty") {
		modified = "modified"
	}
	workload := ""
	if r.WorkloadVersion != "" {
		workload = "workload version " + r.WorkloadVersion
	}
	return join(r.Version, commit, modified, workload)
}

// machine returns processor, kernel and filesystem, as far as known.
func machine(m *result.Machine) string { return join(Machine(m), m.Kernel, m.Filesystem) }

// Machine returns the processor and its cores, as far as known.
func Machine(m *result.Machine) string {
	cores := ""
	if m.Cores > 0 {
		cores = setting.Plural(m.Cores, "core") + m.Limit()
	}
	return cmp.Or(join(m.CPU, cores), "an unknown machine")
}

// join joins the non-empty words with commas.
func join(words ...string) string {
	return strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), ", ")
}

// Conditions returns one-line descriptions of a build and a machine, omitting unknown details.
func Conditions(b result.Build, m result.Machine) (build, on string) {
	m.Kernel = strings.TrimSpace(m.OS + " " + m.Kernel)
	return builtWith(&result.Result{Build: b}), machine(&m)
}

// builtWith returns version, commit and Go release, as far as known.
func builtWith(r *result.Result) string { return join(buildOf(r), r.Go) }
