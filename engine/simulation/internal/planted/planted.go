package planted

import (
	"os"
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

// ChangedFiles returns the texts of the files that the bug changes. It fails the test unless each
// old text occurs exactly once.
func (b *Bug) ChangedFiles(t *testing.T) map[string]string {
	t.Helper()
	texts := map[string]string{}
	for _, e := range b.Edits {
		if texts[e.File] == "" {
			texts[e.File] = read(t, b.root, e.File)
		}
		if count := strings.Count(texts[e.File], e.Old); count != 1 {
			t.Errorf("planted bug %s: an old text occurs %d times in %s, want once", b.Name, count, e.File)
		}
		texts[e.File] = strings.Replace(texts[e.File], e.Old, e.New, 1)
	}
	return texts
}

func read(t *testing.T, root, file string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, file))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
