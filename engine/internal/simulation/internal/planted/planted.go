package planted

import (
	"fmt"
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
	// Test is the test that finds the bug, in the folder Package. Both are empty if the simulator
	// does.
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

// Apply returns the texts of the files that the bug changes. It returns an error, which names the
// bug, unless each old text occurs exactly once.
func (b *Bug) Apply() (map[string]string, error) {
	texts := map[string]string{}
	for _, e := range b.Edits {
		if texts[e.File] == "" {
			text, err := os.ReadFile(filepath.Join(b.root, e.File))
			if err != nil {
				return nil, fmt.Errorf("planted bug %s: %w", b.Name, err)
			}
			texts[e.File] = string(text)
		}
		if count := strings.Count(texts[e.File], e.Old); count != 1 {
			return nil, fmt.Errorf("planted bug %s: this text occurs %d times in %s, want once:\n%s",
				b.Name, count, e.File, e.Old)
		}
		texts[e.File] = strings.Replace(texts[e.File], e.Old, e.New, 1)
	}
	return texts, nil
}

// ChangedFiles is [Bug.Apply] for a test. If the bug does not apply, it fails the test and returns
// no file. The test goes on, so that one run names all such bugs.
func (b *Bug) ChangedFiles(t *testing.T) map[string]string {
	t.Helper()
	texts, err := b.Apply()
	if err != nil {
		t.Error(err)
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
