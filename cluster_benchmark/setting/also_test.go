package setting

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

const withAlso = `also:
  rate: 500
  attempts: 3
  duration: 20s
rate: [500, 9k]
deadline: 1s
`

// scenariosOf describes the rate, attempts and measured time of each scenario.
func scenariosOf(t *testing.T, p *Plan) string {
	t.Helper()
	all, err := p.Scenarios()
	if err != nil {
		t.Fatal(err)
	}
	var words []string
	for _, s := range all {
		s.Target = Millrace
		words = append(words, fmt.Sprint(s.Rate, " ", s.Attempts, " ", p.Only(s).Duration))
	}
	return strings.Join(words, ", ")
}

func TestAlsoAddsScenarios(t *testing.T) {
	p, err := ParseProfile("own.yaml", "own", []byte(withAlso))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ flag, value, want string }{
		{"rate", "700", "700 1 10s, 700 3 20s"},
		{"duration", "1s", "500 1 1s, 9000 1 1s, 500 3 1s"},
		{"attempts", "2", "500 2 10s, 9000 2 10s"}, // the added one is no longer different
		{"rounds", "2", "500 1 10s, 9000 1 10s, 500 3 20s"},
	} {
		changed := p
		if err := rule(t, c.flag).SetText(&changed, c.value); err != nil {
			t.Fatal(err)
		}
		if got := scenariosOf(t, &changed); got != c.want {
			t.Errorf("--%s %s: %s, want %s", c.flag, c.value, got, c.want)
		}
	}
}

func TestOverloadSettingsAreChecked(t *testing.T) {
	const timed = "deadline: 1s\nrate: 1000\n"
	for profile, want := range map[string]string{
		"also: 3":                       ":1: 3, want a mapping",
		"also:\n  nodes: 5":             `:2: key "nodes" under also, want one of clients`,
		"also:\n  rate: fast":           ":2: rate: fast, want",
		timed + "also:\n  batch: 2":     `:4: batch "2": want 1 beside deadline 1s`,
		"attempts: 3":                   "want a deadline beside it",
		timed + "inflight: 2":           "each write has its own goroutine",
		timed + "batch: 2":              "each write has its own call",
		timed + "payload: 8":            "want at least 16",
		"deadline: 10s\nrate: 1M":       "want at most 25000 beside deadline 10s",
		timed + "payload: 16MiB":        "want at most 64 beside",
		timed + "processes: true":       "want 0s beside processes",
		"capacity: 10\nprocesses: true": "want 0 beside processes",
		"event: stall\nprocesses: true": "want another beside processes",
		"event: stall\nduration: 5s":    "want at least 6s",
	} {
		_, err := ParseProfile("own.yaml", "own", []byte(profile))
		if !errors.As(err, new(*FileError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", profile, err, want)
		}
	}
}

// TestOnlyKeepsTheDefaultsOfOverload: versus passes the settings that differ as flags, which older
// builds don't have.
func TestOnlyKeepsTheDefaultsOfOverload(t *testing.T) {
	p := Defaults()
	all, _ := p.Scenarios()
	one := p.Only(all[0])
	for _, name := range []string{"capacity", "deadline", "attempts"} {
		if r := rule(t, name); r.Text(&one) != r.Text(&p) {
			t.Errorf("%s is %s, want %s", name, r.Text(&one), r.Text(&p))
		}
	}
}
