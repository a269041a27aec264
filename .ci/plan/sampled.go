package main

import (
	"go/ast"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// samplers are the functions whose results differ between the default and the full form of the
// tests.
var samplers = []string{"testenv.Full", "testenv.OnlyFull", "testenv.Sample"}

// runnable matches the names of the functions that go test runs.
var runnable = regexp.MustCompile(`^(Test|Fuzz|Example)`)

// uses maps each name to the top-level declarations of a package's test files that mention it.
// Methods are written ".name". Names are not resolved, so a test may be chosen without need.
type uses map[string][]string

func (u uses) add(file *ast.File) {
	for _, declaration := range file.Decls {
		switch d := declaration.(type) {
		case *ast.FuncDecl:
			name := d.Name.Name
			if d.Recv != nil {
				name = "." + name
			}
			u.addMentions(name, d)
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				if value, ok := spec.(*ast.ValueSpec); ok {
					for _, name := range value.Names {
						u.addMentions(name.Name, value)
					}
				}
			}
		}
	}
}

func (u uses) addMentions(user string, code ast.Node) {
	ast.Inspect(code, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.Ident:
			u[n.Name] = append(u[n.Name], user)
		case *ast.SelectorExpr:
			name := "." + n.Sel.Name
			if left, ok := n.X.(*ast.Ident); ok && left.Name == "testenv" {
				name = left.Name + name
			}
			u[name] = append(u[name], user)
			u.addMentions(user, n.X)
			return false
		}
		return true
	})
}

// sampledTests returns a pattern for the tests that reach a sampler, directly or through other
// declarations. It is empty if the package uses none.
func (u uses) sampledTests() string {
	reached := map[string]bool{}
	var visit func(names []string)
	visit = func(names []string) {
		for _, name := range names {
			for _, user := range u[name] {
				if !reached[user] {
					reached[user] = true
					visit([]string{user})
				}
			}
		}
	}
	visit(samplers)
	if len(reached) == 0 {
		return ""
	}
	tests := slices.DeleteFunc(slices.Sorted(maps.Keys(reached)), func(name string) bool { return !runnable.MatchString(name) })
	if len(tests) == 0 || reached["TestMain"] || reached["init"] {
		return "." // any test may differ
	}
	return "^(" + strings.Join(tests, "|") + ")$"
}
