package upgrade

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

// nodeFolder is the node's program.
const nodeFolder = "cluster_benchmark/upgrade/member"

// presentFolders has the program and the part of the suite that it needs. Builds with an older engine
// take them from the checkout too.
var presentFolders = []string{nodeFolder, "cluster_benchmark/member"}

// command runs a program in a directory.
func command(t *testing.T, dir string, env []string, program string, args ...string) string {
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

// build builds the node's program with the engine in a checkout.
func build(t *testing.T, checkout, name string, flags ...string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), name)
	args := slices.Concat([]string{"build", "-buildvcs=false", "-ldflags=-w", "-o", program}, flags, []string{"./" + nodeFolder})
	command(t, checkout, nil, "go", args...)
	return program
}

// hasLevels reports whether the engine of a commit announces a protocol level, and so has at least level 2.
func hasLevels(t *testing.T, checkout, commit string) bool {
	t.Helper()
	return command(t, checkout, nil, "git", "ls-tree", "--name-only", commit, "codec/level.go") != ""
}

// older builds the program with the engine of a commit.
//
// It lays the commit's files over the checkout, since the build cache knows a package by its directory.
// That way versions share the packages that they have in common, and a second run compiles nothing.
func older(t *testing.T, checkout, commit string) string {
	t.Helper()
	command(t, checkout, nil, "git", "rev-parse", "--verify", "--end-of-options", commit+"^{commit}")
	dir := t.TempDir()
	index := []string{"GIT_INDEX_FILE=" + filepath.Join(t.TempDir(), "index")}
	command(t, checkout, index, "git", "read-tree", commit)
	command(t, checkout, index, "git", "checkout-index", "--all", "--prefix="+dir+string(filepath.Separator))

	replace := map[string]string{}
	for _, name := range sources(t, checkout) {
		replace[filepath.Join(checkout, name)] = "" // hidden, unless the commit has it too
	}
	for _, name := range sources(t, dir) {
		replace[filepath.Join(checkout, name)] = filepath.Join(dir, name)
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	must(t, err)
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	must(t, os.WriteFile(overlay, text, 0o600))
	return build(t, checkout, "old", "-tags", "released", "-overlay", overlay)
}

// sources lists the files below root that a build may read, except those in [presentFolders].
func sources(t *testing.T, root string) (names []string) {
	t.Helper()
	must(t, fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == ".git" || slices.Contains(presentFolders, name)):
			return fs.SkipDir
		case !entry.IsDir() && slices.Contains([]string{".go", ".s", ".mod", ".sum"}, filepath.Ext(name)):
			names = append(names, name)
		}
		return nil
	}))
	return names
}
