package main

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// measured returns a measurement of one row, in which rate and p99 have the same values.
func measured(name string, targets map[string][]float64) *measurement {
	m := &measurement{Rounds: len(targets[setting.Millrace]), Rows: map[string]map[string]*series{name: {}}}
	for target, values := range targets {
		m.Rows[name][target] = &series{Values: map[figure][]float64{rate: values, p99: values}}
	}
	return m
}

func TestCellsHaveRatiosWithinRounds(t *testing.T) {
	for _, c := range []struct {
		name         string
		figure       figure
		ours, theirs []float64
		want         string
	}{
		{"all rounds count", rate, []float64{10, 40, 90, 160, 250, 6000}, []float64{10, 20, 30, 40, 50, 60}, "3.5 (2.0–5.0)"},
		{"a lower rate is a loss", rate, []float64{64}, []float64{100}, "**0.64** (0.64–0.64)"},
		{"a lower p99 is a win", p99, []float64{64}, []float64{100}, "0.64 (0.64–0.64)"},
		{"a lower median can lose most rounds", p99, []float64{11, 22, 12}, []float64{10, 20, 30}, "**1.1** (0.75–1.1)"},
		{"a tie is no loss", rate, []float64{998}, []float64{1000}, "1.0 (1.0–1.0)"},
		{"missing rounds show", rate, []float64{0, 20, 20}, []float64{10, 10, 0}, "2.0 (2.0–2.0; 1 of 3 rounds)"},
		{"a missing library shows", rate, []float64{1}, nil, notMeasured},
	} {
		m := measured("load", map[string][]float64{setting.Millrace: c.ours, "etcd": c.theirs})
		if got := against("etcd")(m, row{name: "load", figure: c.figure}); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestTwoDigits(t *testing.T) {
	for v, want := range map[float64]string{0.001: "0.0010", 0.0996: "0.10", 0.644: "0.64", 0.996: "1.0", 9.96: "10", 134: "130"} {
		if got := twoDigits(v); got != want {
			t.Errorf("%v is %s, want %s", v, got, want)
		}
	}
}

func TestHeadlineFollowsTheFigures(t *testing.T) {
	const before, after = "It commits <!-- figures: headline -->", "<!-- end --> writes.\n"
	for rate, want := range map[float64]string{2_600_000: "over a million", 912_345: "about 912,000"} {
		d := data{million: measured(smallBatches.name, map[string][]float64{setting.Millrace: {rate}})}
		if got, err := d.fill(before + "old" + after); err != nil || got != before+want+after {
			t.Errorf("the page is %q, %v; want %q in it", got, err, want)
		}
	}
	if _, err := (data{}).fill("<!-- figures: unknown -->\n<!-- end -->\n"); err == nil {
		t.Error("an unknown block was accepted")
	}
}

func TestRecordKeepsRoundsInPlaceAndRefusesUnsafeRuns(t *testing.T) {
	results := []result.Result{
		{Row: "load", Round: 1, PutPerS: 5, Invalid: "the generator fell behind"},
		{Row: "load", Round: 2, PutPerS: 7},
	}
	m := &measurement{Rounds: 2}
	if err := m.record(results); err != nil {
		t.Fatal(err)
	}
	if got := m.values("load", "", rate); len(got) != 2 || got[0] != 0 || got[1] != 7 {
		t.Errorf("the rates are %v, want 0 and 7", got)
	}
	results[1].Safety = &result.Safety{Reasons: []string{"a write was lost"}}
	if err := m.record(results); err == nil || !strings.Contains(err.Error(), "a write was lost") {
		t.Errorf("an unsafe run gave %v", err)
	}
}
