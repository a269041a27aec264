package lint

import (
	"slices"
	"strings"
)

// layer is the part of the module to which some rules apply: whole subtrees, with exceptions.
type layer struct {
	name     string            // the variable that holds the layer, for messages
	subtrees []string          // folders from the root; "." is the whole module
	except   map[string]string // subtrees or single files, each with the reason
}

// within reports whether a file is the given path or lies below it.
func within(file, path string) bool {
	return path == "." || file == path || strings.HasPrefix(file, path+"/")
}

// exception returns the entry of except that covers a file, or "".
func (l layer) exception(file string) string {
	for path := range l.except {
		if within(file, path) {
			return path
		}
	}
	return ""
}

// check applies the rules to each file of the layer, tests aside. It also reports exceptions that
// break none of the rules.
func (l layer) check(t *tree, rules ...func(*tree, source) []string) []string {
	var problems []string
	needed := map[string]bool{}
	for _, s := range t.files {
		covered := slices.ContainsFunc(l.subtrees, func(subtree string) bool { return within(s.path, subtree) })
		if s.test() || !covered {
			continue
		}
		exception := l.exception(s.path)
		for _, rule := range rules {
			if exception == "" {
				problems = append(problems, rule(t, s)...)
			} else if !needed[exception] {
				needed[exception] = len(rule(t, s)) > 0
			}
		}
	}
	return append(problems, unused(l.except, needed, l.name+".except", "follows the rules")...)
}
