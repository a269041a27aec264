package search

import (
	"flag"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testenv"
)

var (
	scenarioFlag = flag.String("scenario", "", "scenarios to search, separated by commas, in place of the usual ones; all takes hours")
	stepsFlag    = flag.String("steps", "", "steps for TestReplay to take in -scenario")
	packetsFlag  = flag.Bool("packets", false, "show the packets in TestReplay")
)

func named(t *testing.T, name string) *Scenario {
	t.Helper()
	all := Scenarios()
	i := slices.IndexFunc(all, func(s Scenario) bool { return s.Name == name })
	if i < 0 {
		t.Fatalf("there is no scenario %q; scenarios.go lists them", name)
	}
	return &all[i]
}

// onlyInFull lists the largest scenarios of the set Seconds. Each has a smaller one on the same
// subject.
var onlyInFull = []string{
	"stall", "truncate", "witness", "learner", "grow", "snapshot", "read", "lease-late-answer", "restore-two", "restore-restart",
}

// chosen returns the scenarios that the flags and the form of the tests ask for.
func chosen(t *testing.T) (scenarios []Scenario) {
	switch *scenarioFlag {
	case "all":
		return Scenarios()
	case "":
		most := testenv.Pick(Seconds, Minutes)
		return slices.DeleteFunc(Scenarios(), func(s Scenario) bool {
			return s.Effort > most || (!testenv.Full() && slices.Contains(onlyInFull, s.Name))
		})
	}
	for name := range strings.SplitSeq(*scenarioFlag, ",") {
		scenarios = append(scenarios, *named(t, name))
	}
	return scenarios
}

func reportFault(t *testing.T, s *Scenario, o *Outcome) {
	t.Helper()
	t.Fatalf("FAULT in %s after %d steps: %s\n%s\nReplay, and add -packets to see those:\n"+
		"go test ./engine/internal/simulation/search -run Replay -scenario %s -steps '%s'",
		s.Name, o.Length, o.Fault, o.Trace, s.Name, o.Steps)
}

// TestSearch searches each scenario to its end. .ci/evidence reads its output.
func TestSearch(t *testing.T) {
	t.Logf("there are %d scenarios", len(Scenarios()))
	if *scenarioFlag == "" && !testenv.Long() {
		// Small searches have little memory, and fill it often. Large ones need gigabytes as it is.
		usual := debug.SetGCPercent(400)
		t.Cleanup(func() { debug.SetGCPercent(usual) })
	}
	for _, s := range chosen(t) {
		t.Run(s.Name, func(t *testing.T) {
			t.Parallel()
			result := s.Search()
			if result.Fault != nil {
				reportFault(t, &s, result.Fault)
			}
			bounds := s.Bounds()
			if result.Stopped {
				bounds += fmt.Sprintf("; only runs of up to %d steps", result.Depth)
			}
			if result.Stopped && s.Effort < Hour {
				t.Errorf("the search is too large for its set: %s", bounds)
			}
			limited := 0
			for _, count := range result.Limits {
				limited += count
			}
			t.Logf("searched %s | %s | %s | %d states, %d of single nodes, depth %d, %d excused, %d need an operator, %d unconfirmed",
				s.Name, s.Cluster(), bounds, result.States, result.NodeStates, result.Depth, result.Excused, limited, result.Unconfirmed)
			for _, reason := range slices.Sorted(maps.Keys(result.Limits)) {
				t.Logf("limit: %s: %d", reason, result.Limits[reason])
			}
		})
	}
}

// TestReplay takes the steps of a trace that TestSearch has printed.
func TestReplay(t *testing.T) {
	if *scenarioFlag == "" {
		t.Skip("only with -scenario and -steps")
	}
	s, detail := named(t, *scenarioFlag), WithoutPackets
	if *packetsFlag {
		detail = WithPackets
	}
	outcome, err := s.Replay(*stepsFlag, detail)
	if err != nil {
		t.Fatal(err)
	}
	if outcome.Fault != "" {
		reportFault(t, s, &outcome)
	}
	t.Logf("no fault:\n%s", outcome.Trace)
}
