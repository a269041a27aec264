package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// The tables stand between these lines.
const begin, end = "<!-- written by go run ./.ci/evidence -->\n", "<!-- end -->\n"

// update writes the tables of both pages again. If that is not asked for, a difference is an error.
func update(asked bool) error {
	summary, details, err := tables()
	if err != nil {
		return err
	}
	return errors.Join(updatePage(page, summary, asked), updatePage(detailsPage, details, asked))
}

func updatePage(name, made string, asked bool) error {
	old, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	before, rest, begins := strings.Cut(string(old), begin)
	_, after, ends := strings.Cut(rest, end)
	if !begins || !ends {
		return fmt.Errorf("%s has no lines %q and %q", name, begin, end)
	}
	now := before + begin + made + end + after
	if now == string(old) {
		return nil
	}
	if err := os.WriteFile(name, []byte(now), 0o644); err != nil || asked {
		return err
	}
	return fmt.Errorf("%s differed from the outputs in %s; it was written again", name, folder)
}

// output is what a command printed. The first figure that is missing makes it useless.
type output struct {
	command, commit, text string
	missing               error
}

func (s *step) output() (*output, error) {
	text, err := os.ReadFile(s.file())
	if err != nil {
		return nil, err
	}
	lines := strings.SplitN(string(text), "\n", 3)
	if len(lines) < 3 {
		return nil, fmt.Errorf("%s has no output", s.file())
	}
	return &output{command: lines[0], commit: strings.TrimPrefix(lines[1], "commit "), text: lines[2]}, nil
}

// failed also recognizes a failed run of the simulator whose output was copied here without a mark.
func (o *output) failed() bool {
	return strings.Contains(o.text, failedMark) || strings.Contains(o.text, "--- FAIL: TestSeeds ")
}

// find returns what the pattern's group matches. There must be some.
func (o *output) find(pattern string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(o.text, -1) {
		found = append(found, m[1])
	}
	if found == nil {
		o.missing = errors.Join(o.missing, fmt.Errorf("the output of %s has nothing like %s", o.command, pattern))
	}
	return found
}

// sum adds the numbers that the pattern's group matches. A fault that is only named as not tried
// has none, and counts as 0.
func (o *output) sum(pattern string) (total float64) {
	for _, found := range o.find(pattern) {
		total += o.number(found)
	}
	return total
}

// total adds up the simulator's runs. Each prints running totals, so only its last match counts.
func (o *output) total(pattern string) (n float64) {
	const runBegins = "=== RUN   TestSeeds\n"
	for text := range strings.SplitSeq(strings.TrimPrefix(o.text, runBegins), runBegins) {
		run := &output{command: o.command, text: text}
		if found := run.find(pattern); found != nil {
			n += o.number(found[len(found)-1])
		}
		o.missing = errors.Join(o.missing, run.missing)
	}
	return n
}

func (o *output) number(text string) float64 {
	n, err := strconv.ParseFloat(cmp.Or(strings.ReplaceAll(text, ",", ""), "0"), 64)
	o.missing = errors.Join(o.missing, err)
	return n
}

func (o *output) count(pattern string) string { return setting.Count(o.sum(pattern)) }

func (o *output) tests() string { return setting.Plural(len(o.find(`(?m)^--- (PASS): Test`)), "test") }

// These return the cells of a step's line: runs, time, committed entries, acknowledged writes,
// crashes and power cuts, and disks restored from an older copy.

func simulated(o *output) []string {
	return []string{setting.Count(o.total(`(\d+) seeds, 0 failed`)) + " seeds", hours(o.total(`([\d.]+) virtual hours`)) + " simulated",
		setting.Count(o.total(`(\d+) entries committed`)), setting.Count(o.total(`(\d+) acknowledged`)),
		o.count(` (?:kill|power-cut|all-down) (\d+)`), o.count(` (?:reversion|set-back) (\d+)`)}
}

func cutLogs(o *output) []string {
	return []string{o.tests(), "", "", "", o.count(`: (\d+) power cuts`), ""}
}

func cutNodes(o *output) []string {
	return []string{o.tests(), "", "", o.count(` (\d+) puts acknowledged`), o.count(`: (\d+) (?:power )?cuts`), ""}
}

func injected(o *output) []string {
	var took time.Duration
	for _, found := range o.find(`, (\S+) of injected faults`) {
		d, err := time.ParseDuration(found)
		o.missing = errors.Join(o.missing, err)
		took += d
	}
	return []string{"1 run, " + o.count(`(?m)^(\d+) nodes`) + " nodes", hours(took.Hours()), "", o.count(`Proven: all ([\d,]+) acknowledged writes`),
		o.count(`(?:kill|power)-\w+(?: +\d+ +(\d+))?`), o.count(`restored-\w+(?: +(\d+))?`)}
}

