package planted

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// TypeChecker finds the bugs that no longer compile. It checks the changed packages from their
// source and takes the others from the compiler's export data, so no bug needs a build of its own.
//
// It doesn't check tests, nor the packages that merely import a changed one.
type TypeChecker struct {
	root     string
	packages map[string]*listedPackage // by import path
	folders  map[string]*listedPackage // by folder, relative to root
	fset     *token.FileSet
	exported types.Importer
	// parsed has the syntax of the unchanged files, which all bugs share.
	parsed map[string]*ast.File
}

// listedPackage is a package as go list describes it.
type listedPackage struct {
	ImportPath, Dir, Export string
	GoFiles, Deps           []string
}

// NewTypeChecker returns a checker for bugs in the module at root, or in a module nested in it.
func NewTypeChecker(root string) *TypeChecker {
	c := &TypeChecker{
		root:     root,
		packages: map[string]*listedPackage{},
		folders:  map[string]*listedPackage{},
		fset:     token.NewFileSet(),
		parsed:   map[string]*ast.File{},
	}
	c.exported = importer.ForCompiler(c.fset, "gc", func(name string) (io.ReadCloser, error) {
		return os.Open(c.packages[name].Export)
	})
	return c
}

// Check returns an error if the bug does not apply or does not compile.
func (c *TypeChecker) Check(b *Bug) error {
	texts, err := b.Apply()
	if err != nil {
		return err
	}
	v := &variant{TypeChecker: c, texts: map[string]string{}, checked: map[string]*types.Package{}}
	for file, text := range texts {
		p, err := c.packageIn(path.Dir(file))
		if err != nil {
			return fmt.Errorf("planted bug %s: %w", b.Name, err)
		}
		if !slices.Contains(p.GoFiles, path.Base(file)) {
			return fmt.Errorf("planted bug %s: %s is not part of this build", b.Name, file)
		}
		v.texts[filepath.Join(p.Dir, path.Base(file))] = text
		v.changed = append(v.changed, p.ImportPath)
	}
	for _, name := range v.changed {
		if _, err := v.Import(name); err != nil {
			return fmt.Errorf("planted bug %s does not compile: %w", b.Name, err)
		}
	}
	return nil
}

// packageIn returns the package in a folder, and has its export data and that of its imports built.
func (c *TypeChecker) packageIn(folder string) (*listedPackage, error) {
	if c.folders[folder] == nil {
		p, err := c.list(filepath.Join(c.root, folder), ".")
		if err != nil {
			return nil, err
		}
		c.folders[folder] = p
	}
	return c.folders[folder], nil
}

// list records a package and everything that it imports, and returns the package.
func (c *TypeChecker) list(dir, name string) (last *listedPackage, err error) {
	const fields = "-json=ImportPath,Dir,Export,GoFiles,Deps"
	command := exec.Command("go", "list", "-C", dir, "-export", "-deps", fields, name)
	var complaint strings.Builder
	command.Stderr = &complaint
	out, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("%v: %w\n%s", command, err, &complaint)
	}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		last = new(listedPackage)
		if err := decoder.Decode(last); err != nil {
			return nil, err
		}
		c.packages[last.ImportPath] = last
	}
	return last, nil // -deps lists a package after its imports
}

// variant is the code with one bug. It is the importer of its own packages.
type variant struct {
	*TypeChecker
	texts   map[string]string // the changed files, by absolute path
	changed []string          // their import paths
	checked map[string]*types.Package
	// importing is the folder of the package whose imports are being resolved.
	importing string
}

func (v *variant) isChanged(name string) bool { return slices.Contains(v.changed, name) }

// Import implements [types.Importer].
func (v *variant) Import(name string) (*types.Package, error) {
	if v.checked[name] != nil {
		return v.checked[name], nil
	}
	if v.packages[name] == nil { // only the bug imports it
		if _, err := v.list(v.importing, name); err != nil {
			return nil, err
		}
	}
	// A package between two changed ones needs its source too. Its export data would bring in a
	// second, unchanged copy of the lower one's types.
	p := v.packages[name]
	if !v.isChanged(name) && !slices.ContainsFunc(p.Deps, v.isChanged) {
		return v.exported.Import(name)
	}
	files, err := v.filesOf(p)
	if err != nil {
		return nil, err
	}
	defer func(outer string) { v.importing = outer }(v.importing)
	v.importing = p.Dir
	var faults []error
	config := types.Config{Importer: v, Error: func(err error) { faults = append(faults, err) }}
	checked, err := config.Check(name, v.fset, files, nil)
	if err != nil {
		return nil, errors.Join(faults...)
	}
	v.checked[name] = checked
	return checked, nil
}

// filesOf returns the syntax of a package with the bug.
func (v *variant) filesOf(p *listedPackage) (files []*ast.File, err error) {
	for _, name := range p.GoFiles {
		name = filepath.Join(p.Dir, name)
		file := v.parsed[name]
		if text, changed := v.texts[name]; changed {
			file, err = parser.ParseFile(v.fset, name, text, parser.SkipObjectResolution)
		} else if file == nil {
			file, err = parser.ParseFile(v.fset, name, nil, parser.SkipObjectResolution)
			v.parsed[name] = file
		}
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}
