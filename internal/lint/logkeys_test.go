package lint

import (
	"fmt"
	"go/ast"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// keysBehind is the number of arguments before the keys and values in calls that log.
var keysBehind = map[string]int{"With": 0, "Debug": 1, "Info": 1, "Warn": 1, "Error": 1, "LogCall": 2, "Log": 3, "report": 3}

// loggedKeys returns the log keys in a syntax node: in a call that logs, in a []any, or in values
// appended to a variable named args.
func loggedKeys(n ast.Node) (keys []string) {
	var pairs []ast.Expr
	switch n := n.(type) {
	case *ast.CallExpr:
		switch f := n.Fun.(type) {
		case *ast.SelectorExpr:
			if skip, logs := keysBehind[f.Sel.Name]; logs && len(n.Args) > skip {
				pairs = n.Args[skip:]
			}
		case *ast.Ident:
			if f.Name == "append" {
				if to, ok := n.Args[0].(*ast.Ident); ok && to.Name == "args" {
					pairs = n.Args[1:]
				}
			}
		}
	case *ast.CompositeLit:
		if list, ok := n.Type.(*ast.ArrayType); ok && list.Len == nil {
			if of, ok := list.Elt.(*ast.Ident); ok && of.Name == "any" {
				pairs = n.Elts
			}
		}
	}
	for i := 0; i < len(pairs); i += 2 {
		if lit, ok := pairs[i].(*ast.BasicLit); ok && lit.Kind == token.STRING {
			key, _ := strconv.Unquote(lit.Value) // valid, since the parser accepted it
			keys = append(keys, key)
		}
	}
	return keys
}

// listedKeys finds an item of the list of keys in a comment.
var listedKeys = regexp.MustCompile(`(?m)^//   - ([a-z_, ]+): `)

// checkLogKeys: the folders log with exactly the keys listed in the comment, so that the same thing
// has the same key everywhere.
func checkLogKeys(t *tree, comment string, folders ...string) []string {
	var problems []string
	known, used := map[string]bool{}, map[string]bool{}
	for _, item := range listedKeys.FindAllStringSubmatch(comment, -1) {
		for key := range strings.SplitSeq(item[1], ", ") {
			known[key] = true
		}
	}
	t.code(func(s source, n ast.Node) {
		if !s.below(folders...) || s.below("engine/storagetest") {
			return
		}
		for _, key := range loggedKeys(n) {
			used[key] = true
			if !known[key] {
				problems = append(problems, fmt.Sprintf("%s: logs with the key %q; use one from engine/logging.go, or add it there", t.at(n), key))
			}
		}
	})
	for key := range known {
		if !used[key] {
			problems = append(problems, fmt.Sprintf("engine/logging.go: nothing is logged with the key %q; remove it", key))
		}
	}
	return problems
}

func TestSelfLogKeys(t *testing.T) {
	const comment = "//   - peer, leader: which node\n"
	calls := func(calls string) map[string]string {
		return map[string]string{"x/a.go": "package x\nfunc f() {\n" + calls + "\n}\n"}
	}
	const both = `log.Info("words", "peer", 1, "leader", 2);`
	runSelfTests(t, func(h *tree) []string { return checkLogKeys(h, comment, "x") },
		selfTest{"listed", calls(both), nil},
		selfTest{"not listed", calls(both + `log.Log(ctx, level, "words", "by", 1)`), []string{`key "by"`}},
		selfTest{"in a list", calls(both + `args := []any{"peer", 1}; args = append(args, "other", 2)`), []string{`key "other"`}},
		selfTest{"not used", calls(`log.Info("words", "peer", 1)`), []string{`key "leader"`}},
	)
}
