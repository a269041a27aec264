package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
)

// options holds the command's flags.
type options struct {
	base string
	all  bool
}

func main() {
	var o options
	flag.StringVar(&o.base, "base", "", "the commit that the change is based on")
	flag.BoolVar(&o.all, "all", false, "list every check, whatever has changed")
	flag.Parse()
	if err := run(".", o, os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "plan:", err)
		os.Exit(1)
	}
}

// run writes the plan to out, and a line about the base to log.
func run(repo repository, o options, out, log io.Writer) error {
	changed, err := repo.changesSince(o.base)
	if err != nil {
		return err
	}
	fmt.Fprintln(log, changed)

	t, err := repo.readTree()
	if err != nil {
		return err
	}
	for _, c := range t.checks() {
		if !o.all && !c.runsFor(changed) {
			continue
		}
		fields := []string{c.name, c.command}
		if c.alone {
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
