package millrace

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// goNames indexes the repository's Go code by name. It ignores which package a type is in, which
// is precise enough to notice a name that was changed or never existed.
type goNames struct {
	used    map[string]bool     // identifiers outside tests, functions of tests, and alerts
	tests   map[string]bool     // directory.TestName, with the last element of the directory
	members map[string][]string // of a package or type: its declarations, fields and methods
	types   map[string][]string // of a name: the types whose members may follow it
}

// alertName matches the name of a Prometheus alert, which looks like a Go name in a page.
var alertName = regexp.MustCompile(`alert: (\w+)`)

var indexNames = sync.OnceValues(func() (*goNames, error) {
	n := &goNames{map[string]bool{}, map[string]bool{}, map[string][]string{}, map[string][]string{}}
	return n, filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (strings.HasPrefix(d.Name(), ".") || slices.Contains(notOurs, d.Name())):
			return fs.SkipDir
		case strings.HasSuffix(path, ".yml") || strings.HasSuffix(path, ".yaml"):
			text, err := os.ReadFile(path)
			for _, m := range alertName.FindAllSubmatch(text, -1) {
				n.used[string(m[1])] = true
			}
			return err
		case d.IsDir() || !strings.HasSuffix(path, ".go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		if !strings.HasSuffix(path, "_test.go") {
			n.add(file)
			return nil
		}
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil {
				n.used[f.Name.Name] = true
				n.tests[filepath.Base(filepath.Dir(path))+"."+f.Name.Name] = true
			}
		}
		return nil
	})
})

func repositoryNames(t *testing.T) *goNames {
	t.Helper()
	n, err := indexNames()
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// typeName returns the name of a type without its package, or "" if it has none.
func typeName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.StarExpr:
		return typeName(e.X)
	case *ast.ArrayType:
		return typeName(e.Elt)
	case *ast.IndexExpr:
		return typeName(e.X)
	case *ast.FuncType:
		if e.Results.NumFields() > 0 {
			return typeName(e.Results.List[0].Type)
		}
	}
	return ""
}

func (n *goNames) declare(owner, name string, of ast.Expr) {
	n.members[owner] = append(n.members[owner], name)
	if t := typeName(of); t != "" {
		n.types[name] = append(n.types[name], t)
	}
}

func (n *goNames) addFields(owner string, fields *ast.FieldList) {
	for _, f := range fields.List {
		for _, name := range f.Names {
			n.declare(owner, name.Name, f.Type)
		}
		if len(f.Names) == 0 {
			n.declare(owner, typeName(f.Type), nil)
			n.types[owner] = append(n.types[owner], typeName(f.Type))
		}
	}
}

func (n *goNames) add(file *ast.File) {
	pkg := file.Name.Name
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.Ident:
			n.used[node.Name] = true
		case *ast.FuncDecl:
			owner := pkg
			if node.Recv != nil {
				owner = typeName(node.Recv.List[0].Type)
			}
			n.declare(owner, node.Name.Name, node.Type)
		case *ast.ValueSpec:
			for _, name := range node.Names {
				n.declare(pkg, name.Name, nil)
			}
		case *ast.TypeSpec:
			n.declare(pkg, node.Name.Name, node.Type)
			switch t := node.Type.(type) {
			case *ast.StructType:
				n.addFields(node.Name.Name, t.Fields)
			case *ast.InterfaceType:
				n.addFields(node.Name.Name, t.Methods)
			}
		}
		return true
	})
}

// has reports whether member may follow owner and a dot. It follows up to depth aliases, embedded
// types and types of fields.
func (n *goNames) has(owner, member string, depth int) bool {
	if slices.Contains(n.members[owner], member) {
		return true
	}
	return depth > 0 && slices.ContainsFunc(n.types[owner], func(t string) bool { return n.has(t, member, depth-1) })
}

// exists reports whether the code has a name such as Open, engine.Open or Config.Snapshot.Bytes.
func (n *goNames) exists(name string) bool {
	if n.tests[name] {
		return true
	}
	parts := strings.Split(strings.ReplaceAll(name, "()", ""), ".")
	if !token.IsExported(parts[0]) && n.members[parts[0]] == nil {
		return true // a variable, or a package of another module
	}
	for i := 1; i < len(parts); i++ {
		if !n.has(parts[i-1], parts[i], 3) {
			return false
		}
	}
	return n.used[parts[0]]
}

var (
	codeSpan = regexp.MustCompile("`([^`\n]+)`")
	// goName matches an exported name, which may be qualified. Words in capitals are not Go names.
	goName = regexp.MustCompile(`^\*?((?:[a-z]\w*\.)?[A-Z]+[a-z]\w*(?:\(\))?(?:\.[A-Z]\w*(?:\(\))?)*)$`)
	// otherLibrary matches the header of a table column that lists the names of another library.
	otherLibrary = regexp.MustCompile(`^ *(hashicorp/raft|dragonboat|etcd/raft|if the FSM) *$`)
)

