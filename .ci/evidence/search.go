package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

var (
	searchedLine = regexp.MustCompile(`searched (\S+) \| (.+) \| (.*) \| (\d+) states, \d+ of single nodes, depth (\d+), (\d+) excused, (\d+) need an operator, (\d+) unconfirmed`)
	searchTime   = regexp.MustCompile(`--- PASS: TestSearch/(\S+) \(([\d.]+)s\)`)
	searchFound  = regexp.MustCompile(`planted (\w+) is found in (\S+) after (\d+) steps`)
	searchMissed = regexp.MustCompile(`planted (\w+) is out of reach: (.+)`)
)

// rows returns the groups of a pattern's matches, ordered by the first group. Of several matches
// with the same first group it keeps the last.
func (o *output) rows(pattern *regexp.Regexp) (rows [][]string) {
	for _, match := range slices.Backward(pattern.FindAllStringSubmatch(o.text, -1)) {
		rows = append(rows, match[1:])
	}
	if rows == nil {
		o.missing = errors.Join(o.missing, fmt.Errorf("the output of %s has nothing like %s", o.command, pattern))
	}
	slices.SortStableFunc(rows, func(a, b []string) int { return strings.Compare(a[0], b[0]) })
	return slices.CompactFunc(rows, func(a, b []string) bool { return a[0] == b[0] })
}

// scenarios returns the section on the scenarios that the search has completed.
func (o *output) scenarios() string {
	var table strings.Builder
	var states, unconfirmed, seconds float64
	rows := o.rows(searchedLine)
	for _, row := range rows {
		count := func(column int) string { return setting.Count(o.number(row[column])) }
		fmt.Fprintf(&table, "| `%s` | %s | %s | %s | %s | %s | %s |\n", row[0], row[1], row[2], count(3), row[4], count(5), count(6))
		states += o.number(row[3])
		unconfirmed += o.number(row[7])
	}
	for _, row := range o.rows(searchTime) {
		seconds += o.number(row[1])
	}
	all := o.find(`there are (\d+) scenarios`)
	if all == nil {
		return ""
	}
	return fmt.Sprintf(`The search completed %d of its %s scenarios without a fault (commit %s). They have %s states, and their times add up to %s.

It dropped %s steps whose fault a replay without merging did not confirm.

[The limits of the search](#limits-of-the-search) explain the last two columns.

| scenario | cluster | bounds | states | depth | states outside the promise | states that need an operator |
|---|---|---|--:|--:|--:|--:|
%s`, len(rows), all[0], o.commit, setting.Count(states), hours(seconds/3600), setting.Count(unconfirmed), &table)
}

// searchedBugs returns the tables of the planted bugs that the search has found, and of those that
// it can't find.
func (o *output) searchedBugs() string {
	found, missed := o.rows(searchFound), o.rows(searchMissed)
	byScenario := grouped(found, func(row []string) (title, item string) {
		return "`" + row[1] + "`", fmt.Sprintf("`%s` (%s)", row[0], row[2])
	})
	byReason := grouped(missed, func(row []string) (title, item string) { return row[1], "`" + row[0] + "`" })
	return fmt.Sprintf(`The search finds %d of the %d planted bugs of the packages consensus and peers (commit %s).

The numbers in brackets are the steps after the scenario's start. With 0, the fault shows while the cluster forms, starts the scenario, or heals from there.

| scenario | planted bugs found |
|---|---|
%s
| why the search does not find them | planted bugs |
|---|---|
%s`, len(found), len(found)+len(missed), o.commit, byScenario, byReason)
}

// grouped returns a line of a table for each title, with all of its items.
func grouped(rows [][]string, split func(row []string) (title, item string)) string {
	items := map[string][]string{}
	for _, row := range rows {
		title, item := split(row)
		items[title] = append(items[title], item)
	}
	var lines []string
	for title, all := range items {
		lines = append(lines, fmt.Sprintf("| %s | %s |\n", title, strings.Join(all, ", ")))
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}
