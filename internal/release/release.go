package release

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Last returns the commit of the last release, which ends the file .ci/released.
func Last(t *testing.T, checkout string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(checkout, ".ci", "released"))
	must(t, err)
	words := strings.Fields(string(text))
	return words[len(words)-1]
}

// Commit returns the commit that a flag names: that of [Last] for "released", else the value.
func Commit(t *testing.T, checkout, value string) string {
	t.Helper()
	if value == "released" {
		return Last(t, checkout)
	}
	return value
}

// Overlay returns a file for the -overlay flag of the go command. It replaces the sources of a
// checkout, given by its absolute path, with those of a commit, except in the present folders.
//
// A second checkout would be simpler, but without -trimpath the build cache knows a package by its
// directory. With an overlay, versions share the packages that they have in common, and a second
// run compiles nothing.
func Overlay(t *testing.T, checkout, commit string, present ...string) string {
	t.Helper()
	Command(t, checkout, nil, "git", "rev-parse", "--verify", "--end-of-options", commit+"^{commit}")
	dir := t.TempDir()
	index := []string{"GIT_INDEX_FILE=" + filepath.Join(t.TempDir(), "index")}
	Command(t, checkout, index, "git", "read-tree", commit)
	Command(t, checkout, index, "git", "checkout-index", "--all", "--prefix="+dir+string(filepath.Separator))

	replace := map[string]string{}
	for _, name := range sources(t, checkout, present) {
		replace[filepath.Join(checkout, name)] = "" // hidden, unless the commit has it too
	}
	for _, name := range sources(t, dir, present) {
		replace[filepath.Join(checkout, name)] = filepath.Join(dir, name)
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	must(t, err)
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	must(t, os.WriteFile(overlay, text, 0o600))
	return overlay
}

// sources lists the files below root that a build may read, except those in the skipped folders.
func sources(t *testing.T, root string, skipped []string) (names []string) {
	t.Helper()
	must(t, fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == ".git" || slices.Contains(skipped, name)):
			return fs.SkipDir
		case !entry.IsDir() && slices.Contains([]string{".go", ".s", ".mod", ".sum"}, filepath.Ext(name)):
			names = append(names, name)
		}
		return nil
	}))
	return names
}

// Command runs a program in a directory, with further environment variables, and returns its
// trimmed output. It fails the test if the program fails.
func Command(t *testing.T, dir string, env []string, program string, args ...string) string {
	t.Helper()
	c := exec.Command(program, args...)
	c.Dir, c.Env = dir, append(os.Environ(), env...)
	out, err := c.Output()
	if failed := (*exec.ExitError)(nil); errors.As(err, &failed) {
		t.Fatalf("%s: %v\n%s", strings.Join(c.Args, " "), err, failed.Stderr)
	} else if err != nil {
		t.Fatalf("%s: %v", strings.Join(c.Args, " "), err)
	}
	return strings.TrimSpace(string(out))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
