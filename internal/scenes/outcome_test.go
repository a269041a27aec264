package scenes

import (
	"cmp"
	"slices"
	"strings"
	"testing"
)

func TestProblems(t *testing.T) {
	const none = -1 // the base has no such outcome
	const broken, changed, stale = "breaks the promise", "changes what programs", "remove it"
	for name, c := range map[string]struct {
		kind                 kind
		base, value, promise int64
		from                 []version
		against              version // default: 0.9
		want                 []string
	}{
		"same count":              {kind: exact, base: 2, value: 2, promise: 2},
		"lower count":             {kind: exact, base: 3, value: 2, promise: 2, want: []string{changed}},
		"count below its promise": {kind: exact, base: 1, value: 1, promise: 2, want: []string{broken}},
		"fewer mistakes":          {kind: mistake, base: 7},
		"new mistake":             {kind: mistake, value: 1, want: []string{broken, changed}},
		"fault of both":           {kind: mistake, base: 7, value: 7, want: []string{broken}},
		"three times the wait":    {kind: wait, base: 100, value: 300, promise: 1000},
		"longer wait":             {kind: wait, base: 100, value: 301, promise: 1000, want: []string{changed}},
		"short wait after none":   {kind: wait, value: 150, promise: 1000},
		"a few more failures":     {kind: failures, base: 1, value: 6, promise: 10},
		"more failures":           {kind: failures, base: 1, value: 7, promise: 10, want: []string{changed}},
		"a little larger":         {kind: size, base: 100, value: 150, promise: 300},
		"larger":                  {kind: size, base: 100, value: 151, promise: 300, want: []string{changed}},
		"no base":                 {kind: wait, base: none, value: 2000, promise: 1000, want: []string{broken}},

		"declared":               {kind: exact, base: 3, value: 2, promise: 2, from: []version{v09}},
		"declared another value": {kind: exact, base: 3, value: 1, promise: 2, from: []version{v09}, want: []string{broken}},
		"declared and released":  {kind: exact, base: 2, value: 2, promise: 2, from: []version{v09}, want: []string{stale}},
		"declared, other base":   {kind: exact, base: 3, value: 2, promise: 2, from: []version{v06}, want: []string{changed}},
		"declared, other commit": {kind: exact, base: 3, value: 2, promise: 2, from: []version{v06}, against: "main"},
		"other commit":           {kind: exact, base: 3, value: 2, promise: 2, against: "main", want: []string{changed}},
	} {
		base := map[version]int64{cmp.Or(c.against, v09): c.base}
		if c.base == none {
			base = nil
		}
		got := outcome{Kind: c.kind, Value: c.value, Promise: c.promise, From: c.from}.problems(base)
		if !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
