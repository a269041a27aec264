package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

func TestRatiosAreThoseWithinRounds(t *testing.T) {
	d := &data{Sets: map[string]map[string]series{"s": {
		"a": {rate: {100, 400, absent, 30, 1234}},
		"b": {rate: {50, 100, 7, 10}},
	}}}
	if got, want := d.spread("s", "a", "b", rate), "3.00 (2.00 to 4.00)"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if got := d.count("s", "a"); got != "250" || d.missing != nil {
		t.Errorf("median %s, %v; want 250", got, d.missing)
	}
}

func TestFillKeepsTheText(t *testing.T) {
	d := &data{Sets: map[string]map[string]series{"service": {}}}
	for i, own := range []string{label(millrace, false), label(millrace, true), label("dragonboat-tan", false), label("etcd", false)} {
		d.Sets["service"][own] = series{rate: {float64(1 + i)}}
	}
	d.Sets[busyService] = d.Sets["service"]
	got, err := fill("before\n<!-- figures: service -->\nold\n<!-- end -->\nafter\n", d)
	if err != nil || !strings.HasPrefix(got, "before\n") || !strings.HasSuffix(got, "<!-- end -->\nafter\n") ||
		strings.Contains(got, "old") || !strings.Contains(got, "relative to etcd/raft | 0.25 (") {
		t.Errorf("%v:\n%s", err, got)
	}
	awake := setNamed("group-peers").keptAwake()
	d.Methods = map[string]method{"group-peers": awake.method(origin{})}
	for _, name := range []string{"group-peers", "unknown"} {
		if _, err := fill("<!-- figures: "+name+" -->\n<!-- end -->\n", d); err == nil {
			t.Errorf("table %s was made without figures", name)
		}
	}
}

func TestDisturbedRoundsAreRepeatedOrMarked(t *testing.T) {
	s, d := &set{name: "s", rounds: 6}, &data{Sets: map[string]map[string]series{}}
	d.add("s", map[string]series{
		"a": {rate: {1, 1, 1, 1, 8, 8}, disturbed: {1, 1, 1, 1}},
		"b": {rate: {4, 4, 4, 4, 4, 4}},
	})
	if count, ratio := d.count("s", "a"), d.ratios("s", "a", "b", rate).format(twoDecimals); d.finished(s) || count != "1†" || ratio != "0.25†" || d.count("s", "b") != "4" {
		t.Errorf("with two quiet rounds: finished is %v, and the figures are %s and %s", d.finished(s), count, ratio)
	}
	d.add("s", map[string]series{
		"a": {rate: {8, 8, 8, 8, 1, 1}, disturbed: {absent, absent, absent, absent, 1, 1}},
		"b": {rate: {4, 4, 4, 4, 4, 4}},
	})
	if count, ratio := d.count("s", "a"), d.ratios("s", "a", "b", rate).format(twoDecimals); !d.finished(s) || count != "8" || ratio != "2.00" {
		t.Errorf("with six quiet rounds: finished is %v, and the figures are %s and %s", d.finished(s), count, ratio)
	}
}

func TestRoundsWhoseSimulationMissedAreDisturbed(t *testing.T) {
	for times, quiet := range map[[2]float64]bool{{510, 990}: true, {100, 990}: false, {510, 1300}: false} {
		all := map[string]series{}
		record(all, "a", 1, &result.Result{Key: result.Key{Delay: 500e3, SyncTime: 1e6}, RelayRoundTrip: times[0], SimulatedSync: times[1]})
		if all["a"].isQuiet(0) != quiet {
			t.Errorf("round trip and sync of %v µs: want quiet %v", times, quiet)
		}
	}
}

