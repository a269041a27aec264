package report

import (
	"cmp"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// Write writes the HTML report for one or more sources. The page shows the sources' names
// unchanged, and links to the results' ProfileFiles, which must be URLs relative to the page. Write
// only fails if w does.
func Write(w io.Writer, sources []Source) error {
	p := newPage(sources)
	p.Page.Results = p
	return p.Page.Write(w)
}

// page is the report on results.
type page struct {
	Page
	Files  []Saying // names of the sources
	Answer string   // one-sentence summary
	Rounds string   // such as "Medians of 6 rounds"; "" if there are only histogram files
	Spread bool     // some run has several rounds
	Runs   []*run
	Data   data

	Hosts    *Table
	Compared []*Table          // one table per baseline
	Measured map[string]*Table // by ID

	Causes      []Note // stand below the summary
	Warnings    []Note
	SetUps      []Note
	Differences []unlike
	Same        []result.Condition

	machines  string   // the machines that the results were measured on
	scenarios [][]*run // the runs by their Settings
	pairs     []pair
	ladders   []ladder
}

// run holds the rounds of one scenario and target from one file, or the contents of a histogram
// file.
type run struct {
	ID             int
	Letter         string // identifies the file; "" if there is only one
	Name, Settings string // the target or workload, and the settings that distinguish this run
	Rounds         string // number of rounds; only set if it differs between runs
	Problem        string // why it can't be used, "" if it can
	Disturbed      bool   // at least half of the counted rounds were disturbed
	file           int
	// all has every round. group has only the rounds that the figures are based on; see [counted].
	all, group *result.Group
}

func (r *run) imported() bool { return r.group.Rounds[0].Imported() }
func (r *run) ceiling() bool  { return setting.IsCeiling(r.group.Key.Target) }

// failedText returns the share of failed operations in all rounds that count, "" if none failed.
func (r *run) failedText() string {
	var sum result.Result
	for i := range r.group.Rounds {
		sum.Ops += r.group.Rounds[i].Ops
		sum.Errors += r.group.Rounds[i].Errors
	}
	if sum.Errors == 0 {
		return ""
	}
	return percentText(sum.Value("failed_share")) + " failed"
}

func newPage(sources []Source) *page { return newPageWith(sources, (*page).comparedWith) }

// newPageWith builds a page. partners returns the groups that a run is compared with, which
// determine the rounds that count for it.
func newPageWith(sources []Source, partners func(*page, *run) []*result.Group) *page {
	p := newOutline(sources, partners)
	p.addHead(sources)
	p.addRemarks(sources)
	p.countRounds()
	p.addTables()
	p.Hosts = hostsTable(sources)
	var featured []*run
	p.Answer, featured = p.answer()
	p.Data = p.charts(featured)
	return p
}

// newOutline builds as much of a page as its answer needs.
func newOutline(sources []Source, partners func(*page, *run) []*result.Group) *page {
	p := &page{Page: Page{Wrong: "Results that can't be used"}, Measured: map[string]*Table{}}
	p.addRuns(sources)
	p.addPairs(sources)
	p.chooseRounds(partners)
	p.addLadders(sources)
	return p
}

// addRuns makes the runs, in the order of the tables.
func (p *page) addRuns(sources []Source) {
	var measured []*run
	for i, s := range sources {
		p.Files = append(p.Files, Saying{Letter: letterOf(sources, i), Text: s.Name})
		for _, g := range byRate(result.Groups(s.Results)) {
			r := &run{Letter: letterOf(sources, i), Name: cmp.Or(g.Key.Subject(), "unnamed"), file: i, all: &g, group: &g}
			if r.Problem = withoutDirectories(firstProblem(g.Rounds)); s.Imported() {
				r.Name = s.Name
			} else {
				measured = append(measured, r)
			}
			p.Runs = append(p.Runs, r)
		}
	}
	for i, words := range settings(groupsOf(measured)) {
		measured[i].Settings = words
	}
	p.scenarios = groupBy(p.Runs, func(r *run) string { return r.Settings })
	if p.sectioned() {
		p.Runs = slices.Concat(p.scenarios...)
	}
	for i, r := range p.Runs {
		r.ID = i
	}
}

// sectioned reports whether tables have a section for each scenario. That requires several
// scenarios with several runs each.
func (p *page) sectioned() bool {
	single := func(runs []*run) bool { return len(runs) == 1 || runs[0].imported() }
	return len(p.scenarios) > 1 && !slices.ContainsFunc(p.scenarios, single)
}

// groupBy returns the items with equal keys, in order of first appearance.
func groupBy[T any, K comparable](items []T, key func(T) K) (groups [][]T) {
	places := map[K]int{}
	for _, item := range items {
		at, known := places[key(item)]
		if !known {
			at, places[key(item)] = len(groups), len(groups)
			groups = append(groups, nil)
		}
		groups[at] = append(groups[at], item)
	}
	return groups
}

// only returns the items for which keep is true.
func only[T any](items []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !keep(item) })
}

