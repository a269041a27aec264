package planted

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Edit replaces a text in a file, whose path is relative to the module's root.
type Edit struct{ File, Old, New string }

// Bug is a planted bug.
type Bug struct {
	Name, What string
	Edits      []Edit
	// Test is the test that finds the bug, in the folder Package. Both are empty if the simulator does.
	Package, Test string
	root          string
}

// Load returns the bugs in a folder, ordered by name. root is the module's directory.
func Load(t *testing.T, root, folder string) []Bug {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(folder, "*.txt"))
	if err != nil || len(names) == 0 {
		t.Fatalf("%d planted bugs, %v", len(names), err)
	}
	var bugs []Bug
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		parts := strings.Split(string(text), "--- file ")
		what, finder, named := strings.Cut(parts[0], "--- found by ")
		b := Bug{
			Name: strings.TrimSuffix(filepath.Base(name), ".txt"),
			What: strings.TrimSpace(strings.TrimPrefix(what, "# ")),
			root: root,
		}
		b.Package, b.Test, _ = strings.Cut(strings.TrimSpace(finder), " ")
		if named && b.Test == "" {
			t.Fatalf("%s: found by %q, want a folder and a test", name, finder)
		}
		for _, part := range parts[1:] {
			file, change, _ := strings.Cut(part, "\n")
			old, becomes, ok := strings.Cut(change, "\n--- becomes\n")
			if !ok {
				t.Fatalf("%s: no line %q", name, "--- becomes")
			}
			b.Edits = append(b.Edits, Edit{file, old, strings.TrimSuffix(becomes, "\n")})
		}
		bugs = append(bugs, b)
	}
	return bugs
}

// Plant applies the bug to the texts of files, which it reads if necessary. If an old text does not
// occur exactly once, it returns false and changes nothing.
func (b *Bug) Plant(t *testing.T, texts map[string]string) bool {
	t.Helper()
	changed := maps.Clone(texts)
	for _, e := range b.Edits {
		if changed[e.File] == "" {
			text, err := os.ReadFile(filepath.Join(b.root, e.File))
			if err != nil {
				t.Fatal(err)
			}
			changed[e.File] = string(text)
		}
		if strings.Count(changed[e.File], e.Old) != 1 {
			return false
		}
		changed[e.File] = strings.Replace(changed[e.File], e.Old, e.New, 1)
	}
	maps.Copy(texts, changed)
	return true
}

// Overlay returns the file for go's -overlay flag that plants this bug alone.
func (b *Bug) Overlay(t *testing.T) string {
	t.Helper()
	texts := map[string]string{}
	if !b.Plant(t, texts) {
		t.Fatal("an old text does not occur exactly once")
	}
	return Overlay(t, b.root, texts)
}

// Overlay writes changed files and returns the file for go's -overlay flag.
func Overlay(t *testing.T, root string, texts map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	list := struct{ Replace map[string]string }{map[string]string{}}
	for file, text := range texts {
		from, err := filepath.Abs(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		to := filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		if err := os.WriteFile(to, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		list.Replace[from] = to
	}
	b, err := json.Marshal(list)
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(name, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// Go runs the go command and returns its output. It skips the test if there is no such command.
func Go(t *testing.T, args ...string) ([]byte, error) {
	t.Helper()
	if _, err := exec.LookPath("go"); err != nil {
		t.Skipf("no go command to build with: %v", err)
	}
	return exec.Command("go", args...).CombinedOutput()
}
