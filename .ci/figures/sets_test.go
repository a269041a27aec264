package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/builtin"
	_ "github.com/millrace/millrace/profiles"
)

// planOf returns the profile of a command, with its flags.
func planOf(t *testing.T, c command) setting.Plan {
	t.Helper()
	text, err := builtin.Profile(c.profile)
	if err != nil {
		t.Fatal(err)
	}
	plan, err := setting.ParseProfile(c.profile+".yaml", c.profile, text)
	if err != nil {
		t.Fatal(err)
	}
	rules := setting.Rules()
	for flag := range slices.Chunk(strings.Fields(c.flags), 2) {
		if flag[0] == "--peer" { // no setting of profiles
			plan.Peers = strings.Split(flag[1], ",")
			continue
		}
		i := slices.IndexFunc(rules, func(r setting.Rule) bool { return "--"+r.Name == flag[0] })
		if err := rules[i].SetText(&plan, flag[1]); err != nil {
			t.Fatal(err)
		}
	}
	return plan
}

// TestTablesAndProfilesHaveTheSameRows: a renamed row would otherwise show only after a measurement.
func TestTablesAndProfilesHaveTheSameRows(t *testing.T) {
	for _, c := range commands {
		plan := planOf(t, c)
		var have, shown []string
		for _, part := range plan.Parts() {
			have = append(have, part.Row())
		}
		for _, r := range tables[c.set].rows {
			if r.profile == c.profile {
				shown = append(shown, r.name, r.of, r.to)
			}
		}
		slices.Sort(have)
		slices.Sort(shown)
		shown = slices.DeleteFunc(slices.Compact(shown), func(name string) bool { return name == "" })
		if !slices.Equal(have, shown) {
			t.Errorf("%s has the rows %q, and its table %q", c.profile, have, shown)
		}
	}
}

// TestSetsFitTheirTime holds the promise of doc.go. With -v it prints the time of each profile.
func TestSetsFitTheirTime(t *testing.T) {
	const around = 900 * time.Millisecond // to open, drain, check and close a target
	var total time.Duration
	for _, c := range commands {
		plan := planOf(t, c)
		scenarios, err := plan.Scenarios()
		if err != nil {
			t.Fatal(err)
		}
		count, round := 0, time.Duration(0)
		for _, s := range scenarios {
			targets := plan.Targets
			if s.WALWrites == "" { // other libraries skip the control
				targets = slices.Concat(targets, plan.Peers)
			}
			for _, target := range targets {
				if measure.CheckFeatures(target, s) == nil {
					warmup, duration := plan.PartOf(s).Times(target)
					round += warmup + duration + around
					count++
				}
			}
		}
		t.Logf("%s: %d measurements in a round, %v in all", c.profile, count, roundsDefault*round)
		total += roundsDefault * round
	}
	// Another minute is left for slow elections, and for ceilings that the suite measures again.
	if total > 17*time.Minute {
		t.Errorf("the sets take %v, want at most 17 minutes", total)
	}
}
