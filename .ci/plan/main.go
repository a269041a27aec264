package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

func main() {
	base := flag.String("base", "", "the commit that the change is based on")
	flag.Parse()
	if err := run(".", *base, os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "plan:", err)
		os.Exit(1)
	}
}

// run writes the plan to out, and a line about the base to log.
func run(repo repository, base string, out, log io.Writer) error {
	changed, err := repo.changesSince(base)
	if err != nil {
		return err
	}
	fmt.Fprintln(log, changed)

	head, _ := repo.git("rev-parse", "HEAD") // outside a repository the number is 0
	commit, _ := strconv.ParseInt(fmt.Sprintf("%.7s", head), 16, 0)
	checks, err := repo.checks(changed, int(commit))
	if err != nil {
		return err
	}
	for _, p := range choose(checks, changed, int(commit)) {
		fmt.Fprintf(out, "%v\t%s\t%s\n", p.verdict, p.name, p.command)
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
	var failed *exec.ExitError
	if errors.As(err, &failed) {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(c.Args, " "), err, strings.TrimSpace(string(failed.Stderr)))
	}
	return strings.TrimSuffix(string(out), "\n"), err
}
