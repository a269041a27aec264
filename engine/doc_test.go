package engine

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const modulePrefix = "github.com/millrace/millrace/"

// parseDir returns the files of the package in a directory, and its names as doc links spell them:
// Name, Type.Method. Names of fields are false, since go doc doesn't link them.
func parseDir(t *testing.T, dir string) (fset *token.FileSet, files []*ast.File, names map[string]bool) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(paths) == 0 {
		t.Fatal(dir, len(paths), err)
	}
	fset, names = token.NewFileSet(), map[string]bool{}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
		for _, d := range f.Decls {
			switch d := d.(type) {
			case *ast.FuncDecl:
				name := d.Name.Name
				if d.Recv != nil {
					of := d.Recv.List[0].Type
					if p, ok := of.(*ast.StarExpr); ok {
						of = p.X
					}
					if g, ok := of.(*ast.IndexExpr); ok {
						of = g.X
					}
					name = of.(*ast.Ident).Name + "." + name
				}
				names[name] = true
			case *ast.GenDecl:
				for _, s := range d.Specs {
					switch s := s.(type) {
					case *ast.ValueSpec:
						for _, n := range s.Names {
							names[n.Name] = true
						}
					case *ast.TypeSpec:
						names[s.Name.Name] = true
						maps.Copy(names, members(s))
					}
				}
			}
		}
	}
	return fset, files, names
}

// members returns the fields of a struct, and the methods of an interface.
func members(s *ast.TypeSpec) map[string]bool {
	var list *ast.FieldList
	names, methods := map[string]bool{}, false
	switch t := s.Type.(type) {
	case *ast.StructType:
		list = t.Fields
	case *ast.InterfaceType:
		list, methods = t.Methods, true
	default:
		return nil
	}
	for _, f := range list.List {
		for _, n := range f.Names {
			names[s.Name.Name+"."+n.Name] = methods
		}
	}
	return names
}

// docLink matches the links that package go/doc/comment knows.
var docLink = regexp.MustCompile(`(?:^|[\s(])\[\*?([A-Za-z]\w*(?:\.\w+){0,2})\]`)

// TestDocLinks: every link in a comment of this package or of the contract names something that
// exists.
func TestDocLinks(t *testing.T) {
	t.Parallel()
	checkDocLinks(t, ".")
	checkDocLinks(t, "../codec/contract")
}

func checkDocLinks(t *testing.T, dir string) {
	fset, files, own := parseDir(t, dir)
	known, imports := map[string]map[string]bool{}, map[string]string{}
	for _, f := range files {
		for _, i := range f.Imports {
			path := strings.Trim(i.Path.Value, `"`)
			imports[filepath.Base(path)] = path
		}
	}
	for _, f := range files {
		for _, group := range f.Comments {
			for _, c := range group.List {
				if strings.HasPrefix(c.Text, "//\t") {
					continue
				}
				for _, m := range docLink.FindAllStringSubmatch(strings.TrimPrefix(c.Text, "//"), -1) {
					name, names := m[1], own
					if imports[name] != "" {
						continue // a link to a package
					}
					if pkg, rest, qualified := strings.Cut(name, "."); qualified {
						if path := imports[pkg]; path != "" {
							local, ours := strings.CutPrefix(path, modulePrefix)
							if !ours {
								continue
							}
							if known[path] == nil {
								_, _, known[path] = parseDir(t, filepath.Join("..", local))
							}
							name, names = rest, known[path]
						}
					}
					if linked, exists := names[name]; !exists {
						t.Errorf("%v: [%s] is not the name of anything", fset.Position(c.Pos()), m[1])
					} else if !linked {
						t.Errorf("%v: [%s] is a field, want a link to its type alone: [Type].Field", fset.Position(c.Pos()), m[1])
					}
				}
			}
		}
	}
}
