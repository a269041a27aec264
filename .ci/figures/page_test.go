package main

import (
	"strings"
	"testing"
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
	d := &data{Sets: map[string]map[string]series{"processes": {}}}
	for _, n := range clients {
		d.Sets["processes"][label(true, n)], d.Sets["processes"][label(false, n)] = series{rate: {1}}, series{rate: {4}}
	}
	got, err := fill("before\n<!-- figures: processes -->\nold\n<!-- end -->\nafter\n", d)
	if err != nil || !strings.HasPrefix(got, "before\n") || !strings.HasSuffix(got, "<!-- end -->\nafter\n") ||
		strings.Contains(got, "old") || !strings.Contains(got, "| write/s | 0.25 (") {
		t.Errorf("%v:\n%s", err, got)
	}
	for _, name := range []string{"groups", "unknown"} {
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
	if count, ratio := d.count("s", "a"), d.ratio("s", "a", "b", rate); d.finished(s) || count != "1†" || ratio != "0.25†" || d.count("s", "b") != "4" {
		t.Errorf("with two quiet rounds: finished is %v, and the figures are %s and %s", d.finished(s), count, ratio)
	}
	d.add("s", map[string]series{
		"a": {rate: {8, 8, 8, 8, 1, 1}, disturbed: {absent, absent, absent, absent, 1, 1}},
		"b": {rate: {4, 4, 4, 4, 4, 4}},
	})
	if count, ratio := d.count("s", "a"), d.ratio("s", "a", "b", rate); !d.finished(s) || count != "8" || ratio != "2.00" {
		t.Errorf("with six quiet rounds: finished is %v, and the figures are %s and %s", d.finished(s), count, ratio)
	}
}
