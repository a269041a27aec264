package planted

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const sample = `package sample

const first = 1

type list[T any] struct{ items []T }

func (l *list[T]) add(_ bool, items ...T) { l.items = append(l.items, items...) }

func total(list list[int]) (sum int) {
	sum, factor := 0, 1
	for _, item := range list.items {
		sum += factor * item
	}
	return
}
`

const sampleTest = `package sample

import "testing"

func TestTotal(t *testing.T) {
	var l list[int]
	l.add(true, first, 2, 4)
	if sum := total(l); sum != 7 {
		t.Fatalf("the sum is %d.", sum)
	}
}
`

func TestEachBugActsAlone(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{"go.mod": "module sample\ngo 1.22\n", "sample.go": sample, "sample_test.go": sampleTest} {
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	doubles, drops := Edit{"sample.go", "0, 1", "0, 2"}, Edit{"sample.go", "items...)", "items[1:]...)"}
	cases := []struct {
		name     string
		edits    []Edit
		switched bool
		sum      string
	}{
		{"named result", []Edit{doubles}, true, "14"},
		{"same function", []Edit{{"sample.go", "+=", "-="}}, true, "-7"},
		{"generic method", []Edit{drops}, true, "6"},
		{"two functions", []Edit{doubles, drops}, true, "12"},
		{"function and constant", []Edit{doubles, {"sample.go", "first = 1", "first = 3"}}, false, "18"},
	}
	var bugs []Bug
	for _, c := range cases {
		bugs = append(bugs, Bug{Name: c.name, Edits: c.edits, root: root})
	}
	tests := Build(t, root, bugs)
	for _, c := range cases {
		if got := tests.separate[c.name] == ""; got != c.switched {
			t.Errorf("%s: in the shared build: %v, want %v", c.name, got, c.switched)
		}
		if out, _ := tests.Run(c.name); !strings.Contains(string(out), "the sum is "+c.sum+".") {
			t.Errorf("%s: got %q, want a sum of %s", c.name, out, c.sum)
		}
	}
}
