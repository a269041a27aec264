package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/brief"
)

// endTime bounds the end of an interrupted program; then it is killed.
const endTime = 150 * time.Second

// run runs a program, which the end of its context interrupts, and returns its trimmed output. The
// error has the program's last words.
func run(c *exec.Cmd) (string, error) {
	c.Cancel, c.WaitDelay = func() error { return c.Process.Signal(os.Interrupt) }, endTime
	out, err := c.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(bytes.TrimSpace(exit.Stderr)) > 0 {
		err = errors.New(string(bytes.TrimSpace(exit.Stderr)))
	}
	return string(bytes.TrimSpace(out)), err
}

// call runs a program in a directory with additional environment variables.
func call(ctx context.Context, dir string, env []string, program string, args ...string) (string, error) {
	c := exec.CommandContext(ctx, program, args...)
	c.Dir, c.Env = dir, append(os.Environ(), env...)
	return run(c)
}

type checkout struct{ dir string }

// findCheckout returns the checkout that contains this program, else that of the current directory.
func findCheckout(ctx context.Context) (*checkout, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this program: %w", err)
	}
	for _, dir := range []string{filepath.Dir(self), "."} {
		var top string
		if top, err = call(ctx, dir, nil, "git", "rev-parse", "--show-toplevel"); err != nil {
			continue
		}
		if _, err = os.Stat(filepath.Join(top, "cluster_benchmark", "main.go")); err == nil {
			return &checkout{top}, nil
		}
	}
	return nil, usagef("versus: neither this program nor the current directory lies in a git checkout of the suite (%v), want ./bench.sh of one", err)
}

func (c *checkout) git(ctx context.Context, args ...string) (string, error) {
	return call(ctx, c.dir, nil, "git", args...)
}

// side is one of the two builds, with its results.
type side struct {
	name    string // for people
	label   string // for file names
	commit  string
	here    bool // this checkout as it is, rather than the commit's own files
	dirty   bool // with changes that are not committed
	program string
	results []result.Result
	// recorded is its [result.Result].Side, or "" if its build tells it from the other side.
	recorded string
}

// builds returns the two sides, not built yet: another commit, and the checkout itself.
func (c *checkout) builds(ctx context.Context, commit string) ([]*side, error) {
	hash, err := c.git(ctx, "rev-parse", "--verify", "--quiet", "--end-of-options", commit+"^{commit}")
	if err != nil {
		return nil, usagef("versus %s: no commit of %s, want one that git knows there, as main or HEAD~1", brief.Value(commit), c.dir)
	}
	head, err := c.git(ctx, "rev-parse", "HEAD")
	changes, failure := c.git(ctx, "status", "--porcelain")
	if err = cmp.Or(err, failure); err != nil {
		return nil, fmt.Errorf("versus: %w", brief.Error(err))
	}
	other := "commit " + hash[:12]
	if !strings.HasPrefix(hash, commit) {
		other += ", " + brief.Value(commit)
	}
	this := "this checkout, commit " + head[:12]
	if changes != "" {
		this += ", with uncommitted changes in " + setting.Plural(1+strings.Count(changes, "\n"), "file")
	}
	return []*side{{name: other, label: hash[:12], commit: hash}, {name: this, label: "this", commit: head, here: true, dirty: changes != ""}}, nil
}

// make builds a program below dir, where it also puts the files of another commit.
func (c *checkout) make(ctx context.Context, b *side, dir string) error {
	from := c.dir
	b.program = filepath.Join(dir, "this")
	if !b.here {
		b.program = filepath.Join(dir, "other")
		from = b.program + "-source"
		index := []string{"GIT_INDEX_FILE=" + b.program + "-index"}
		for _, args := range [][]string{{"read-tree", b.commit}, {"checkout-index", "--all", "--prefix=" + from + string(filepath.Separator)}} {
			if _, err := call(ctx, c.dir, index, "git", args...); err != nil {
				return fmt.Errorf("%s: %w", b.name, brief.Error(err))
			}
		}
	}
	// The toolchain can stamp only one of the two.
	const now = "github.com/millrace/millrace/cluster_benchmark/result"
	stamp := fmt.Sprintf("-X %s.commit=%s -X %[1]s.modified=%[3]t", now, b.commit, b.dirty)
	env, flags, err := linkWorkload(ctx, from, b.program+"-workload", stamp)
	if err == nil {
		build := []string{"build", "-buildvcs=false", "-ldflags", stamp, "-o", b.program}
		_, err = call(ctx, from, env, "go", slices.Concat(build, flags, []string{"./cluster_benchmark"})...)
	}
	if err != nil {
		return usagef("versus: %s can't be built: %v", b.name, brief.Error(err))
	}
	return nil
}

// measure runs a plan of one scenario and target, with more flags. dir is for its data.
func (b *side) measure(ctx context.Context, p setting.Plan, dir string, more []string) (*result.Result, error) {
	lines := filepath.Join(dir, "results.jsonl")
	args := []string{"run", versusProfile, "--quiet", "--out", filepath.Join(dir, "out"), "--json", lines}
	usual, err := loadProfile(versusProfile) // which is the same in all releases
	if err != nil {
		return nil, err
	}
	for _, r := range setting.Rules() {
		if r.Name == "payload" && p.Workload != "" { // each build's own commands decide it
			continue
		}
		if text := r.Text(&p); !r.ProfileOnly && text != "" && text != r.Text(&usual) {
			args = append(args, "--"+r.Name+"="+text)
		}
	}
	c := exec.CommandContext(ctx, b.program, append(args, more...)...)
	c.Env = append(os.Environ(), beforeProgramVariable+"=") // it measures only itself
	cleanup.Bind(c)
	_, failure := run(c)
	results, err := result.ReadFile(lines)
	switch {
	case len(results) > 0: // which says itself what is wrong with it
	case ctx.Err() != nil:
		return nil, nil
	case c.ProcessState != nil && c.ProcessState.ExitCode() == exitUsage: // as for a flag that an older build does not know
		return nil, usagef("%s: %v", b.name, brief.Error(failure))
	default:
		return nil, fmt.Errorf("%s: no results: %w", b.name, brief.Error(cmp.Or(failure, err)))
	}
	one := &results[0]
	for i, name := range one.ProfileFiles { // relative to its own results
		one.ProfileFiles[i] = filepath.Join(dir, "out", filepath.FromSlash(name))
	}
	return one, nil
}
