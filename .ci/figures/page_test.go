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
