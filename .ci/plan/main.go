package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// options holds the command's flags.
type options struct {
	base   string
	all    bool
	memory string
	start  string
	passed string
}

func main() {
	var o options
	flag.StringVar(&o.base, "base", "", "the commit that the change is based on")
	flag.BoolVar(&o.all, "all", false, "list every check, whatever has changed or passed")
	flag.StringVar(&o.memory, "memory", "", "the `folder` that records which checks have passed")
	flag.StringVar(&o.start, "start", "", "the `file` in which the plan leaves its keys for -passed")
	flag.StringVar(&o.passed, "passed", "", "add this `check` to the memory, instead of listing checks")
	flag.Parse()
	if err := run(".", o, os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "plan:", err)
		os.Exit(1)
	}
}

func run(repo repository, o options, out, log io.Writer) error {
	if (o.memory == "") != (o.start == "") {
		return errors.New("want both -memory and -start, or neither")
	}
	if o.passed == "" {
		return list(repo, o, out, log)
	}
	s, err := loadStart(o.start)
	if err != nil {
		return err
	}
	return memory(o.memory).add(repo, s, o.passed)
}

// list writes the plan to out, and a line about the base to log.
func list(repo repository, o options, out, log io.Writer) error {
	changed, err := repo.changesSince(o.base)
	if err != nil {
		return err
	}
	fmt.Fprintln(log, changed)

	t, err := repo.readTree()
	if err != nil {
		return err
	}
	checks := t.checks()
	if !o.all {
		checks = slices.DeleteFunc(checks, func(c check) bool { return !c.runsFor(changed) })
	}
	checks = withoutIncluded(checks)

	var s start
	if o.memory != "" && !o.all {
		memory(o.memory).prune()
		if s, err = repo.start(t, checks); err != nil {
			fmt.Fprintln(log, "no check is remembered:", err)
		} else if err := s.save(o.start); err != nil {
			return err
		}
	}
	for _, c := range checks {
		fields := []string{c.name, c.command}
		if memory(o.memory).has(s, c.name) {
			fields = append(fields, "remembered")
		} else if c.alone {
			fields = append(fields, "alone")
		}
		fmt.Fprintln(out, strings.Join(fields, "\t"))
	}
	return nil
}

// repository is the root directory of a checkout.
type repository string

// git runs git in the root directory and returns its output without the last newline.
func (r repository) git(args ...string) (string, error) {
	c := exec.Command("git", args...)
	c.Dir = string(r)
	out, err := c.Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(c.Args, " "), err, strings.TrimSpace(string(failed.Stderr)))
	}
	return strings.TrimSuffix(string(out), "\n"), err
}
