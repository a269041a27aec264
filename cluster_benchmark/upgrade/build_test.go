package upgrade

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/release"
)

// nodeFolder is the node's program.
const nodeFolder = "cluster_benchmark/upgrade/member"

// presentFolders has the program and the part of the suite that it needs. Builds with an older
// engine take them from the checkout too.
var presentFolders = []string{nodeFolder, "cluster_benchmark/member"}

// build builds the node's program with the engine in a checkout.
func build(t *testing.T, checkout, name string, flags ...string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), name)
	args := slices.Concat([]string{"build", "-buildvcs=false", "-ldflags=-w", "-o", program}, flags, []string{"./" + nodeFolder})
	release.Command(t, checkout, nil, "go", args...)
	return program
}

// older builds the program with the engine of a commit.
func older(t *testing.T, checkout, commit string) string {
	t.Helper()
	return build(t, checkout, "old", "-overlay", release.Overlay(t, checkout, commit, presentFolders...))
}
