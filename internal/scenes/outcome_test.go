package scenes

import (
	"slices"
	"strings"
	"testing"
)

func TestProblems(t *testing.T) {
	const broken, changed = "breaks the promise", "changes what programs"
	for name, c := range map[string]struct {
		kind                 kind
		base, value, promise int64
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
	} {
		got := outcome{Kind: c.kind, Value: c.value, Promise: c.promise}.problems(c.base)
		if !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
