package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/brief"
)

// The oldest release that "versus" measures, and from which "chaos --from" upgrades.
const (
	oldestVersion = "0.19"
	oldestCommit  = "4215188d"
)

// checkNotTooOld refuses a commit that branched off before the oldest release. Without that history,
// as in a shallow clone, git can't tell, and the commit is tried.
func (c *checkout) checkNotTooOld(ctx context.Context, b *side) error {
	base, err := c.git(ctx, "merge-base", oldestCommit, b.commit)
	if err == nil && !strings.HasPrefix(base, oldestCommit) {
		return usagef("versus: %s is from before %s, want commit %s or a later one", b.name, oldestVersion, oldestCommit)
	}
	return nil
}

// checkOlderBuild returns the absolute path of the program that --from names, unless it is no build
// of the suite, or one from before the oldest release.
func checkOlderBuild(ctx context.Context, name string) (program string, err error) {
	if _, err := os.Stat(name); err != nil {
		return "", usagef("--from %s: %v, want an older build of this program", brief.Value(name), cause(err))
	}
	if program, err = filepath.Abs(name); err != nil { // a name alone would be looked up in PATH
		return "", err
	}
	// A build need not know its version, but the oldest release added this field to the results. So
	// only it and later ones name the field when they refuse its value.
	const field = "generator_at_fault"
	probe, err := os.CreateTemp("", "probe-*.jsonl")
	if err != nil {
		return "", err
	}
	defer os.Remove(probe.Name())
	_, err = probe.WriteString(`{"schema":1,"` + field + `":0}`)
	if err = errors.Join(err, probe.Close()); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	compare := exec.CommandContext(ctx, program, "compare", probe.Name())
	compare.WaitDelay = time.Second
	said, err := compare.CombinedOutput()
	switch {
	case compare.ProcessState == nil:
		return "", usagef("--from %s: %v, want an older build of this program", brief.Value(name), cause(err))
	case !strings.Contains(string(said), field+" is a JSON number"):
		return "", usagef("--from %s: not a build of this program of %s or later, want one of commit %s or a later one",
			brief.Value(name), oldestVersion, oldestCommit)
	}
	return program, nil
}
