package planted

import (
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Tests runs the tests of one package, with one bug at a time.
type Tests struct {
	root, folder string
	// shared is the test binary with the switches. separate has one for each bug without a switch.
	shared   string
	separate map[string]string
}

// Build compiles the tests in a folder with these bugs, of which there is at least one. It skips
// the test if there is no go command.
//
// The tests that the control flags select must pass while all bugs are off. Otherwise every bug
// would seem to be found.
func Build(t *testing.T, folder string, bugs []Bug, control ...string) *Tests {
	t.Helper()
	if _, err := exec.LookPath("go"); err != nil {
		t.Skipf("no go command to build with: %v", err)
	}
	s := &Tests{root: bugs[0].root, folder: folder, separate: map[string]string{}}
	var all []bugSwitch
	for _, b := range bugs {
		switches := b.switches(t)
		if len(switches) == 0 {
			s.separate[b.Name] = s.compile(t, b.ChangedFiles(t))
		}
		all = append(all, switches...)
	}
	s.shared = s.compile(t, withSwitches(t, s.root, all))
	if out, err := s.Run("", control...); err != nil {
		t.Fatalf("without a planted bug: %v\n%s", err, out)
	}
	return s
}

// Run runs the test binary with the named bug and these flags, and returns its output.
func (s *Tests) Run(bug string, flags ...string) ([]byte, error) {
	c := exec.Command(cmp.Or(s.separate[bug], s.shared), flags...)
	c.Dir = s.folder
	c.Env = append(c.Environ(), bugVariable+"="+bug)
	return c.CombinedOutput()
}

// compile returns the path of a test binary in which some files have these texts.
func (s *Tests) compile(t *testing.T, texts map[string]string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "planted.test.exe") // Windows needs the extension
	c := exec.Command("go", "test", "-C", s.folder, "-c", "-o", binary, "-vet=off", "-overlay", overlay(t, s.root, texts))
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return binary
}

// overlay writes changed files and returns the file for go's -overlay flag.
func overlay(t *testing.T, root string, texts map[string]string) string {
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