func hours(h float64) string {
	if h < 2 {
		return fmt.Sprintf("%.0f min", h*60)
	}
	return setting.Count(h) + " h"
}

// show returns the step's line, or its section.
func (s *step) show(o *output) (string, error) {
	switch {
	case o.failed() && s.figures == nil:
		return fmt.Sprintf("The step %q **failed** (commit %s).\n\nSee `%s.txt`.\n", s.title, o.commit, s.name), nil
	case o.failed():
		return fmt.Sprintf("| %s | [**failed**](../%s/%s.txt) | | | | | | %s |\n", s.title, folder, s.name, o.commit), nil
	case s.figures == nil:
		return sections[s.name](o), o.missing
	}
	return fmt.Sprintf("| %s | %s | %s |\n", s.title, strings.Join(s.figures(o), " | "), o.commit), o.missing
}

var syncCounts = regexp.MustCompile(`syncs counted: ([\d,]+) buffered(?: \(([\d,]+) through io_uring\))?, ([\d,]+) direct(?: \(([\d,]+) through)?`)

// paths returns the step's line in the table of write paths, or "" if its output counts no syncs.
func (s *step) paths(o *output) string {
	found := syncCounts.FindAllStringSubmatch(o.text, -1)
	if found == nil {
		return ""
	}
	var sums [4]int
	for _, counts := range found {
		for i, count := range counts[1:] {
			n, err := strconv.Atoi(cmp.Or(strings.ReplaceAll(count, ",", ""), "0"))
			o.missing = errors.Join(o.missing, err)
			sums[i] += n
		}
	}
	buffered, bufferedRing, direct, directRing := sums[0], sums[1], sums[2], sums[3]
	// A node's two counters are not read at the same instant, so io_uring's can be slightly ahead.
	return fmt.Sprintf("| %s | %s | %s | %s | %s |\n", s.title,
		setting.Count(max(0, buffered-bufferedRing)), setting.Count(bufferedRing),
		setting.Count(max(0, direct-directRing)), setting.Count(directRing))
}

const pathsHead = `The table below counts the log's syncs by the path that they actually took. The counts are lower bounds: they miss, for example, the last syncs of a killed process.

| | buffered, plain call | buffered, io_uring | direct, plain call | direct, io_uring |
|---|--:|--:|--:|--:|
`

var startCounts = regexp.MustCompile(`starts: (\d+) buffered, (\d+) direct, (\d+) tidwall`)

// starts returns the step's line in the table of simulated starts, or "" if its output counts none.
func (s *step) starts(o *output) string {
	if !startCounts.MatchString(o.text) {
		return ""
	}
	return fmt.Sprintf("| %s | %s | %s | %s |\n", s.title,
		o.count(`starts: (\d+) buffered`), o.count(` buffered, (\d+) direct`), o.count(` direct, (\d+) tidwall`))
}

const startsHead = `A simulated node takes the next write path at each start. This table counts those starts.

| | buffered | direct | tidwall backend |
|---|--:|--:|--:|
`

var exceptionCounts = regexp.MustCompile(`exception: (.+): (\d+)`)

// exceptions is the table of simulated runs that were not held to every guarantee. It has a column
// for each step.
type exceptions struct {
	titles, reasons []string
	counts          map[exceptionCell]float64
}

type exceptionCell struct{ title, reason string }

func (x *exceptions) add(s *step, o *output) {
	found := exceptionCounts.FindAllStringSubmatch(o.text, -1)
	if found == nil {
		return
	}
	title := strings.TrimPrefix(s.title, "simulator, ")
	x.titles = append(x.titles, title)
	for _, f := range found {
		if !slices.Contains(x.reasons, f[1]) {
			x.reasons = append(x.reasons, f[1])
		}
		x.counts[exceptionCell{title, f[1]}] += o.number(f[2])
	}
}

func (x *exceptions) String() string {
	var b strings.Builder
	b.WriteString("This table counts the simulator's [exceptions](../../docs/evidence.md#exceptions).\n\n")
	fmt.Fprintf(&b, "| | %s |\n|---|%s\n", strings.Join(x.titles, " | "), strings.Repeat("--:|", len(x.titles)))
	for _, reason := range x.reasons {
		// The cell stays empty if the reason doesn't apply to that ending.
		cells := make([]string, len(x.titles))
		for i, title := range x.titles {
			if n, ok := x.counts[exceptionCell{title, reason}]; ok {
				cells[i] = setting.Count(n)
			}
		}
		fmt.Fprintf(&b, "| %s | %s |\n", reason, strings.Join(cells, " | "))
	}
	return b.String()
}

