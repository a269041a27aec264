package lint

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"sync"
)

// typeOf returns the type of an expression in a file. It uses the sources of this module, the
// compiler's export data for the standard library, and empty packages for other imports.
func (t *tree) typeOf(s source, e ast.Expr) types.Type {
	if t.importer == nil {
		t.importer = newModuleImporter(t)
	}
	t.importer.check(s.folder())
	return t.importer.info.Types[e].Type
}

func newModuleImporter(t *tree) *moduleImporter {
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	return &moduleImporter{tree: t, std: standardImporter(t), done: map[string]*types.Package{}, info: info}
}

// standardImporter provides the standard packages that the tree imports. It runs the go command
// once for all of them, where [importer.Default] would run it for each.
func standardImporter(t *tree) types.Importer {
	exportFiles := sync.OnceValues(func() ([]byte, error) {
		args := []string{"list", "-e", "-export", "-f", "{{.ImportPath}}\t{{.Export}}"}
		return exec.Command("go", append(args, standardImports(t)...)...).Output()
	})
	return importer.ForCompiler(t.fset, "gc", func(p string) (io.ReadCloser, error) {
		list, err := exportFiles()
		if err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		for line := range strings.Lines(string(list)) {
			if file, ok := strings.CutPrefix(line, p+"\t"); ok {
				return os.Open(strings.TrimSpace(file))
			}
		}
		return nil, fmt.Errorf("go list did not name %s", p)
	})
}

// standardImports returns the standard packages that files other than tests import.
func standardImports(t *tree) []string {
	paths := map[string]bool{}
	for _, s := range t.files {
		for _, spec := range s.file.Imports {
			if p := strings.Trim(spec.Path.Value, `"`); isStandard(p) && !s.test() {
				paths[p] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(paths))
}

func isStandard(importPath string) bool {
	first, _, _ := strings.Cut(importPath, "/")
	return !strings.Contains(first, ".")
}

// moduleImporter provides packages to the type checker.
type moduleImporter struct {
	tree *tree
	std  types.Importer
	done map[string]*types.Package
	info *types.Info // of all folders that were checked
}

func (m *moduleImporter) Import(p string) (*types.Package, error) {
	if folder, ok := inside(p); ok {
		return m.check(folder), nil
	}
	if pkg := m.done[p]; pkg != nil {
		return pkg, nil
	}
	if isStandard(p) {
		return m.std.Import(p)
	}
	pkg := types.NewPackage(p, path.Base(p))
	pkg.MarkComplete()
	m.done[p] = pkg
	return pkg, nil
}

// check type-checks a folder. It ignores errors, which come from the empty packages.
func (m *moduleImporter) check(folder string) *types.Package {
	if pkg := m.done[folder]; pkg != nil {
		return pkg
	}
	var files []*ast.File
	for _, s := range m.tree.files {
		if s.folder() == folder && !s.test() {
			files = append(files, s.file)
		}
	}
	config := types.Config{Importer: m, Error: func(error) {}}
	pkg, _ := config.Check(modulePath+"/"+folder, m.tree.fset, files, m.info)
	m.done[folder] = pkg
	return pkg
}
