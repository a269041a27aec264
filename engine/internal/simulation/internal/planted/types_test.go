package planted

import (
	"flag"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var compileFlag = flag.String("compile", "",
	"type-check the planted bugs in these `folders`, separated by commas, or in all")

// TestPlantedCompile checks the bugs of the simulator and of the search.
func TestPlantedCompile(t *testing.T) {
	if *compileFlag == "" {
		t.Skip("it takes long: -compile all, or some folders")
	}
	const root = "../../../../.."
	bugs := slices.Concat(
		Load(t, root, "../../testdata/planted"),
		Load(t, root, "../../search/testdata/planted"))
	folders := strings.Split(*compileFlag, ",")
	isChosen := func(e Edit) bool {
		return *compileFlag == "all" || slices.Contains(folders, path.Dir(e.File))
	}
	checker := NewTypeChecker(root)
	count := 0
	for _, b := range bugs {
		if !slices.ContainsFunc(b.Edits, isChosen) {
			continue
		}
		count++
		if err := checker.Check(&b); err != nil {
			t.Error(err)
		}
	}
	if count == 0 {
		t.Errorf("-compile %s: want folders that have planted bugs, such as pipeline", *compileFlag)
	}
	t.Logf("checked %d of %d planted bugs", count, len(bugs))
}

// layers is a module in which top imports low both directly and through middle.
var layers = map[string]string{
	"go.mod":           "module layers\ngo 1.22\n",
	"low/low.go":       "package low\ntype T struct{ A int }\n",
	"middle/middle.go": "package middle\nimport \"layers/low\"\nfunc New() low.T { return low.T{} }\n",
	"other/other.go":   "package other\nconst One = 1\n",
	"top/user.go":      "package top\nvar _ = get\n",
	"top/never.go":     "//go:build never\n\npackage top\n",
	"top/top.go": "package top\nimport (\"layers/low\"; \"layers/middle\")\n" +
		"func get() int { var t low.T = middle.New(); return t.A }\n",
}

func TestTypeCheckerNamesTheBugsThatDoNotCompile(t *testing.T) {
	if _, err := exec.LookPath("go"); err != nil {
		t.Skipf("no go command to build with: %v", err)
	}
	root := t.TempDir()
	for name, text := range layers {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	inTop := func(old, becomes string) Edit { return Edit{"top/top.go", old, becomes} }
	checker := NewTypeChecker(root)
	for _, c := range []struct {
		name  string
		edits []Edit
		want  string // in the error
	}{
		{"sound", []Edit{inTop("t.A", "t.A + 1")}, ""},
		{"two packages", []Edit{inTop("t.A", "t.B"), {"low/low.go", "A int", "A, B int"}}, ""},
		{"renamed field", []Edit{inTop("t.A", "t.B")}, "t.B undefined"},
		{"unused variable", []Edit{inTop("t.A", "0")}, "not used"},
		{"syntax", []Edit{inTop("t.A", "t.(")}, "expected"},
		{"another file", []Edit{inTop("get", "fetch")}, "undefined: get"},
		{"new import", []Edit{inTop("import (", `import ("layers/other"; `), inTop("t.A", "t.A + other.One")}, ""},
		{"old text is gone", []Edit{inTop("t.C", "0")}, "occurs 0 times"},
		{"file is gone", []Edit{{"top/gone.go", "a", "b"}}, "gone.go"},
		{"file is not built", []Edit{{"top/never.go", "top", "top;"}}, "not part of this build"},
	} {
		err := checker.Check(&Bug{Name: c.name, Edits: c.edits, root: root})
		switch {
		case c.want == "" && err != nil:
			t.Errorf("%v, want no error", err)
		case c.want == "":
		case err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), c.name):
			t.Errorf("%s: got %v, want an error with that name and %q", c.name, err, c.want)
		}
	}
}
