package lint

import (
	"go/ast"
	"go/build"
	"go/importer"
	"go/types"
	"os/exec"
	"path"
	"strings"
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
	if build.Default.GOROOT == "" { // unknown in a test built with -trimpath
		goroot, err := exec.Command("go", "env", "GOROOT").Output()
		if err == nil {
			build.Default.GOROOT = strings.TrimSpace(string(goroot))
		}
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	return &moduleImporter{tree: t, std: importer.Default(), done: map[string]*types.Package{}, info: info}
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
	if !strings.Contains(strings.Split(p, "/")[0], ".") {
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
