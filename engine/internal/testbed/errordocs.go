package testbed

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strings"
	"testing"
)

// DocumentedError is an error as the godoc of package engine describes it.
type DocumentedError struct {
	// Name includes the package, unless that is engine.
	Name string
	// Class and Outcome are spelled as their String methods spell them.
	Class, Outcome string
	// Advice is the paragraph "What to do" of its comment in engine/errors.go, or "".
	Advice string
}

var (
	errorList = regexp.MustCompile(`^Errors \(([a-z ]+)\): (.*)`)
	docLink   = regexp.MustCompile(`\[([\w.]+)\]`)
)

// DocumentedErrors returns the errors that the constants of engine.Class list in their comments, in
// paragraphs such as "Errors (not done): [ErrBusy]". The test must be in a folder of engine/tests.
func DocumentedErrors(t testing.TB) (all []DocumentedError) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../../errors.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	advice := map[string]string{}
	for _, comment := range file.Comments {
		// A doc comment begins with the name that it documents.
		name, _, _ := strings.Cut(comment.Text(), " ")
		class, isClass := strings.CutPrefix(strings.TrimSuffix(name, ":"), "Class")
		for _, paragraph := range paragraphs(comment) {
			if text, found := strings.CutPrefix(paragraph, "What to do: "); found {
				advice[name] = text
			}
			if list := errorList.FindStringSubmatch(paragraph); list != nil && isClass {
				for _, link := range docLink.FindAllStringSubmatch(list[2], -1) {
					all = append(all, DocumentedError{Name: link[1], Class: strings.ToLower(class), Outcome: list[1]})
				}
			}
		}
	}
	if len(all) == 0 {
		t.Fatal("the classes list no errors; the pattern no longer matches them")
	}
	for i, e := range all {
		all[i].Advice = advice[e.Name]
	}
	return all
}

// paragraphs returns each paragraph of a comment as one line.
func paragraphs(comment *ast.CommentGroup) (all []string) {
	for paragraph := range strings.SplitSeq(comment.Text(), "\n\n") {
		all = append(all, strings.Join(strings.Fields(paragraph), " "))
	}
	return all
}
