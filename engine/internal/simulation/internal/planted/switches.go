package planted

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// bugVariable is the environment variable that switches on one bug of a shared build.
const bugVariable = "MILLRACE_PLANTED"

// switchFile is added to each package that has a switch.
const switchFile = `package %s

import "os"

var plantedBug = os.Getenv(%q)
`

// source is a parsed Go file.
type source struct {
	text string
	file *ast.File
}

func parse(t *testing.T, name, text string) source {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return source{text, file}
}

func (s source) offset(at token.Pos) int { return int(at - s.file.FileStart) }

func (s source) between(from, to token.Pos) string { return s.text[s.offset(from):s.offset(to)] }

func (s source) textOf(n ast.Node) string { return s.between(n.Pos(), n.End()) }

// bugSwitch is a statement at the start of a function. If its bug is on, it runs that bug's
// version of the function and returns.
type bugSwitch struct {
	file      string
	offset    int
	statement string
}

// switches returns a switch for each function that the bug changes. It returns none if the bug
// changes anything but the bodies of functions, such as a type or the imports.
func (b *Bug) switches(t *testing.T) []bugSwitch {
	t.Helper()
	var switches []bugSwitch
	for name, text := range b.ChangedFiles(t) {
		sound, faulty := parse(t, name, read(t, b.root, name)), parse(t, name, text)
		if len(sound.file.Decls) != len(faulty.file.Decls) {
			return nil
		}
		for i, declaration := range sound.file.Decls {
			if sound.textOf(declaration) == faulty.textOf(faulty.file.Decls[i]) {
				continue
			}
			before, _ := declaration.(*ast.FuncDecl)
			after, _ := faulty.file.Decls[i].(*ast.FuncDecl)
			if before == nil || after == nil || sound.textOf(before.Type) != faulty.textOf(after.Type) {
				return nil
			}
			// recover works only if the deferred function calls it directly.
			if strings.Contains(faulty.textOf(after), "recover()") {
				return nil
			}
			statement := fmt.Sprintf("if plantedBug == %q { %s };", b.Name, faulty.callAndReturn(after))
			switches = append(switches, bugSwitch{name, sound.offset(before.Body.Lbrace) + 1, statement})
		}
	}
	return switches
}

// callAndReturn returns statements that run a function's body as a function literal. A plain block
// would not do: there, := would shadow the parameters and results that it assigns in the body.
func (s source) callAndReturn(f *ast.FuncDecl) string {
	// The parameters are copied and not passed, since the name of one may hide the type of another.
	var copies strings.Builder
	for _, field := range f.Type.Params.List {
		for _, name := range field.Names {
			if name.Name != "_" {
				fmt.Fprintf(&copies, "%[1]s := %[1]s; _ = %[1]s;", name.Name)
			}
		}
	}
	results, statements := s.between(f.Type.Params.End(), f.Body.Lbrace), s.between(f.Body.Lbrace+1, f.Body.Rbrace)
	call := fmt.Sprintf("func()%s{ %s%s }()", results, &copies, statements)
	if f.Type.Results == nil {
		return call + "; return"
	}
	return "return " + call
}

// withSwitches returns the texts of the files that the switches change or need.
func withSwitches(t *testing.T, root string, switches []bugSwitch) map[string]string {
	t.Helper()
	// Inserting from the end keeps the other offsets valid.
	slices.SortStableFunc(switches, func(a, b bugSwitch) int { return b.offset - a.offset })
	texts := map[string]string{}
	for _, s := range switches {
		text, changed := texts[s.file]
		if !changed {
			text = read(t, root, s.file)
		}
		texts[s.file] = text[:s.offset] + s.statement + text[s.offset:]
	}
	for name, text := range maps.Clone(texts) {
		packageName := parse(t, name, text).file.Name.Name
		texts[path.Join(path.Dir(name), "planted_switch.go")] = fmt.Sprintf(switchFile, packageName, bugVariable)
	}
	return texts
}
