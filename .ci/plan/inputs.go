package main

import (
	"go/ast"
	"go/token"
	"path"
	"slices"
	"strconv"
	"strings"
)

// inputsOf matches the files on which the result of a check depends. A watch may be narrow, since
// it only chooses. This must be complete, and may match more.
func (t *tree) inputsOf(c check) watch {
	inputs := []watch{isSharedInput}
	if c.tests == nil {
		inputs = append(inputs, t.isCode)
	}
	unused := ""
	if c.opensNoNode {
		unused = "engine"
		inputs = append(inputs, below(engineTerms...))
	}
	for _, folder := range c.tests {
		inputs = append(inputs, t.inputsOfTests(folder, unused))
	}
	return anyOf(inputs...)
}

// engineTerms has the files that define the engine's errors, outcomes and roles.
var engineTerms = []string{"codec/contract/", "engine/{errors,event}.go"}

// isSharedInput matches the module files, and the files of .ci that choose and run the checks.
func isSharedInput(file string) bool {
	if slices.Contains([]string{".mod", ".sum", ".work"}, path.Ext(file)) || isBelow(file, "vendor") {
		return true
	}
	inScripts := slices.Contains([]string{".ci", ".ci/lib", ".ci/plan"}, path.Dir(file))
	return inScripts && path.Ext(file) != ".md" && !isTest(file)
}

// inputsOfTests matches the files that the tests of a package build or read. It doesn't follow
// imports of the package unused.
func (t *tree) inputsOfTests(folder, unused string) watch {
	p := t.packages[folder]
	if p == nil {
		return t.isCode
	}
	imported := t.imported([]string{folder}, unused)
	return func(file string) bool {
		if !t.isCode(file) {
			return p.reach.namesPage(file)
		}
		if p.reach.anyCode || isBelow(file, folder) {
			return true
		}
		return (imported[path.Dir(file)] && !isTest(file)) || imported[t.embedderOf(file)]
	}
}

// isCode matches all files but the pages of documentation.
func (t *tree) isCode(file string) bool {
	return path.Ext(file) != ".md" || strings.Contains("/"+file, "/testdata/") || t.embedderOf(file) != ""
}

// embedderOf returns the nearest package above a file that embeds files, or "" if there is none.
func (t *tree) embedderOf(file string) string {
	for folder := file; folder != "."; {
		folder = path.Dir(folder)
		if p := t.packages[folder]; p != nil && p.embeds {
			return folder
		}
	}
	return ""
}

func isBelow(file, folder string) bool { return folder == "." || strings.HasPrefix(file, folder+"/") }

// reach says which files a package's tests may read besides its own code and its imports. It goes
// by the strings in the test files, so that no list needs to be kept up to date.
type reach struct {
	// anyCode is set if the tests run the go command, or name a path outside their folder that is
	// not a page.
	anyCode bool
	// pages has a pattern for the file name of each page that the tests name.
	pages []string
}

func (r *reach) add(file *ast.File) {
	for node := range ast.Preorder(file) {
		literal, ok := node.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING {
			continue
		}
		text, _ := strconv.Unquote(literal.Value) // the parser has checked it
		switch {
		case path.Ext(text) == ".md":
			// The test may put the rest of the name in front.
			r.pages = append(r.pages, "*"+path.Base(text))
		case text == "go", text == "..", strings.HasPrefix(text, "../"):
			r.anyCode = true
		}
	}
}

func (r *reach) namesPage(file string) bool {
	return slices.ContainsFunc(r.pages, func(pattern string) bool {
		matches, _ := path.Match(pattern, path.Base(file)) // a malformed pattern names no page
		return matches
	})
}