func groupsOf(runs []*run) (groups []result.Group) {
	for _, r := range runs {
		groups = append(groups, *r.group)
	}
	return groups
}

// measured returns the runs that are not histogram files.
func (p *page) measured() []*run { return only(p.Runs, func(r *run) bool { return !r.imported() }) }

// find returns the run with a key from a file.
func (p *page) find(file int, key result.Key) *run {
	return p.Runs[slices.IndexFunc(p.Runs, func(r *run) bool { return r.file == file && r.group.Key == key })]
}

// comparedWith returns the groups with which the page compares a run.
func (p *page) comparedWith(r *run) (others []*result.Group) {
	for _, c := range p.pairs {
		if c.run == r {
			others = append(others, c.base.all)
		} else if c.base == r {
			others = append(others, c.run.all)
		}
	}
	return others
}

// chooseRounds reduces each run to the rounds that its comparisons use. For a rate search, see
// [probesAt].
func (p *page) chooseRounds(partners func(*page, *run) []*result.Group) {
	for _, r := range p.measured() {
		if goal := r.all.Rounds[0].Goal; goal == nil {
			r.group = counted(r.all, partners(p, r))
		} else {
			r.group = probesAt(r.all.Rounds, *goal, r.all.Key.Rate)
		}
		r.Disturbed = isDisturbed(r.group)
	}
}

// countRounds sets the page's text for the number of rounds, and each run's text if their numbers
// differ.
func (p *page) countRounds() {
	var counts []int
	for _, r := range p.measured() {
		counts = append(counts, len(r.group.Rounds))
	}
	if len(counts) == 0 {
		return
	}
	least, most := slices.Min(counts), slices.Max(counts)
	p.Spread = most > 1
	switch {
	case most == 1:
		p.Rounds = "A single round"
	case least == most:
		p.Rounds = "Medians of " + setting.Plural(most, "round")
	default:
		p.Rounds = "Medians of " + strconv.Itoa(least) + " to " + setting.Plural(most, "round")
		for _, r := range p.measured() {
			r.Rounds = setting.Plural(len(r.group.Rounds), "round")
		}
	}
	inconclusive := func(r *run) bool {
		return r.all.Rounds[0].Goal != nil && len(quiet(r.group.Rounds)) < len(quiet(r.all.Rounds))
	}
	if slices.ContainsFunc(p.Runs, inconclusive) {
		p.Rounds += ", without the inconclusive ones"
	} else if slices.ContainsFunc(p.Runs, func(r *run) bool { return len(r.group.Rounds) < len(r.all.Rounds) }) {
		p.Rounds += ", without the disturbed ones"
	}
}