// tables returns the summary for the manual, and the long tables with the commands.
func tables() (summary, details string, err error) {
	var runs, paths, starts, commands strings.Builder
	runs.WriteString("| | runs | time | entries committed | writes acknowledged | crashes, power cuts | older disks restored | commit |\n|---|--:|--:|--:|--:|--:|--:|---|\n")
	var findings, own []string
	excepted := &exceptions{counts: map[exceptionCell]float64{}}
	for _, s := range steps {
		o, err := s.output()
		if errors.Is(err, os.ErrNotExist) && s.figures != nil {
			fmt.Fprintf(&runs, "| %s | not run yet | | | | | | |\n", s.title)
			continue
		}
		if err != nil {
			return "", "", err
		}
		paths.WriteString(s.paths(o))
		starts.WriteString(s.starts(o))
		shown, err := s.show(o)
		if err != nil {
			return "", "", err
		}
		if s.figures != nil {
			excepted.add(&s, o)
			runs.WriteString(shown)
		} else {
			finding, _, _ := strings.Cut(shown, "\n\n")
			findings = append(findings, "- "+strings.ReplaceAll(finding, "\n", "\n  ")+"\n")
			own = append(own, "## "+strings.ToUpper(s.title[:1])+s.title[1:]+"\n\n"+shown)
		}
		fmt.Fprintf(&commands, "%s # %s\n", o.command, s.title)
	}
	summary = fmt.Sprintf("\n%s\n%s\n", &runs, strings.Join(findings, ""))
	return summary, fmt.Sprintf("\n## Exceptions\n\n%s\n## Write paths\n\n%s%s\n%s%s\n%s\n## Commands\n\nThese commands repeat the runs:\n\n```sh\n%s```\n\n",
		excepted, pathsHead, &paths, startsHead, &starts, strings.Join(own, "\n"), &commands), nil
}

var (
	foundBug  = regexp.MustCompile(`: (\w+) in ([\w/]+)/\w+\.go: found by seed (\d+)`)
	missedBug = regexp.MustCompile(`--- FAIL: TestPlantedAreFound/(\w+)`)
)

// isPlanted reports whether the simulator still has the bug.
func isPlanted(name string) bool {
	_, err := os.Stat(filepath.Join(plantedFolder, name+".txt"))
	return err == nil
}

// bugs returns the table of planted bugs. Each search begins with seed 1. A bug that was removed
// after the run says nothing about today's code, so it is left out.
func (o *output) bugs() string {
	type bug struct {
		name  string
		seeds int
	}
	parts := map[string][]bug{}
	packages := map[string]int{}
	found, removed := 0, 0
	for _, f := range foundBug.FindAllStringSubmatch(o.text, -1) {
		if !isPlanted(f[1]) {
			removed++
			continue
		}
		packages[f[2]]++
		part := strings.Join(strings.SplitN(f[2]+"/", "/", 3)[:2], "/") // no deeper than engine/internal
		seeds, err := strconv.Atoi(f[3])
		o.missing = errors.Join(o.missing, err)
		parts[part] = append(parts[part], bug{f[1], seeds})
		found++
	}
	var b strings.Builder
	fmt.Fprintf(&b, "The simulator looked for %s of the %s planted bugs, in up to %s seeds each, and found %d (commit %s).\n",
		setting.Count(o.sum(`: (\d+) of \d+ planted bugs`)-float64(removed)), setting.Count(o.sum(`: \d+ of (\d+) planted bugs`)-float64(removed)),
		o.count(`planted bugs, each looked for in (\d+) seeds`), found, o.commit)
	if removed > 0 {
		fmt.Fprintf(&b, "These numbers leave out %s removed since that commit, and any added.\n", setting.Plural(removed, "bug"))
	}
	for _, name := range missedBug.FindAllStringSubmatch(o.text, -1) {
		fmt.Fprintf(&b, "It did not find `%s`.\n", name[1])
	}
	b.WriteString("\n" + plantedPackages(packages)) // too long for the summary, which takes the first paragraph
	b.WriteString("\n| planted in | bugs found | seeds needed, median | seeds needed, maximum |\n|---|--:|--:|---|\n")
	for _, part := range slices.Sorted(maps.Keys(parts)) {
		all := parts[part]
		slices.SortFunc(all, func(a, b bug) int { return cmp.Compare(a.seeds, b.seeds) })
		worst := all[len(all)-1]
		fmt.Fprintf(&b, "| `%s` | %d | %d | %d (`%s`) |\n", strings.Trim(part, "/"), len(all), all[len(all)/2].seeds, worst.seeds, worst.name)
	}
	return b.String()
}

// plantedPackages returns a line that counts the found bugs by the package of their first change.
func plantedPackages(counts map[string]int) string {
	var each []string
	for _, folder := range slices.Sorted(maps.Keys(counts)) {
		each = append(each, fmt.Sprintf("`%s` (%d)", folder, counts[folder]))
	}
	return "They are in " + strings.Join(each, ", ") + ".\n"
}
