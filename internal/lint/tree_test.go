package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// source is one Go file of the tree.
type source struct {
	path string // slash-separated, from the root
	text string
	file *ast.File
}

func (s source) folder() string { return path.Dir(s.path) }
func (s source) test() bool     { return strings.HasSuffix(s.path, "_test.go") }

// below reports whether the file is in one of the folders, at any depth.
func (s source) below(folders ...string) bool {
	// Some rules ask for each node of a file, so this must not allocate.
	return slices.ContainsFunc(folders, func(f string) bool {
		rest, hasPrefix := strings.CutPrefix(s.path, f)
		return hasPrefix && strings.HasPrefix(rest, "/")
	})
}

// tree holds all parsed Go files of the module.
type tree struct {
	fset     *token.FileSet
	files    []source
	importer *moduleImporter // made by the first call of typeOf
}

// loadTree parses all Go files of fsys. Like the Go tool, it skips testdata and folders that begin
// with a dot or underscore.
func loadTree(fsys fs.FS) (*tree, error) {
	t := &tree{fset: token.NewFileSet()}
	err := fs.WalkDir(fsys, ".", func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name := d.Name(); d.IsDir() && p != "." && (name[0] == '.' || name[0] == '_' || name == "testdata") {
			return fs.SkipDir
		}
		if d.IsDir() || path.Ext(p) != ".go" {
			return nil
		}
		data, err := fs.ReadFile(fsys, p)
		if err != nil {
			return err
		}
		f, err := parser.ParseFile(t.fset, p, data, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		t.files = append(t.files, source{path: p, text: string(data), file: f})
		return nil
	})
	return t, err
}

// at returns "path:line" of a node.
func (t *tree) at(n ast.Node) string {
	p := t.fset.Position(n.Pos())
	return fmt.Sprintf("%s:%d", p.Filename, p.Line)
}

// code visits every node of every file except tests.
func (t *tree) code(visit func(s source, n ast.Node)) {
	for _, s := range t.files {
		if !s.test() {
			ast.Inspect(s.file, func(n ast.Node) bool { visit(s, n); return true })
		}
	}
}

var fileNames = regexp.MustCompile(`(\.\./)*[A-Za-z0-9_/]*[a-z0-9_]+\.go\b`)

// checkFileNames: comments name only existing files.
func checkFileNames(t *tree) []string {
	var problems []string
	paths := map[string]bool{}
	for _, s := range t.files {
		paths[s.path] = true
	}
	for _, s := range t.files {
		if ast.IsGenerated(s.file) {
			continue // its comments are not ours to correct
		}
		for _, c := range s.file.Comments {
			for _, name := range fileNames.FindAllString(c.Text(), -1) {
				if !paths[path.Join(s.folder(), name)] && !paths[name] {
					problems = append(problems, fmt.Sprintf("%s: names %s, which does not exist; correct the name", t.at(c), name))
				}
			}
		}
	}
	return problems
}