func TestSetsKeepTheirMethodUntilTheyAreMeasuredAgain(t *testing.T) {
	d := newData()
	d.Methods["on-disk"] = method{origin: origin{"c0ffee", platform{"old machine", "go1"}}, Commands: []string{"old command"}, Remark: "An old driver."}
	d.Methods["in-flight"] = setNamed("in-flight").method(origin{"decade", platform{"new machine", "go2"}})
	d.Sets["on-disk"] = map[string]series{}
	for _, target := range []string{millrace, pebble, dragonboatState, hashicorpState} {
		d.Sets["on-disk"][label(target, 1)], d.Sets["on-disk"][label(target, 16)] = series{rate: {1}}, series{rate: {4}}
	}
	for _, c := range [][2]string{
		{"method", "| `old command` | c0ffee | 2 |"}, {"method", "Machine 2 is virtual: old machine"}, {"method", "--rounds 8` | decade | 1 |"},
		{"on-disk", "state in pebble | 1 |"}, {"on-disk", "An old driver."}, {"on-disk", "Measured on old machine."}, {"legend", "Measured on new machine, at commit decade,"},
		{"on-disk", "Commit c0ffee."},
		{"compression", "Not measured yet: `go run ./.ci/figures compression`"},
	} {
		if text := d.render(c[0]); !strings.Contains(text, c[1]) || d.missing != nil {
			t.Errorf("table %s lacks %q; %v\n%s", c[0], c[1], d.missing, text)
		}
	}
	old := d.Methods["on-disk"]
	d.Methods["on-disk"] = method{origin: d.Methods["in-flight"].origin, Commands: old.Commands}
	if text := d.render("on-disk"); strings.Contains(text, "Commit") || strings.Contains(text, "Measured on") {
		t.Errorf("a table repeats the legend:\n%s", text)
	}
	delete(d.Sets["on-disk"], label(pebble, 1)) // as if the old command had not measured it
	if text := d.render("on-disk"); !strings.Contains(text, "Not measured yet: `go run ./.ci/figures on-disk`") || d.missing != nil {
		t.Errorf("a table that needs the new command: %v\n%s", d.missing, text)
	}
}

// TestRepetitionsAreBounded has sets that take ten minutes and stay disturbed, and one that fails.
func TestRepetitionsAreBounded(t *testing.T) {
	for want, o := range map[string]options{
		"reads! group-peers! memory!":                           {attempts: 1},
		"reads! group-peers! memory! reads memory reads memory": {attempts: 3},
		"reads! group-peers! memory! reads":                     {attempts: 3, within: 45 * time.Minute},
		"reads! group-peers!":                                   {attempts: 3, within: 15 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			chosen, _ := choose([]string{"reads", "group-peers", "memory"}, 0)
			d, broken, calls := newData(), errors.New("broken"), []string{}
			err := d.measureAll(chosen, origin{}, o, func(s *set, anew bool) error {
				time.Sleep(10 * time.Minute)
				calls = append(calls, s.name+map[bool]string{true: "!"}[anew])
				if s.name == "group-peers" {
					return broken
				}
				d.Methods[s.name] = s.method(origin{})
				return nil
			})
			if got := strings.Join(calls, " "); got != want || !errors.Is(err, broken) {
				t.Errorf("%+v: measured %q, want %q; %v", o, got, want, err)
			}
		})
	}
}

func TestChooseKeepsTheOrderAndBoundsTheRounds(t *testing.T) {
	chosen, err := choose([]string{"settings", "on-disk", "readme", "million"}, 7)
	var got []string
	for _, s := range chosen {
		got = append(got, fmt.Sprint(s.name, " ", s.rounds))
	}
	if want := []string{"settings 6", "on-disk 7", "million 6", "in-flight 7", "busy-service 7", "slow-syncs 7", "independent-writes 6", "libraries 7", "sustained 1", "ledger-faults 1"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v, want %q", got, err, want)
	}
	if _, err := choose([]string{"service", "nothing"}, 0); err == nil || !strings.Contains(err.Error(), `"nothing"`) {
		t.Errorf("an unknown set: %v", err)
	}
}

func TestCollapsedRoundsAreCountedWithoutTheirFigures(t *testing.T) {
	valid := &result.Result{PutPerS: 500}
	collapsed := &result.Result{PutPerS: 7, Invalid: "behind", Overload: &result.Overload{}, Generator: &result.Generator{Behind: true}}
	for want, rounds := range map[string][]*result.Result{
		"500":                                  {valid, valid},
		"collapsed in 1 of 2 rounds, else 500": {valid, collapsed},
		"collapsed in 2 of 2 rounds":           {collapsed, collapsed},
	} {
		d := &data{Sets: map[string]map[string]series{"s": {}}}
		for i, r := range rounds {
			record(d.Sets["s"], "a", i+1, r)
		}
		if got := d.answered("s", "a"); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