// foreignNames are names in the manual's prose that belong to other software.
var foreignNames = []string{
	"Options.InitialMmapSize",             // bbolt
	"IStateMachine", "Quiesce", "RawNode", // dragonboat, etcd/raft
	"StoreLogs",                           // hashicorp/raft
	"ReadWritePaths", "RequiresMountsFor", // systemd
}

// unknownNames returns the Go names in a page that the code does not have.
func (n *goNames) unknownNames(page string) (unknown []string) {
	var header []string
	for line := range strings.Lines(codeBlock.ReplaceAllString(page, "")) {
		cells := strings.Split(line, "|")
		if !strings.HasPrefix(line, "|") {
			header = nil
		} else if header == nil {
			header = cells
		}
		for i, cell := range cells {
			if i < len(header) && otherLibrary.MatchString(header[i]) {
				continue
			}
			for _, span := range codeSpan.FindAllStringSubmatch(cell, -1) {
				if m := goName.FindStringSubmatch(span[1]); m != nil && !n.exists(m[1]) && !slices.Contains(foreignNames, m[1]) {
					unknown = append(unknown, m[1])
				}
			}
		}
	}
	return unknown
}

// TestNamesInPages: the Go names in the README and in docs/ exist in the code.
func TestNamesInPages(t *testing.T) {
	t.Parallel()
	n := repositoryNames(t)
	for _, file := range pages(t) {
		if file != "README.md" && !strings.HasPrefix(file, "docs/") {
			continue
		}
		if unknown := n.unknownNames(readText(t, file)); len(unknown) > 0 {
			t.Errorf("%s: the code has no %q; correct them, or add those of other software to foreignNames", file, unknown)
		}
	}
}

// TestUnknownNames shows that the check can fail.
func TestUnknownNames(t *testing.T) {
	t.Parallel()
	const page = "`Open` `Opne` `engine.Open` `engine.Propose` `Config.Keep.Bytes` `Config.Propose` `Trigger().Purge` `SIGHUP`\n" +
		"| dragonboat | Millrace |\n|---|---|\n| `TheirCall` | `OurCall` |\n"
	want := []string{"Opne", "engine.Propose", "Config.Propose", "OurCall"}
	if got := repositoryNames(t).unknownNames(page); !slices.Equal(got, want) {
		t.Errorf("unknown names are %q, want %q", got, want)
	}
}

// testsComment matches the comment that names the tests of a claim, each after the last element of
// its directory: <!--wal.TestGroupCommit,writes.TestSingleNode-->.
var testsComment = regexp.MustCompile(`<!--(\w+\.Test[\w.,]+)-->`)

// TestClaimsNameTheirTests: each feature in docs/evidence.md names tests that show it, and the
// tests that any page names in this way exist.
func TestClaimsNameTheirTests(t *testing.T) {
	t.Parallel()
	n := repositoryNames(t)
	for _, file := range pages(t) {
		for _, m := range testsComment.FindAllStringSubmatch(readText(t, file), -1) {
			for test := range strings.SplitSeq(m[1], ",") {
				if !n.tests[test] {
					t.Errorf("%s: there is no %s; name another test that shows the claim, or drop the claim", file, test)
				}
			}
		}
	}
	_, features, _ := strings.Cut(readText(t, "docs/evidence.md"), "\n## Features\n")
	features, _, _ = strings.Cut(features, "\n## ")
	claims := 0
	for line := range strings.Lines(features) {
		if !strings.HasPrefix(line, "| ") || strings.HasPrefix(line, "| feature |") {
			continue
		}
		claims++
		if !testsComment.MatchString(line) {
			t.Errorf("docs/evidence.md: this row needs a comment <!--directory.TestName-->: %s", line)
		}
	}
	if claims < 20 {
		t.Errorf("found only %d features; the pattern no longer matches them", claims)
	}
}

// TestArchitectureNamesRealCode also covers tests and unexported methods, which other pages don't
// name.
func TestArchitectureNamesRealCode(t *testing.T) {
	t.Parallel()
	n := repositoryNames(t)
	names := regexp.MustCompile("`((\\w+)\\.(\\w+))`").FindAllStringSubmatch(readText(t, "docs/architecture.md"), -1)
	if len(names) < 20 {
		t.Errorf("found only %d names; the pattern no longer matches them", len(names))
	}
	for _, m := range names {
		if !n.tests[m[1]] && !n.has(m[2], m[3], 3) {
			t.Errorf("docs/architecture.md names %s, which the code does not have", m[1])
		}
	}
}
