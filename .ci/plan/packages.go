package main

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// modulePath is the path of the main module. Nested modules continue it with their folders.
const modulePath = "github.com/millrace/millrace"

// pkg is what the plan needs to know about a folder of Go files. It counts the files of all
// platforms and build tags.
type pkg struct {
	imports, testImports []string // folders of this repository
	hasTests             bool
	hasLongForm          bool
	hasPlantedBugs       bool
	embeds               bool
	fuzzers              []string
	rootTests            []string // the tests behind the build tag root
	uses                 uses     // among the test files
	reach                reach    // of the test files
}

// tree has the packages and the module files of the repository.
type tree struct {
	packages map[string]*pkg // by folder
	modules  []string        // the module files of nested modules
}

var (
	fuzzTarget  = regexp.MustCompile(`(?m)^func (Fuzz\w*)\(`)
	testName    = regexp.MustCompile(`(?m)^func (Test\w*)\(t `)
	longForm    = regexp.MustCompile(`testenv\.(Long|Pick|OnlyLong)\b`)
	fullForm    = regexp.MustCompile(`testenv\.(Full|Sample)[(\[]`)
	rootTag     = regexp.MustCompile(`(?m)^//go:build root$`)
	embedding   = regexp.MustCompile(`(?m)^\s*//go:embed\s`)
	plantedFile = regexp.MustCompile(`(?m)^--- file (.+)$`)
)

// readTree parses the imports itself. go list would download the dependencies of every nested
// module.
func (r repository) readTree() (*tree, error) {
	root := os.DirFS(string(r))
	t := &tree{packages: map[string]*pkg{}}
	err := fs.WalkDir(root, ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || file == ".":
			return err
		case entry.IsDir() && (strings.HasPrefix(entry.Name(), ".") || entry.Name() == "testdata" || file == "bin"):
			return fs.SkipDir
		case path.Ext(file) == ".mod" && path.Dir(file) != ".":
			t.modules = append(t.modules, file)
		case path.Ext(file) == ".go":
			text, err := fs.ReadFile(root, file)
			if err != nil {
				return err
			}
			return t.add(file, string(text))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return t, t.markPlanted(root)
}

// markPlanted marks the packages that a planted bug changes.
func (t *tree) markPlanted(root fs.FS) error {
	for _, folder := range expand(plantedFolders...) {
		bugs, err := fs.Glob(root, folder+"*.txt")
		if err != nil {
			return err
		}
		for _, bug := range bugs {
			text, err := fs.ReadFile(root, bug)
			if err != nil {
				return err
			}
			for _, file := range namesIn(string(text), plantedFile) {
				// If the package is gone, TestPlantedApply says so.
				if p := t.packages[path.Dir(file)]; p != nil {
					p.hasPlantedBugs = true
				}
			}
		}
	}
	return nil
}

func (t *tree) add(file, text string) error {
	mode := parser.ImportsOnly
	if isTest(file) {
		mode = parser.SkipObjectResolution
	}
	parsed, err := parser.ParseFile(token.NewFileSet(), file, text, mode)
	if err != nil {
		return err
	}
	var imports []string
	for _, spec := range parsed.Imports {
		name, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
		if folder, own := strings.CutPrefix(name, modulePath+"/"); own {
			imports = append(imports, folder)
		}
	}
	p := t.packages[path.Dir(file)]
	if p == nil {
		p = &pkg{uses: uses{}}
		t.packages[path.Dir(file)] = p
	}
	if !isTest(file) {
		if slices.Contains(imports, "internal/testenv") && fullForm.MatchString(text) {
			return fmt.Errorf("%s asks for the full form of the tests; do that in a test file, where the plan can find the tests that differ", file)
		}
		p.imports = append(p.imports, imports...)
		p.embeds = p.embeds || embedding.MatchString(text)
		return nil
	}
	p.testImports = append(p.testImports, imports...)
	p.hasTests = true
	p.uses.add(parsed)
	p.reach.add(parsed)
	p.hasLongForm = p.hasLongForm || longForm.MatchString(text)
	p.fuzzers = append(p.fuzzers, namesIn(text, fuzzTarget)...)
	if rootTag.MatchString(text) {
		p.rootTests = append(p.rootTests, namesIn(text, testName)...)
	}
	return nil
}

func isTest(file string) bool { return strings.HasSuffix(file, "_test.go") }

func namesIn(text string, pattern *regexp.Regexp) (names []string) {
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		names = append(names, match[1])
	}
	return names
}

// watch reports whether a change of a file matters to a check.
type watch func(file string) bool

// filesOf watches the Go files and the test data of a package.
func filesOf(folder string) watch {
	return func(file string) bool {
		return (path.Dir(file) == folder && path.Ext(file) == ".go") || strings.HasPrefix(file, folder+"/testdata/")
	}
}

// sourceOf watches the Go files of a package, except its tests.
func sourceOf(folder string) watch {
	return func(file string) bool {
		return path.Dir(file) == folder && path.Ext(file) == ".go" && !isTest(file)
	}
}

// importsOf watches go.mod, and the code that some packages and their tests import, directly or
// not.
func (t *tree) importsOf(folders ...string) watch {
	imported := t.imported(folders, "")
	return func(file string) bool {
		return file == "go.mod" || (path.Ext(file) == ".go" && !isTest(file) && imported[path.Dir(file)])
	}
}

// imported returns the packages that some packages and their tests import, directly or not. It
// doesn't follow imports of the package unused.
func (t *tree) imported(folders []string, unused string) map[string]bool {
	imported := map[string]bool{}
	var visit func(folders []string)
	visit = func(folders []string) {
		for _, folder := range folders {
			if p := t.packages[folder]; p != nil && !imported[folder] && folder != unused {
				imported[folder] = true
				visit(p.imports)
			}
		}
	}
	for _, folder := range folders {
		if p := t.packages[folder]; p != nil {
			visit(p.imports)
			visit(p.testImports)
		}
	}
	return imported
}

// packagesBelow lists the package in a folder, and those below it.
func (t *tree) packagesBelow(folder string) []string {
	all := slices.Sorted(maps.Keys(t.packages))
	return slices.DeleteFunc(all, func(p string) bool { return !isBelow(p+"/", folder) })
}

func anyOf(watches ...watch) watch {
	return func(file string) bool {
		for _, w := range watches {
			if w(file) {
				return true
			}
		}
		return false
	}
}

// below watches the files that begin with one of the patterns, except documentation. A pattern may
// have one list of alternatives in braces, as in a shell.
func below(patterns ...string) watch {
	var watches []watch
	for _, prefix := range expand(patterns...) {
		watches = append(watches, func(file string) bool { return strings.HasPrefix(file, prefix) && path.Ext(file) != ".md" })
	}
	return anyOf(watches...)
}

func expand(patterns ...string) (paths []string) {
	for _, pattern := range patterns {
		before, rest, _ := strings.Cut(pattern, "{")
		alternatives, after, _ := strings.Cut(rest, "}")
		for alternative := range strings.SplitSeq(alternatives, ",") {
			paths = append(paths, before+alternative+after)
		}
	}
	return paths
}