// addHead fills in the page header: the title, the common conditions and the safety summary.
func (p *page) addHead(sources []Source) {
	all := only(slices.Concat(Results(sources)...), func(r result.Result) bool { return !r.Imported() })
	if len(all) == 0 {
		p.Title, p.Lead = p.histogramsHead()
		return
	}
	var profiles, targets, machines, builds distinct
	first := all[0].Started
	for i := range all {
		r := &all[i]
		profiles, targets = profiles.add(Title(r)), targets.add(r.Subject())
		machines = machines.add(ranOn(r))
		if r.Library == "" { // for other libraries, the build is only that of the wrapper program
			builds = builds.add(nodeBuilds(r))
		}
		if r.Started.Before(first) {
			first = r.Started
		}
	}
	p.Title = cmp.Or(strings.Join(profiles, ", "), "Results")
	p.machines = strings.Join(machines, " and ")
	p.Lead = strings.Join(targets, ", ") + " on " + p.machines
	measured := p.measured()
	same := heading(groupsOf(measured))
	// Omit the defaults that readers would assume anyway.
	same = only(same, func(words string) bool { return words != "1 in flight each" && words != "batch 1" })
	switch together := only(measured, func(r *run) bool { return !r.group.Key.Apart() }); {
	case len(together) == len(measured):
		same = append(same, "nodes and clients in one process")
	case len(together) > 0:
		same = append(same, "nodes and clients in one process unless a scenario says otherwise")
	}
	p.About = []string{strings.Join(same, ", "), join(strings.Join(builds, ", "), first.UTC().Format("2006-01-02 15:04 UTC"))}
	if about := stateAbout(groupsOf(p.measured())); about != "" {
		p.About = append(p.About, about)
	}
	if safe := Safe(all); len(safe) > 0 {
		p.Proven, p.Safe = safe[0], safe[1:]
	}
}

// addRemarks fills in problems, warnings and set-ups.
func (p *page) addRemarks(sources []Source) {
	for i, s := range sources {
		for j := range s.Results {
			if text := s.Results[j].Problem(); text != "" && !invalidProbe(&s.Results[j]) {
				p.Problems = append(p.Problems, Saying{Letter: letterOf(sources, i), Text: withoutDirectories(text)})
			}
		}
	}
	// Put safety problems first, since the end of a long list is collapsed.
	slices.SortStableFunc(p.Problems, func(a, b Saying) int { return severity(b.Text) - severity(a.Text) })
	p.Warnings = collect(sources, noteStatedFailures, noteWarnings, noteHosts, noteAbsent, notePauses(tails()), noteInvalidProbes)
	p.Causes = collect(sources, noteLags, noteAnswers)
	p.SetUps = collect(sources, noteLibraries, noteNodes, noteLeaders, noteHistograms)
	for _, note := range slices.Concat(p.Warnings, p.SetUps) {
		for i := range note.Of {
			note.Of[i].Text = withoutDirectories(note.Of[i].Text)
		}
	}
	if measured := only(sources, func(s Source) bool { return !s.Imported() }); len(measured) > 0 {
		p.Differences, p.Same = differences(measured)
	}
}

// severity ranks a [result.Result.Problem].
func severity(problem string) int {
	return slices.IndexFunc([]string{"SAFETY NOT PROVEN", "SAFETY CHECK FAILED"}, func(title string) bool {
		return strings.HasPrefix(problem, title)
	})
}

// Paused reports whether the page warns that pauses could explain a latency.
func (p *page) Paused() bool {
	return slices.ContainsFunc(p.Warnings, func(n Note) bool { return n.Text == pausesWarning })
}

// Mixed reports whether the page has both results and histogram files.
func (p *page) Mixed() bool { return p.Rounds != "" && slices.ContainsFunc(p.Runs, (*run).imported) }

// MeasuredFiles returns the files that Differences has a value for.
func (p *page) MeasuredFiles() (files []Saying) {
	isMeasured := map[int]bool{}
	for _, r := range p.measured() {
		isMeasured[r.file] = true
	}
	for i, file := range p.Files {
		if isMeasured[i] {
			files = append(files, file)
		}
	}
	return files
}

// directories matches the directories of an absolute path.
var directories = regexp.MustCompile(`(^|[\s"'(=])(?:[A-Za-z]:)?(?:[/\\][^\s/\\:"']+)+[/\\]`)

// withoutDirectories shortens the absolute paths in a message to their last element, since the page
// is read on other machines.
func withoutDirectories(text string) string { return directories.ReplaceAllString(text, "$1…/") }
