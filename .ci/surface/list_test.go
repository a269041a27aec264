package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

func listOf(t *testing.T, source string) []string {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "p.go", "package p;"+source, 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := new(types.Config).Check("p", files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return newLister(pkg).list(pkg)
}

func TestOnlyBreaksLoseALine(t *testing.T) {
	for _, c := range []struct {
		before, after string
		breaks        bool
	}{
		{"type T struct{ A int }; func F(t T)", "type t struct{ A, B int }; type T = t; func F(x t)", false},
		{"type T int; func (*T) M() {}", "type T int; func (T) M() {}", false},
		{"type T int; func (T) M() {}", "type T int; func (*T) M() {}", true},
		{"type T struct{ A int }", "type t struct{ B int }; type T = t", true},
		{"type T struct{ A int }", "type T struct{ A int; b []int }", true},
		{"type I interface{ A() }", "type I interface{ A(); B() }", true},
		{"func F([]int)", "func F(...int)", true},
		{"const C = 1", "const C = 2", true},
	} {
		after := listOf(t, c.after)
		lost := slices.DeleteFunc(listOf(t, c.before), func(line string) bool { return slices.Contains(after, line) })
		if breaks := len(lost) > 0; breaks != c.breaks {
			t.Errorf("from %q to %q, these lines are lost: %q", c.before, c.after, lost)
		}
	}
}
