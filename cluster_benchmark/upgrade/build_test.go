package upgrade

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// nodeFolder is the node's program. It and what it needs of the suite are copied to an older checkout.
const nodeFolder = "cluster_benchmark/upgrade/member"

var copied = []string{nodeFolder, "cluster_benchmark/member"}

// releasedList is the file that lists the released commits.
const releasedList = ".ci/released"

// commits returns the commits that a value of -upgrade.from stands for.
func commits(t *testing.T, checkout, value string) []string {
	t.Helper()
	if value != "released" {
		return strings.Split(value, ",")
	}
	text, err := os.ReadFile(filepath.Join(checkout, releasedList))
	must(t, err)
	var released []string
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "#") {
			released = append(released, strings.Fields(line)...)
		}
	}
	if len(released) == 0 {
		t.Fatalf("%s lists no commit", releasedList)
	}
	return released
}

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
	args := slices.Concat([]string{"build", "-buildvcs=false", "-o", program}, flags, []string{"./" + nodeFolder})
	command(t, checkout, nil, "go", args...)
	return program
}

// hasLevels reports whether the engine of a commit announces a protocol level, and so has at least level 2.
func hasLevels(t *testing.T, checkout, commit string) bool {
	t.Helper()
	return command(t, checkout, nil, "git", "ls-tree", "--name-only", commit, "codec/level.go") != ""
}

// older builds the program with the engine of a commit.
func older(t *testing.T, checkout, commit string) string {
	t.Helper()
	command(t, checkout, nil, "git", "rev-parse", "--verify", "--end-of-options", commit+"^{commit}")
	dir := t.TempDir()
	index := []string{"GIT_INDEX_FILE=" + filepath.Join(t.TempDir(), "index")}
	command(t, checkout, index, "git", "read-tree", commit)
	command(t, checkout, index, "git", "checkout-index", "--all", "--prefix="+dir+string(filepath.Separator))
	for _, folder := range copied {
		to := filepath.Join(dir, folder)
		must(t, os.RemoveAll(to)) // the commit may have it itself
		must(t, os.CopyFS(to, os.DirFS(filepath.Join(checkout, folder))))
	}
	return build(t, dir, "old", "-tags", "released")
}
